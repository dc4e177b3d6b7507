package verified

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

func TestRollbackDoesNotTakeRoutesBack(t *testing.T) {
	login := desired.Route{Domain: "a.example.com", Path: "/login"}
	root, wildcard := desired.Route{Domain: login.Domain, Path: "/"}, desired.Route{Domain: "*.example.com", Path: "/"}
	tcp := desired.Route{Listen: 5432}
	for name, test := range map[string]struct {
		earlier, other  desired.Route
		newest          []desired.Route
		allowed         []string
		sameEnvironment bool
		served          bool
	}{
		"a free name":                     {earlier: login, other: desired.Route{Domain: "b.example.com", Path: "/"}, served: true},
		"the same route":                  {earlier: login, other: login, allowed: []string{"domain:a.example.com"}},
		"the same port":                   {earlier: tcp, other: tcp},
		"another port":                    {earlier: tcp, other: desired.Route{Listen: 6379}, served: true},
		"a path of the domain":            {earlier: login, other: root},
		"a path, with the privilege":      {earlier: login, other: root, allowed: []string{"domain:a.example.com"}, served: true},
		"a path of a domain still shared": {earlier: login, other: root, newest: []desired.Route{{Domain: login.Domain, Path: "/v2"}}, served: true},
		"another environment's wildcard":  {earlier: login, other: wildcard},
		"a wildcard of the environment":   {earlier: login, other: wildcard, sameEnvironment: true, served: true},
	} {
		revision := func(id byte, routes ...desired.Route) *Accepted {
			return &Accepted{
				Revision: signing.Hash{id}, Rules: signing.RulesNewest, Environment: "staging", Allowed: test.allowed,
				Desired: &desired.Deployment{Routes: routes},
			}
		}
		other := revision(3, test.other)
		if !test.sameEnvironment {
			other.Environment = "prod"
		}
		accepted := &View{Deployments: map[string]*Accepted{"demo": revision(2, test.newest...), "shop": other}}
		rolledBack := &View{Deployments: map[string]*Accepted{"demo": revision(1, test.earlier), "shop": other}}
		got := rolledBack.withRoutesOf(accepted, onlyStatus(cluster.DeploymentStatus{}), noReplicas)
		if routes := got.Deployments["demo"].Desired.Routes; (len(routes) == 1) != test.served || got.Deployments["shop"] != other {
			t.Errorf("%s: the earlier revision has the routes %+v", name, routes)
		}
	}
}

// A service that is exempt from a rollback stays behind the login of its revision.
func TestKeptServiceKeepsItsLogin(t *testing.T) {
	v, status := heldShop(nil, func(d *desired.Deployment) {
		d.Routes[0].Auth, d.PasswordFiles = &desired.RouteAuth{Basic: "users"}, []desired.RouteSecret{{Name: "users"}}
	})
	d := v.InForce([]cluster.DeploymentStatus{status}).Deployments["shop"].Desired
	if d.Routes[0].Auth == nil || d.PasswordFile("users") == nil {
		t.Errorf("routes %+v, password files %+v", d.Routes, d.PasswordFiles)
	}
}

// describeRoutes returns the address, service, tls and login of each route, and the password files.
func describeRoutes(d *desired.Deployment) string {
	var out []string
	for _, r := range d.Routes {
		login := "open"
		switch {
		case r.Auth == nil:
		case r.Auth.Forward != nil:
			login = r.Auth.Forward.Service
		case r.Auth.OIDC != nil:
			login = r.Auth.OIDC.Groups[0]
		default:
			login = d.PasswordFile(r.Auth.Basic).File.Path
		}
		if r.TLS.Secret != "" && d.RouteSecret(r.TLS.Secret) == nil {
			login += " without its certificate"
		}
		out = append(out, strings.Join([]string{r.Key(), r.Service, r.TLS.String(), login}, " "))
	}
	return strings.Join(out, ", ")
}

func TestRollbackKeepsTheNewestLogins(t *testing.T) {
	basic, forward := &desired.RouteAuth{Basic: "users"}, &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "sso"}}
	group := func(name string) *desired.RouteAuth {
		return &desired.RouteAuth{OIDC: &desired.OIDCRule{Groups: []string{name}}}
	}
	route := func(domain, path, service string, auth *desired.RouteAuth) desired.Route {
		return desired.Route{Domain: domain, Path: path, Service: service, TLS: desired.RouteTLS{Mode: desired.TLSAuto}, Auth: auth}
	}
	root := func(auth *desired.RouteAuth) desired.Route { return route("a.x", "/", "web", auth) }
	plaintext, own := root(nil), root(basic)
	plaintext.TLS.Mode, own.TLS = desired.TLSOff, desired.RouteTLS{Mode: desired.TLSSecret, Secret: "cert"}
	for name, test := range map[string]struct {
		before, after desired.Route
		want          string
	}{
		"added":            {root(nil), root(basic), "a.x/ web auto new"},
		"added forward":    {root(nil), root(forward), "a.x/ web auto sso"},
		"added with TLS":   {plaintext, own, "a.x/ web cert new"},
		"other TLS":        {root(nil), own, "a.x/ web auto new"},
		"user removed":     {root(basic), root(basic), "a.x/ web auto new"},
		"group removed":    {root(group("all")), root(group("ops")), "a.x/ web auto ops"},
		"other method":     {root(group("all")), root(forward), "a.x/ web auto all"},
		"login removed":    {root(basic), root(nil), "a.x/ web auto old"},
		"moved path":       {root(nil), route("a.x", "/admin", "web", basic), "a.x/ web auto new, a.x/admin web auto new"},
		"below a wildcard": {route("*.x", "/", "web", nil), root(basic), "*.x/ web auto new, a.x/ web auto new"},
		"unrouted path":    {route("a.x", "/ad", "web", nil), route("a.x", "/admin", "web", basic), "a.x/ad web auto new"},
		"new domain":       {root(nil), route("b.x", "/", "web", basic), "a.x/ web auto new"},
		"other service":    {root(nil), route("b.x", "/", "app", basic), "a.x/ web auto open"},
		"renamed service":  {root(nil), route("a.x", "/", "app", basic), "a.x/ web auto new"},
		"merged path":      {route("a.x", "/api", "web", nil), root(basic), "a.x/api web auto new"},
		"merged domain":    {root(nil), route("*.x", "/", "web", basic), "a.x/ web auto new"},
		"merged plaintext": {plaintext, route("*.x", "/", "web", basic), "a.x/ web auto new"},
		"exempt service":   {route("a.x", "/", "db", nil), route("b.x", "/", "db", basic), "a.x/ db auto new, b.x/ db auto new"},
	} {
		with := func(r desired.Route, passwords string) func(*desired.Deployment) {
			return func(d *desired.Deployment) {
				if d.Routes = []desired.Route{r}; r.Auth == basic {
					d.PasswordFiles = []desired.RouteSecret{{Name: "users"}}
					d.PasswordFiles[0].File.Path = passwords
				}
				if r.TLS.Secret != "" {
					d.RouteSecrets = []desired.RouteSecret{{Name: r.TLS.Secret}}
				}
			}
		}
		v, status := heldShop(with(test.before, "old"), with(test.after, "new"))
		earlier := v.Deployments["shop"].Previous.Desired
		original := describeRoutes(earlier)
		got := v.InForce([]cluster.DeploymentStatus{status}).withRoutesOf(v, onlyStatus(status), noReplicas).Deployments["shop"].Desired
		if describeRoutes(got) != test.want || describeRoutes(earlier) != original {
			t.Errorf("%s: got %q, want %q; the earlier revision has %q", name, describeRoutes(got), test.want, describeRoutes(earlier))
		}
	}
}
