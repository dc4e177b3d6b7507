package dns

import (
	"context"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"
	"pgregory.net/rapid"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func address(text string) netip.Addr { return netip.MustParseAddr(text) }

// first is an Options.Random that disables rotation.
func first(int) int { return 0 }

// on parses an endpoint's addresses, such as "front=10.64.0.18 back=10.64.0.34".
func on(text string) map[string]netip.Addr {
	out := map[string]netip.Addr{}
	for pair := range strings.FieldsSeq(text) {
		network, a, _ := strings.Cut(pair, "=")
		out[network] = address(a)
	}
	return out
}

// sample returns a Config with two deployments. shop has a front, a back and an internal network.
// blog has services with the same names, and shares one network with shop.
func sample() Config {
	return Config{
		Listeners: []Listener{
			{address("10.64.0.17"), "front"}, {address("10.64.0.33"), "back"}, {address("10.64.0.49"), "vault"},
			{address("10.64.0.65"), "other"}, {address("10.64.0.81"), "shared"},
		},
		Internal: []string{"vault"},
		Pool:     netip.MustParsePrefix("10.64.0.0/10"),
		Services: []Service{
			{
				Deployment: "shop", Name: "web", Networks: []Attachment{{Network: "front", Aliases: []string{"WWW", "shop.example.com."}}, {Network: "back"}},
				Endpoints: []Endpoint{
					{Slot: 1, Ready: true, Addresses: on("front=10.64.16.18 back=10.64.16.34")},
					{Slot: 2, Ready: true, Local: true, Addresses: on("front=10.64.0.18 back=10.64.0.34")},
					{Slot: 3, Addresses: on("front=10.64.0.19 back=10.64.0.35")},
					{Slot: 2, Ready: true, Addresses: on("front=10.64.16.19")}, // a replacement that overlaps with the old replica
				},
			},
			{
				Deployment: "shop", Name: "db", Networks: []Attachment{{Network: "back", Aliases: []string{"store"}}, {Network: "vault", Aliases: []string{"store"}}},
				Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("back=10.64.0.36 vault=10.64.0.50")}},
			},
			{Deployment: "shop", Name: "cache", Networks: []Attachment{{Network: "back", Aliases: []string{"store"}}}, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("back=10.64.0.37")}}},
			{Deployment: "shop", Name: "idle", Networks: []Attachment{{Network: "front", Aliases: []string{"asleep"}}}},
			{Deployment: "shop", Name: "api.v1", Networks: []Attachment{{Network: "front"}}, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("front=10.64.0.20")}}},
			{Deployment: "shop", Name: "many", Networks: []Attachment{{Network: "front"}}, Endpoints: many()},
			{
				Deployment: "shop", Name: "split", Networks: []Attachment{{Network: "back"}, {Network: "front"}},
				Endpoints: []Endpoint{{Slot: 1, Addresses: on("back=10.64.0.38")}, {Slot: 2, Ready: true, Addresses: on("front=10.64.0.22")}},
			},
			{Deployment: "shop", Name: "bus", Networks: []Attachment{{Network: "shared", Aliases: []string{"events"}}}, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("shared=10.64.0.82")}}},
			{Deployment: "blog", Name: "web", Networks: []Attachment{{Network: "other"}}, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("other=10.64.0.66")}}},
			{Deployment: "blog", Name: "bus", Networks: []Attachment{{Network: "shared", Aliases: []string{"events", "web", "feed"}}}, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("shared=10.64.0.83")}}},
		},
		Clients: []Client{
			{Address: address("10.64.0.18"), Deployment: "shop", Networks: []string{"front"}},
			{Address: address("10.64.0.21"), Deployment: "shop", Networks: []string{"back", "front"}},
			{Address: address("10.64.0.50"), Deployment: "shop", Networks: []string{"vault"}},
			{Address: address("10.64.0.66"), Deployment: "blog", Networks: []string{"other"}},
			{Address: address("10.64.0.82"), Deployment: "shop", Networks: []string{"front", "shared"}},
		},
	}
}

// many returns twelve endpoints, three of them local.
func many() []Endpoint {
	var out []Endpoint
	for i := 1; i <= 12; i++ {
		a := fmt.Sprintf("front=10.64.%d.%d", 32+i, 16+i)
		out = append(out, Endpoint{Slot: i, Ready: true, Local: i%4 == 0, Addresses: on(a)})
	}
	return out
}

// forwarded is a fake exchange. It answers with a TXT record that names the upstream, so tests can
// recognize forwarded queries.
func forwarded(_ context.Context, _ string, m *dns.Msg, upstream netip.AddrPort) (*dns.Msg, error) {
	reply := new(dns.Msg)
	reply.SetReply(m)
	reply.Answer = []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: m.Question[0].Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET}, Txt: []string{"asked " + upstream.String()}}}
	return reply, nil
}

// newTestServer returns a server that reads its upstreams from testdata/resolv.conf.
func newTestServer(c Config, ask exchange) *Server {
	s := newServer(Options{Random: first, ResolvConf: "testdata/resolv.conf"}, ask)
	s.Set(c)
	return s
}

// TestAnswers runs the queries in testdata/answers and compares the answers with a golden file.
// Each line has the form "source listener name type".
func TestAnswers(t *testing.T) {
	s := newTestServer(sample(), forwarded)
	questions, err := os.ReadFile("testdata/answers")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for line := range strings.Lines(string(questions)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] == "#" {
			got.WriteString(line)
			continue
		}
		request := new(dns.Msg)
		request.SetQuestion(dns.Fqdn(fields[2]), dns.StringToType[fields[3]])
		// Cancel the context for lines that end in "gone", so that the server does not wait for an
		// unknown client.
		ctx, cancel := context.WithCancel(t.Context())
		if strings.HasSuffix(line, "gone\n") {
			cancel()
		}
		reply := s.answer(ctx, incomingQuery{request, address(fields[0]), address(fields[1])})
		cancel()
		fmt.Fprintf(&got, "%s -> %s\n", strings.Join(fields, " "), strings.Join(printed(reply), "\n     "))
	}
	golden(t, "testdata/answers.golden", got.String())
}

// printed formats a reply with one line per record.
func printed(m *dns.Msg) []string {
	flags := ""
	if m.Authoritative {
		flags = " ours"
	}
	out := []string{dns.RcodeToString[m.Rcode] + flags}
	for _, rr := range append(slices.Clone(m.Answer), m.Extra...) {
		out = append(out, strings.Join(strings.Fields(rr.String()), " "))
	}
	return out
}

func golden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", file, diff)
	}
}

// TestRotation checks that local endpoints come first, that every endpoint eventually leads its
// list, and that an answer has at most eight endpoints.
func TestRotation(t *testing.T) {
	next := 0
	s := newServer(Options{Random: func(n int) int { next++; return next % n }}, forwarded)
	s.Set(sample())
	firsts, seen := map[string]int{}, map[string]int{}
	for range 90 {
		request := new(dns.Msg)
		request.SetQuestion("many.", dns.TypeA)
		reply := s.answer(t.Context(), incomingQuery{request, address("10.64.0.18"), address("10.64.0.17")})
		if len(reply.Answer) != maxAnswers {
			t.Fatalf("%d answers", len(reply.Answer))
		}
		for i, rr := range reply.Answer {
			a := rr.(*dns.A).A.String()
			seen[a]++
			if local := strings.HasPrefix(a, "10.64.36.") || strings.HasPrefix(a, "10.64.40.") || strings.HasPrefix(a, "10.64.44."); local != (i < 3) {
				t.Fatalf("position %d has %s", i, a)
			}
			if i == 0 || i == 3 {
				firsts[a]++
			}
		}
	}
	if len(seen) != 12 || len(firsts) != 12 {
		t.Errorf("%d of 12 endpoints appeared, and %d led their list", len(seen), len(firsts))
	}
}

// TestNoneReady covers replicas that need to resolve each other, or themselves, to become ready.
// They must be found while none is ready, but ready replicas take precedence.
func TestNoneReady(t *testing.T) {
	const listener, one, two, three, outside = "10.64.0.17", "10.64.0.18", "10.64.0.19", "10.64.16.18", "10.64.0.30"
	endpoint := func(slot int, at, state string) Endpoint {
		return Endpoint{
			Slot: slot, Addresses: on("front=" + at), Local: at != three,
			Ready: state == "ready", Running: state == "ready" || state == "runs",
		}
	}
	for _, test := range []struct {
		name   string
		states [3]string // state of each slot
		asks   string
		query  string
		want   []string
	}{
		{"itself alone", [3]string{"runs", "gone", "gone"}, one, "web", []string{one}},
		{"itself first", [3]string{"runs", "runs", "runs"}, two, "web", []string{two, one, three}},
		{"itself before those that are ready", [3]string{"ready", "ready", "runs"}, three, "web", []string{three, one, two}},
		{"another while none is ready", [3]string{"runs", "gone", "runs"}, outside, "web", []string{one, three}},
		{"another once one is", [3]string{"runs", "ready", "runs"}, outside, "web", []string{two}},
		{"an alias", [3]string{"runs", "gone", "gone"}, one, "www", []string{one}},
		{"one slot", [3]string{"ready", "runs", "ready"}, outside, "2.web", []string{two}},
		{"ends", [3]string{"gone", "gone", "gone"}, outside, "web", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := Config{
				Listeners: []Listener{{address(listener), "front"}},
				Services: []Service{{
					Deployment: "shop", Name: "web", Networks: []Attachment{{Network: "front", Aliases: []string{"www"}}},
					Endpoints: []Endpoint{endpoint(1, one, test.states[0]), endpoint(2, two, test.states[1]), endpoint(3, three, test.states[2])},
				}},
			}
			for _, a := range []string{one, two, three, outside} {
				c.Clients = append(c.Clients, Client{Address: address(a), Deployment: "shop", Networks: []string{"front"}})
			}
			s := newTestServer(c, forwarded)
			reply := s.answer(t.Context(), incomingQuery{question4(test.query + "."), address(test.asks), address(listener)})
			var got []string
			for _, rr := range reply.Answer {
				got = append(got, rr.(*dns.A).A.String())
			}
			if !slices.Equal(got, test.want) || !reply.Authoritative {
				t.Errorf("got %v, want %v", got, test.want)
			}
			for _, a := range got {
				if s.Named(address(a)).IsZero() {
					t.Errorf("%s was in an answer, but Named returns zero", a)
				}
			}
		})
	}
}

// TestItselfAmongMany checks that a replica gets its own address even if its service has more than
// maxAnswers endpoints.
func TestItselfAmongMany(t *testing.T) {
	c := sample()
	self := c.Services[5].Endpoints[11].Addresses["front"] // the last endpoint of the service "many"
	c.Clients = append(c.Clients, Client{Address: self, Deployment: "shop", Networks: []string{"front"}})
	s := newTestServer(c, forwarded)
	reply := s.answer(t.Context(), incomingQuery{question4("many."), self, address("10.64.0.17")})
	if len(reply.Answer) != maxAnswers || !slices.ContainsFunc(reply.Answer, func(rr dns.RR) bool { return rr.(*dns.A).A.String() == self.String() }) {
		t.Errorf("%s got %v", self, reply.Answer)
	}
}

// TestPolicy checks for random configurations that a client gets only addresses of running
// endpoints on its own networks. Services on those networks are never forwarded, and all other
// names always are.
func TestPolicy(t *testing.T) {
	networks := []string{"a", "b", "c"}
	services, deployments := []string{"web", "db", "1.web"}, []string{"shop", "blog"}
	subset := rapid.Custom(func(t *rapid.T) []string {
		return rapid.SliceOfNDistinct(rapid.SampledFrom(networks), 1, 3, rapid.ID[string]).Draw(t, "networks")
	})
	rapid.Check(t, func(t *rapid.T) {
		c := Config{Upstreams: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:53")}}
		last := 0
		allowed := map[string]map[string]bool{} // addresses of running endpoints, by network
		names := map[string]map[string]bool{}   // networks, by "deployment/service"
		for _, n := range networks {
			allowed[n] = map[string]bool{}
		}
		for _, d := range deployments {
			for _, name := range services {
				if !rapid.Bool().Draw(t, "there") {
					continue
				}
				s := Service{Deployment: d, Name: name}
				names[d+"/"+name] = map[string]bool{}
				at := subset.Draw(t, "at")
				for _, n := range at {
					s.Networks = append(s.Networks, Attachment{Network: n})
					names[d+"/"+name][n] = true
				}
				for slot := range rapid.IntRange(0, 3).Draw(t, "endpoints") {
					e := Endpoint{Slot: slot + 1, Ready: rapid.Bool().Draw(t, "ready"), Running: rapid.Bool().Draw(t, "running"), Local: rapid.Bool().Draw(t, "local"), Addresses: map[string]netip.Addr{}}
					for _, n := range at {
						last++
						a := netip.AddrFrom4([4]byte{10, 64, 0, byte(last)})
						e.Addresses[n] = a
						if e.Ready || e.Running {
							allowed[n][a.String()] = true
						}
					}
					s.Endpoints = append(s.Endpoints, e)
				}
				c.Services = append(c.Services, s)
			}
		}
		client := Client{Address: address("10.127.0.1"), Deployment: rapid.SampledFrom(deployments).Draw(t, "own"), Networks: subset.Draw(t, "of client")}
		c.Clients = []Client{client}
		server := newServer(Options{Random: first}, forwarded)
		server.Set(c)
		for _, d := range deployments {
			for _, name := range services {
				request := new(dns.Msg)
				request.SetQuestion(name+"."+d+".", dns.TypeA)
				reply := server.answer(context.Background(), incomingQuery{request, client.Address, address("10.127.0.2")})
				shares := false
				for _, n := range client.Networks {
					shares = shares || names[d+"/"+name][n]
				}
				// "1.web.shop" can also mean slot 1 of web.
				if base, ok := strings.CutPrefix(name, "1."); ok {
					for _, n := range client.Networks {
						shares = shares || names[d+"/"+base][n]
					}
				}
				if reply.Authoritative != shares {
					t.Fatalf("%s.%s: authoritative is %v, want %v", name, d, reply.Authoritative, shares)
				}
				for _, rr := range reply.Answer {
					a, ok := rr.(*dns.A)
					if !ok {
						continue // a forwarded answer
					}
					if !slices.ContainsFunc(client.Networks, func(n string) bool { return allowed[n][a.A.String()] }) {
						t.Fatalf("%s.%s: %s must not be visible to the client", name, d, a.A)
					}
				}
			}
		}
	})
}
