package dns

import (
	"strings"
	"testing"
	"time"
)

func TestAliasesOnANetworkThatEnvironmentsShare(t *testing.T) {
	service := func(deployment, name, at string, aliases ...string) Service {
		return Service{
			Deployment: deployment, Name: name, Networks: []Attachment{{Network: "shared", Aliases: aliases}},
			Endpoints: []Endpoint{{Slot: 1, Addresses: on("shared=" + at), Ready: true}},
		}
	}
	inStaging := func(s Service, automatic ...string) Service {
		s.Environment, s.EnvironmentAliases = "staging", automatic
		return s
	}
	const gateway, legacyClient, prodClient, stagingClient = "10.64.0.1", "10.64.0.7", "10.64.0.8", "10.64.0.9"
	s := newTestServer(Config{
		Listeners: []Listener{{Address: address(gateway), Network: "shared"}},
		Services: []Service{
			service("shop", "db", "10.64.0.2", "sql"),
			service("mail", "smtp", "10.64.0.3"),
			service("mail", "queue", "10.64.0.10"),
			service("shop", "queue", "10.64.0.11"),
			inStaging(service("shop--staging", "db", "10.64.0.4", "db.shop", "shop_db", "sql", "mail_smtp", "preview"), "db.shop", "shop_db"),
			inStaging(service("shop--staging", "cache", "10.64.0.5", "cache.shop", "shop_cache"), "cache.shop", "shop_cache"),
		},
		Clients: []Client{
			{Address: address(prodClient), Deployment: "blog", Networks: []string{"shared"}, Neighbours: true},
			{Address: address(legacyClient), Deployment: "wiki", Networks: []string{"shared"}},
			{Address: address(stagingClient), Deployment: "blog--staging", Environment: "staging", Networks: []string{"shared"}, Neighbours: true},
		},
	}, forwarded)
	for _, test := range []struct{ client, name, want string }{
		{prodClient, "shop_db", "10.64.0.2"}, {prodClient, "sql", "10.64.0.2"}, {prodClient, "mail_smtp", "10.64.0.3"},
		{prodClient, "shop_cache", ""}, {prodClient, "cache.shop", ""},
		{prodClient, "preview", "10.64.0.4"}, {prodClient, "db.shop--staging", "10.64.0.4"},
		{stagingClient, "shop_db", "10.64.0.4"}, {stagingClient, "sql", "10.64.0.4"}, {stagingClient, "cache.shop", "10.64.0.5"},
		{prodClient, "db", "10.64.0.2"}, {stagingClient, "db", "10.64.0.4"}, {prodClient, "cache", ""}, {stagingClient, "smtp", ""},
		{prodClient, "queue", ""}, {prodClient, "queue.mail", "10.64.0.10"}, {legacyClient, "db", ""},
	} {
		reply := s.answer(t.Context(), incomingQuery{question4(test.name + "."), address(test.client), address(gateway)})
		var got []string
		for _, line := range printed(reply)[1:] {
			if _, at, found := strings.Cut(line, " A 10.64."); found {
				got = append(got, "10.64."+at)
			}
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s resolves %s to %q, want %q", test.client, test.name, got, test.want)
		}
	}
}

func TestNamesStayInTheirEnvironment(t *testing.T) {
	service := func(deployment, environment, name, at string) Service {
		return Service{
			Deployment: deployment, Environment: environment, Name: name, Networks: []Attachment{{Network: "shared"}},
			Endpoints: []Endpoint{{Slot: 1, Addresses: on("shared=" + at), Ready: true}},
		}
	}
	const gateway, prodClient, stagingClient = "10.64.0.1", "10.64.0.8", "10.64.0.9"
	config := Config{
		Listeners: []Listener{{Address: address(gateway), Network: "shared"}},
		Services: []Service{
			service("shop", "", "db", "10.64.0.2"), service("shop", "", "cache", "10.64.0.3"), service("mail", "", "smtp", "10.64.0.4"),
			service("shop--staging", "staging", "db", "10.64.0.5"),
		},
		Clients: []Client{
			{Address: address(prodClient), Deployment: "worker", Networks: []string{"shared"}},
			{Address: address(stagingClient), Deployment: "worker--staging", Environment: "staging", Networks: []string{"shared"}},
		},
	}
	released := newTestServer(config, forwarded)
	config.Counterparts = []Counterpart{{"staging", "shop", "shop--staging"}}
	switched := newTestServer(config, forwarded)
	for _, test := range []struct {
		server             *Server
		client, name, want string
	}{
		{released, stagingClient, "db.shop", "2"}, {switched, prodClient, "db.shop", "2"},
		{switched, stagingClient, "db.shop", "5"}, {switched, stagingClient, "1.db.shop", "5"}, {switched, stagingClient, "tasks.db.shop", "5"},
		{switched, stagingClient, "shop_db", "5"}, {switched, stagingClient, "smtp.mail", "4"},
		{switched, stagingClient, "cache.shop", ""}, {switched, stagingClient, "shop_cache", ""},
	} {
		reply := test.server.answer(t.Context(), incomingQuery{question4(test.name + "."), address(test.client), address(gateway)})
		if _, got, _ := strings.Cut(strings.Join(printed(reply)[1:], "\n"), " A 10.64.0."); got != test.want {
			t.Errorf("%s resolves %s to %q, want the address that ends in %q", test.client, test.name, printed(reply), test.want)
		}
	}
	// A container that has just started may belong to either environment.
	if f := newTable(config, nil, time.Time{}).client(address("10.64.0.20"), address(gateway)).lookup("db.shop"); !f.ambiguous || f.known {
		t.Errorf("an unknown client gets %+v", f)
	}
}
