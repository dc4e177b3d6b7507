package ingress

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// A path that ends with * also matches longer names, and its restrictions cover all their spellings.
func TestOpenEndedPath(t *testing.T) {
	closed := plain("a.example", "/admin*")
	closed.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	table := newTable(Config{Routes: []Route{
		plain("a.example", "/"), plain("a.example", "/admin-help*"), closed, plain("a.example", "/admin/open"), plain("a.example", "/admins"),
	}}, &table{}, map[backendKey]*backend{}, time.Time{})
	for _, test := range []struct {
		route      string
		restricted bool
		paths      []string
	}{
		{"/admin*", true, []string{"/admin", "/admin/", "/admin/x", "/admin.php", "/admin2/x", "/%61dmin.php", "/x/../admin.php", "/admin;x", "/admin*"}},
		{"/", true, []string{"/Admin.php", "/%2561dmin.php", "//x/admin.php", "/admin.php/../x"}},
		{"/", false, []string{"/", "/admi", "/x/admin.php"}},
		{"/admin/open", false, []string{"/admin/open/x"}},
		{"/admins", false, []string{"/admins/x"}},
		{"/admin-help*", false, []string{"/admin-help.html"}},
	} {
		for _, path := range test.paths {
			m, _ := table.lookup("a.example", parse(t, path))
			restricted := slices.ContainsFunc(append(m.others, m.route), func(r *route) bool { return r.config.restricts() })
			if m.route.config.Path != test.route || restricted != test.restricted {
				t.Errorf("%s: route %s, restricted %t; want %s, %t", path, m.route.config.Path, restricted, test.route, test.restricted)
			}
		}
	}
}
