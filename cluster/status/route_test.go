package status

import (
	"testing"
)

func TestRouteURL(t *testing.T) {
	for _, test := range []struct {
		route Route
		want  string
	}{
		{Route{Domain: "a.example", Path: "/", TLS: "auto"}, "https://a.example/"},
		{Route{Domain: "a.example", Path: "/50% off?", TLS: "off"}, "http://a.example/50%25%20off%3F"},
		{Route{Domain: "*.example", Path: "/", TLS: "internal"}, ""},
		{Route{Listen: "5432/tcp"}, ""},
	} {
		if got := test.route.URL(); got != test.want {
			t.Errorf("%+v: URL %q, want %q", test.route, got, test.want)
		}
	}
}
