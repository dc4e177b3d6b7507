package ingress

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// parse parses a request path as net/http does.
func parse(t interface{ Fatal(...any) }, path string) *url.URL {
	u, err := url.ParseRequestURI(path)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func TestPaths(t *testing.T) {
	config := Config{Routes: []Route{
		plain("a.example", "/"), plain("a.example", "/admin"), plain("a.example", "/admin/open"), plain("a.example", "/Mixed"), plain("a.example", "/v;1"),
		plain("part.example", "/deep"),
	}}
	table := newTable(config, &table{}, map[backendKey]*backend{})
	for _, test := range []struct {
		path, want string // want is the route, followed by the others that must also allow the client
	}{
		{"/", "/"},
		{"/x", "/"},
		{"/admin", "/admin"},
		{"/admin/", "/admin"},
		{"/admins", "/"},
		{"/%61dmin", "/admin"},
		{"/admin/open/x", "/admin/open"},
		// Matrix parameters.
		{"/admin;x", "/admin"},
		{"/admin;x=1/open;y/z", "/admin/open"},
		{"/admin%3Bx", "/admin"},
		{"/;x/admin", "/admin"},
		{"/v;1/x", "/v;1"},
		{"/v;2/x", "/"},
		{"/admin/open/..;/x", "/admin /admin/open"},
		// Doubled slashes.
		{"//admin", "/admin"},
		{"/admin//open", "/admin/open"},
		// Encoded slashes.
		{"/x%2Fadmin", "/"},
		{"/admin%2Fopen", "/admin/open /"},
		{"/admin/a%2fb", "/admin"},
		{`/admin\open`, "/admin/open /"},
		{"/admin/..%2Fx", "/ /admin"},
		// Dot segments.
		{"/x/../admin", "/admin /"},
		{"/admin/../x", "/ /admin"},
		{"/admin/%2e%2e/x", "/ /admin"},
		{"/admin/./open", "/admin/open /admin"},
		{"/admin/open/../../x", "/ /admin/open"},
		{"/../../admin", "/admin /"},
		{"/admin/..", "/ /admin"},
		{"/admin/...", "/admin"},
		{"/.well-known/admin", "/"},
		// Upper and lower case.
		{"/Admin", "/ /admin"},
		{"/ADMIN;x/Open", "/ /admin/open"},
		{"/Mixed", "/Mixed"},
		{"/mixed", "/ /Mixed"},
		{"/x;/../ADMIN", "/ /admin"},
	} {
		m, _ := table.lookup("a.example", parse(t, test.path))
		got := []string{"none"}
		if m.route != nil {
			got[0] = m.route.config.Path
		}
		for _, other := range m.others {
			got = append(got, other.config.Path)
		}
		if got := strings.Join(got, " "); got != test.want {
			t.Errorf("%s leads to %q, want %q", test.path, got, test.want)
		}
	}
	// An unrouted path must not become reachable through another route.
	for path, want := range map[string]bool{
		"/deep": true, "/deep;jsessionid=1": true, "//deep/a//b": true, "/deep/a%2Fb": true, "/deep/a/../b": true, "/deep/..": false, "/deep/..;/x": false,
		"/x/../deep": false, "/deep/..%2Fx": false, "/x/..%2Fdeep": false, "/Deep": false, `/deep\..\x`: false,
	} {
		if m, _ := table.lookup("part.example", parse(t, path)); (m.route != nil) != want {
			t.Errorf("%s of a host with /deep alone: %v, want %v", path, m.route != nil, want)
		}
	}
}

func TestStrip(t *testing.T) {
	for path, want := range map[string]string{
		"/api":                     "/",
		"/api/":                    "/",
		"/api/v1/a%2Fb":            "/v1/a%2Fb",
		"/api/https://a/b;v=1":     "/https://a/b;v=1",
		"/api;v=1":                 "/",
		"/api;v=1/users;id=3/":     "/users;id=3/",
		"/api%2Fv1":                "/v1",
		"//api/v1":                 "/v1",
		"/%61pi/a%20b":             "/a%20b",
		"/x/../api/y":              "/y",
		"/api/x/../../api/%22y%22": "/%22y%22",
		"/api/.well-known/x":       "/.well-known/x",
	} {
		u := parse(t, path)
		strip(u, "/api")
		if got := u.RequestURI(); got != want {
			t.Errorf("%s becomes %s, want %s", path, got, want)
		}
	}
}

// No alternative spelling of a path bypasses its allow list.
func TestAllowListCoversAllSpellings(t *testing.T) {
	w := start(t, nil)
	web := replica(t, "web", identify("web"))
	closed := plain("a.example", "/admin", web)
	closed.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	w.set(Config{Routes: []Route{plain("a.example", "/", web), closed}})
	for path, status := range map[string]int{
		"/": 200, "/x;admin": 200, "/admins": 200, "/x/%2e%2e/y": 200,
		"/admin": 403, "/admin;x": 403, "//admin": 403, "/Admin/x": 403, "/%61dmin": 403, "/admin%2Fx": 403, "/x/..;/admin": 403, "/admin/..%2f": 403,
	} {
		if got := w.get("a.example", path); got.status != status {
			t.Errorf("%s is answered with %d, want %d", path, got.status, status)
		}
	}
}

// The fast path of node.match gives the same result as the general one.
func TestPathsAgree(t *testing.T) {
	table := newTable(Config{Routes: []Route{plain("a", "/"), plain("a", "/a"), plain("a", "/a/b"), plain("a", "/B")}}, &table{}, map[backendKey]*backend{})
	rapid.Check(t, func(t *rapid.T) {
		path := "/" + strings.Join(rapid.SliceOf(rapid.SampledFrom([]string{"a", "b", "B", "A", "a;x", ";", ".x", "/", "c"})).Draw(t, "path"), "/")
		quick, _ := table.lookup("a", parse(t, path))
		u := parse(t, path)
		u.RawPath = u.Path // force the general path
		thorough, _ := table.lookup("a", u)
		if quick.route != thorough.route || !slices.Equal(quick.others, thorough.others) {
			t.Fatalf("%s: %+v, %+v", path, quick, thorough)
		}
	})
}
