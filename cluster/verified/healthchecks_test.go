package verified

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func TestRoutesTo(t *testing.T) {
	v := &View{Deployments: map[string]*Accepted{
		"shop": {Desired: &desired.Deployment{Routes: []desired.Route{
			{Domain: "shop.test", Path: "/", Service: "web", Port: 80},
			{Domain: "shop.test", Path: "/static", Service: "files", Port: 80},
			{Domain: "shop.test", Path: "/admin", Service: "web", Port: 81},
			{Domain: "shop.test", Path: "/v1", Service: "web", Port: 80, StripPath: true},
			{Domain: "*.shop.test", Path: "/api", Service: "web", Port: 80},
		}}},
		"login": {Desired: &desired.Deployment{Routes: []desired.Route{{Domain: "shop.test", Path: "/login",
			Service: "web", Port: 80}}}},
		"broken": {},
	}}
	for _, test := range []struct {
		host, path string
		want       bool
	}{
		{"shop.test", "/cart", true},
		{"shop.test", "/statics", true},
		{"a.shop.test", "/api/x", true},
		{"localhost:80", "/login", true},
		{"SHOP.test", "/static/a", false},
		{"shop.test", "/admin", false},
		{"shop.test", "/v1/a", false},
		{"shop.test", "/login", false},
		{"a.shop.test", "/", false},
	} {
		if got := v.RoutesTo(cluster.ServiceKey{Deployment: "shop", Service: "web"}, 80, test.host,
			test.path); got != test.want {
			t.Errorf("%s%s: got %t", test.host, test.path, got)
		}
	}
}
