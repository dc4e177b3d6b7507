package desired

import (
	"strings"
	"testing"
)

func TestRouteScheme(t *testing.T) {
	const target = "service: web, port: 80}"
	d, err := compileRoutes(t, "routes:\n- {domain: a.example.com, "+target+"\n- {domain: b.example.com, scheme: http, "+target+"\n- {domain: c.example.com, scheme: https, "+target+"\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range d.Routes {
		if want := r.Domain == "c.example.com"; r.HTTPS != want {
			t.Errorf("%s: HTTPS = %v", r.Domain, r.HTTPS)
		}
		other := r
		if other.HTTPS = !r.HTTPS; r.Equal(&other) {
			t.Error("Equal ignores the scheme")
		}
	}
	for route, want := range map[string]string{
		"{domain: a.example.com, scheme: h2c, ": `routes[0].scheme: "h2c" is neither http nor https`,
		"{listen: 5432/tcp, scheme: https, ":    "routes[0].scheme: only allowed with a domain",
	} {
		if _, err := compileRoutes(t, "routes:\n- "+route+target+"\n"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", route, err, want)
		}
	}
}
