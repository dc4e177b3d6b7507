package dns

import (
	"testing"

	"github.com/miekg/dns"
)

func TestServiceNamesAreNotForwarded(t *testing.T) {
	const gateway, production, staging = "10.64.0.1", "10.64.0.8", "10.64.0.9"
	s := newTestServer(Config{
		Listeners: []Listener{{Address: address(gateway), Network: "own"}},
		Clients: []Client{
			{Address: address(production), Deployment: "blog", Networks: []string{"own"}},
			{Address: address(staging), Deployment: "blog--staging", Environment: "staging", Networks: []string{"own"}},
		},
		Upstreams:    sample().Upstreams,
		Counterparts: []Counterpart{{Environment: "staging", Folder: "com", Deployment: "com--staging"}},
		ServiceNames: map[string][]string{"blog": {"db"}, "shop": {"api"}, "store": {"*"}, "com--staging": {"example"}},
	}, forwarded)
	wantForwarded := func(client string, want bool, names ...string) {
		for _, name := range names {
			query := incomingQuery{question4(name + "."), address(client), address(gateway)}
			reply := s.answer(t.Context(), query)
			if isForwarded := len(reply.Answer) > 0; isForwarded != want || reply.Rcode != dns.RcodeSuccess {
				t.Errorf("%s asks for %s, and gets %v", client, name, printed(reply))
			}
		}
	}
	wantForwarded(production, false, "api.shop", "API.Shop", "2.api.shop", "tasks.api.shop")
	wantForwarded(production, false, "_80._tcp.api.shop", "shop_api", "db", "api.store")
	wantForwarded(production, true, "www.shop", "www.api.shop", "api", "shop", "example.com", "www.a.store")
	wantForwarded(staging, false, "api.shop", "example.com")
}
