package ingress

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"flag"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
)

var update = flag.Bool("update", false, "write the golden files")

// Each golden file must also pass Caddy's own validation.
func TestRender(t *testing.T) {
	route := func(domain string, mode desired.RouteTLSMode) Route {
		return Route{Domain: domain, Path: "/", TLS: mode}
	}
	base := Options{
		Name: "t" + strings.ToLower(rand.Text()), Storage: newTempStorage(t),
		Log: slog.New(slog.DiscardHandler),
	}
	server, err := New(base)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name   string
		change func(*Options)
		config Config
	}{
		{name: "plain", config: Config{Routes: []Route{route("a.example", desired.TLSOff)}}},
		{name: "streams", config: Config{Streams: []Stream{{Listen: 5432}, {Listen: 25}}}},
		{
			name: "everything",
			change: func(o *Options) {
				o.Host, o.HTTPPort, o.HTTPSPort = "127.0.0.1", 8080, 8443
				o.ReadHeaderTimeout = 5 * time.Second
			},
			config: Config{
				TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("2001:db8::/32")},
				ACME:           ACME{CA: "https://ca.example/dir", Email: "ops@a.example", Staging: "https://staging.ca.example/dir", KeyID: "kid", MACKey: "bWFj"},
				Routes: []Route{
					route("b.example", desired.TLSAuto), route("a.example", desired.TLSAuto), route("a.example", desired.TLSAuto),
					route("*.internal", desired.TLSInternal), route("own.example", desired.TLSSecret), route("off.example", desired.TLSOff),
				},
				Streams:      []Stream{{Listen: 5432}},
				Certificates: []Certificate{{Secret: "own", Chain: []byte("not one"), Key: []byte("not one")}},
			},
		},
		{name: "no-acme", config: Config{ACME: ACME{Disabled: true}, Routes: []Route{route("a.example", desired.TLSAuto)}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			options := server.options
			if test.change != nil {
				test.change(&options)
			}
			rendered, err := Render(options, NewPlan(test.config))
			if err != nil {
				t.Fatal(err)
			}
			got := bytes.ReplaceAll(rendered, []byte(options.Name), []byte("golden"))
			golden := filepath.Join("testdata", test.name+".json")
			if *update {
				if err := os.WriteFile(golden, got, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), string(got)); diff != "" {
				t.Errorf("not as in %s (-want +got):\n%s", golden, diff)
			}
			var config caddy.Config
			if err := json.Unmarshal(rendered, &config); err != nil {
				t.Fatal(err)
			}
			if err := caddy.Validate(&config); err != nil {
				t.Errorf("caddy refuses it: %v", err)
			}
		})
	}
}

func TestPlanExtends(t *testing.T) {
	plan := func(routes ...Route) Plan { return NewPlan(Config{Routes: routes}) }
	auto := func(domain string) Route { return Route{Domain: domain, TLS: desired.TLSAuto} }
	off := Route{Domain: "off.example", TLS: desired.TLSOff}
	internal := Route{Domain: "int.example", TLS: desired.TLSInternal}
	base := plan(auto("a.example"), off)
	for name, test := range map[string]struct {
		plan Plan
		want bool
	}{
		"the same":           {base, true},
		"one more public":    {plan(auto("a.example"), auto("b.example")), true},
		"one public gone":    {plan(auto("b.example"), off), false},
		"one more internal":  {plan(auto("a.example"), internal), false},
		"no TLS any more":    {plan(off), false},
		"one more plain":     {plan(auto("a.example"), off, Route{Domain: "x", TLS: desired.TLSOff}), true},
		"a port":             {NewPlan(Config{Routes: []Route{auto("a.example")}, Streams: []Stream{{Listen: 1}}}), false},
		"a certificate":      {NewPlan(Config{Routes: []Route{auto("a.example")}, Certificates: []Certificate{{Secret: "s"}}}), false},
		"nothing at all":     {Plan{}, false},
		"public for private": {plan(auto("a.example"), internal, auto("int.example")), true},
	} {
		if got := test.plan.Extends(base); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestBuild(t *testing.T) {
	address := netip.MustParseAddrPort("10.64.0.5:8080")
	allow := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	got := Build(&edgestate.State{Node: "n1", Ingress: &desired.Ingress{ACME: desired.ACME{CA: "c", Email: "e", Disabled: true}, WebhookDomain: "hook.example"}, Routes: []edgestate.Route{
		{
			Deployment: "shop",
			Route: desired.Route{
				Domain: "a.example", Path: "/x", StripPath: true, TLS: desired.RouteTLS{Mode: desired.TLSSecret, Secret: "cert"}, Service: "web", Port: 8080,
				Timeout: time.Second, MaxBody: 7, Allow: allow, LocalFirst: true,
			},
			Backends: []edgestate.Backend{
				{Replica: "r1", Node: "n1", Address: address, HTTPS: true, Ready: true},
				{Replica: "r2", Slot: 1, Node: "n2", Address: address, Stopping: true},
			},
		},
		{Deployment: "shop", Route: desired.Route{Listen: 5432, Service: "db", Port: 5432, IdleTimeout: time.Minute, ProxyProtocol: true}},
	}})
	want := Config{
		ACME: ACME{CA: "c", Email: "e", Disabled: true}, WebhookDomain: "hook.example",
		Routes: []Route{{
			Target: Target{Deployment: "shop", Service: "web", Allow: allow, LocalFirst: true, Backends: []Backend{
				{Replica: "r1", Address: address, HTTPS: true, Local: true, Ready: true}, {Replica: "r2", Address: address, Stopping: true},
			}},
			Domain: "a.example", Path: "/x", StripPath: true, Port: 8080, TLS: desired.TLSSecret, Secret: "cert", Timeout: time.Second, MaxBody: 7,
		}},
		Streams: []Stream{{Target: Target{Deployment: "shop", Service: "db", Backends: nil}, Listen: 5432, IdleTimeout: time.Minute, ProxyProtocol: true}},
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }), cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
