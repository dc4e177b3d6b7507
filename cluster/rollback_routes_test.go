package cluster

import (
	"testing"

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
			return &Accepted{Revision: signing.Hash{id}, Environment: "staging", Allowed: test.allowed, Desired: &desired.Deployment{Routes: routes}}
		}
		other := revision(3, test.other)
		if !test.sameEnvironment {
			other.Environment = "prod"
		}
		accepted := &View{Deployments: map[string]*Accepted{"demo": revision(2, test.newest...), "shop": other}}
		rolledBack := &View{Deployments: map[string]*Accepted{"demo": revision(1, test.earlier), "shop": other}}
		got := rolledBack.withRoutesOf(accepted)
		if routes := got.Deployments["demo"].Desired.Routes; (len(routes) == 1) != test.served || got.Deployments["shop"] != other {
			t.Errorf("%s: the earlier revision has the routes %+v", name, routes)
		}
	}
}
