package ingress

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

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
	table := newTable(config, &table{}, map[backendKey]*backend{}, time.Time{})
	for want, paths := range map[string][]string{
		"/": {"/", "/x", "/admins", "/v;2/x", "/x%2Fadmin", "/admin/..%2Fx", "/admin/../x", "/admin/%2e%2e/x", "/admin/open/../../x", "/admin/..", "/.well-known/admin", "/Admin", "/mixed"},
		"/admin": {
			"/admin", "/admin/", "/%61dmin", "/admin;x", "/admin%3Bx", "/;x/admin", "/admin/open/..;/x", "//admin", "/admin/a%2fb", "/x/../admin", "/../../admin", "/admin/...",
		},
		"/admin/open": {"/admin/open/x", "/admin;x=1/open;y/z", "/admin//open", "/admin%2Fopen", `/admin\open`, "/admin/./open"},
		"/v;1":        {"/v;1/x"},
		"/Mixed":      {"/Mixed"},
	} {
		for _, path := range paths {
			if m, _ := table.lookup("a.example", parse(t, path)); m.route.config.Path != want {
				t.Errorf("%s leads to %s, want %s", path, m.route.config.Path, want)
			}
		}
	}
	// An unrouted path must not become reachable through another route.
	for path, want := range map[string]bool{
		"/deep": true, "/deep;jsessionid=1": true, "//deep/a//b": true, "/deep/a%2Fb": true, "/deep/a/../b": true, "/deep/..": false, "/deep/..;/x": false,
		"/x/../deep": false, "/deep/..%2Fx": false, "/x/..%2Fdeep": false, "/Deep": false, `/deep\..\x`: false,
		"/%64eep": true, "/deep%2Fx": false, "/deep/%252e%252e/x": false, "/deep/https%3A%2F%2Fa%2Fb%3Fc%3D%2520;d": true,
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
		"/api/a/../b/./c":          "/a/../b/./c",
		"/api//a|b%2f":             "//a|b%2f",
		`/api\a\b`:                 `/a\b`,
	} {
		if got := strip(path, "/api"); got != want {
			t.Errorf("%s becomes %s, want %s", path, got, want)
		}
	}
}

// No spelling of a path bypasses an allow list.
func TestAllowListCoversAllSpellings(t *testing.T) {
	w := start(t, nil)
	web := replica(t, "web", identify("web"))
	open := func(domain, path string, change ...func(*Route)) Route {
		r := plain(domain, path, web)
		for _, c := range change {
			c(&r)
		}
		return r
	}
	closed := func(r *Route) { r.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")} }
	stripped := func(r *Route) { r.StripPath = true }
	otherService := func(r *Route) { r.Service = "other" }
	w.set(Config{Routes: []Route{
		open("admin", "/"), open("admin", "/admin", closed), open("admin", "/admin/open"), open("admin", "/admin/docs", otherService), open("admin", "/keys", closed),
		open("public", "/", closed), open("public", "/public"), open("public", "/alias", stripped),
		open("strip", "/"), open("strip", "/api", stripped, otherService), open("strip", "/api/admin", closed, otherService),
		open("strip", "/admin", closed), open("strip", "/v1", stripped), open("strip", "/v2", stripped, func(r *Route) { r.Port = 9000 }),
		open("case", "/"), open("case", "/Admin", closed), open("case", "/admin"), open("case", "/Api/x", closed), open("case", "/api/y"),
	}})
	for _, test := range []struct {
		host   string
		status int
		paths  []string
	}{
		{"admin", 200, []string{
			"/", "/x;admin", "/admins", "/x/%2e%2e/y", "/x/admin", "/x/admin/a/../b", "/x%2Fadmin", "/x/y/../admin", "/?/../admin", "/admin/open/a%2Fb;c", "/admin/docs/x",
			"/" + strings.Repeat("a%2Fb%20", 2000),
		}},
		{"admin", 403, []string{
			"/admin", "/admin/", "//admin", "///admin", "/./admin", "/x/../admin", "/../admin", "/admin/../x", "/admin/..%2f", "/admin/open/../x",
			// Escapes, single and double.
			"/%61dmin", "/admin%2f", "/admin%2Fx", "/%2fadmin", "/x/%2e%2e/admin", "/x/.%2E/admin", "/x%2f..%2fadmin", "/%2561dmin", "/%252561dmin", "/%25%36%31dmin",
			"/x/%252e%252e/admin", "/x/..%252fadmin", "/admin%252fx", "/admin/open/%252e%252e/x",
			// Parameters.
			"/admin;a", "/admin%3Ba", "/admin%253Ba", "/;a/admin", "/x/..;/admin", "/x/..;a/admin", "/x/%2e%2e;/admin", "/admin/open;a", "/x/../admin;/../y",
			// Backslashes.
			`/admin\x`, `/\admin`, `/x\..\admin`, "/x%5c..%5cadmin", "/x%255c..%255cadmin",
			// Letter case, including letters that fold to ASCII.
			"/Admin/x", "/ADMIN", "/%41dmin", "/admin/OPEN", "/adm\u0131n", "/%E2%84%AAey%C5%BF", "/Admin/docs",
			// Characters that end a path or are trimmed.
			"/admin#x", "/admin#/../x", "/admin%23x", "/admin%3Fx", "/admin%00x", "/admin%20", "/admin\xa0", "/ad%09min",
			// The first segment as a host name.
			"//x/admin", `/\x/admin`,
			// Paths that reach /admin only if some rewrites are applied and others are not.
			"/a%2Fb/../admin", `/a\b/../admin`, `/a%2Fb\..\admin`, "/a%5Cb%2F..%2Fadmin", "/x/../admin//../y", "/x;%2Fy/..%2Fadmin", "/x/../admin/..;/y", "/x/../admin/%2e%2e/y",
			"/x/..;/%2541DMIN;a%5c",
			// Too many readings to check.
			"/%" + strings.Repeat("25", 2000) + "61dmin",
		}},
		{"public", 200, []string{"/public", "/public/a//b;c", "/public/a/../b", "/alias/x"}},
		{"public", 403, []string{"/", "/public/../x", "/public/..;/x", "/public/%252e%252e/x", `/public/..\x`, "/public%2Fx", "/public;a", "/%70ublic", "//public/x", "/Public", "/x/../public"}},
		{"strip", 200, []string{"/api/x", "/api/x/admin", "/api/a/../b", "/v1/x", "/v2/admin"}},
		{"strip", 403, []string{
			"/api/admin", "/api//admin", "/api/Admin", "/api;a/admin;b", "/api%2fadmin", "/api/x/..;/admin", "/api/%2561dmin", "/x/../api/admin", "/api/../api/admin",
			"/api//x/admin", "/api/%252e%252e/%252e%252e/x/%252e%252e/admin", "/api/%252e%252e/ADMIN", `/api\%2561dmin`,
			"/v1/admin", "/v1//admin", "/v1/x/../%41dmin",
		}},
		{"case", 200, []string{"/api/y", "/API/y"}},
		{"case", 403, []string{"/admin", "/Admin", "/ADMIN", "/api/x", "/aPi/X"}},
	} {
		for _, path := range test.paths {
			for version := 1; version <= 2; version++ {
				r := wireRequest{method: "GET", host: test.host, target: path}
				if status, err := r.send(w.http, version, nil); status != test.status {
					t.Errorf("HTTP/%d %s %.80q: status %d, %v; want %d", version, test.host, path, status, err, test.status)
				}
			}
		}
	}
}

// The shortcuts for a plain path give the same results as the general code.
func TestPlainPaths(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pieces := []string{"/", "/", "a", "B", ".", "..", ";", "%2F", `\`, "#", "?", " ", "\xa0", "|"}
		path := "/" + strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 5).Draw(t, "path"), "")
		if !isPlain(path) {
			return
		}
		for i, rewrite := range urlRewrites {
			if got := rewrite(path); got != path {
				t.Fatalf("rewrite %d changes %q to %q", i, path, got)
			}
		}
		if names, _ := normalize(path); !slices.Equal(names, slices.Collect(segments(path))) {
			t.Fatalf("%q is normalized to %q", path, names)
		}
	})
}
