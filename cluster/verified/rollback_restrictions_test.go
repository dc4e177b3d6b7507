package verified

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

func allowing(ranges ...string) desired.Route {
	r := desired.Route{Domain: "a.x", Path: "/", Service: "web", Port: 80}
	for _, text := range ranges {
		r.Allow = append(r.Allow, netip.MustParsePrefix(text))
	}
	return r
}

func TestRevertOpensRoute(t *testing.T) {
	with := func(passwords string, routes ...desired.Route) *desired.Deployment {
		d := &desired.Deployment{Routes: routes, PasswordFiles: []desired.RouteSecret{{Name: "users"}}}
		d.PasswordFiles[0].File.Data = passwords
		return d
	}
	open := allowing()
	wide := allowing("192.0.2.0/24", "10.0.0.0/8")
	narrow := allowing("192.0.2.0/25", "10.0.0.0/8")
	login := allowing()
	login.Auth = &desired.RouteAuth{Basic: "users"}
	admin := login
	admin.Path = "/admin"
	for name, test := range map[string]struct {
		older, newer *desired.Deployment
		opens        bool
	}{
		"a new list":       {with("", open), with("", wide), true},
		"a narrower list":  {with("", wide), with("", narrow), true},
		"a new login":      {with("", open), with("", login), true},
		"a protected path": {with("", open), with("", open, admin), true},
		"other passwords":  {with("a", login), with("b", login), true},
		"a wider list":     {with("", narrow), with("", wide), false},
		"a removed login":  {with("", login), with("", open), false},
		"the same routes":  {with("a", wide, admin), with("a", wide, admin), false},
	} {
		if got := RevertOpensRoute(test.newer, test.older); got != test.opens {
			t.Errorf("%s: the result is %t", name, got)
		}
	}
}

func TestRollbackPublishesNoPortOfARestrictedRoute(t *testing.T) {
	published := func(address string, port uint16) []desired.Port {
		return []desired.Port{{HostIP: address, Host: 8000, Container: port, Protocol: "tcp"}}
	}
	restricted := allowing("192.0.2.0/24")
	for name, test := range map[string]struct {
		before, after []desired.Port
		route         desired.Route
		rules         signing.Rules
		isRefused     bool
	}{
		"a removed port":    {published("", 80), nil, restricted, signing.RulesNewest, true},
		"bound to loopback": {published("0.0.0.0", 80), published("127.0.0.1", 80), restricted, signing.RulesNewest, true},
		"still published":   {published("", 80), published("0.0.0.0", 80), restricted, signing.RulesNewest, false},
		"a loopback port":   {published("127.0.0.1", 80), nil, restricted, signing.RulesNewest, false},
		"another port":      {published("", 81), nil, restricted, signing.RulesNewest, false},
		"an open route":     {published("", 80), nil, allowing(), signing.RulesNewest, false},
		"earlier rules":     {published("", 80), nil, restricted, signing.RulesRelease8, false},
	} {
		with := func(ports []desired.Port, route desired.Route) func(*desired.Deployment) {
			return func(d *desired.Deployment) {
				d.Services[1].Container.Ports = ports
				d.Routes = []desired.Route{route}
			}
		}
		first := shopRevision(1, nil, with(test.before, allowing()))
		second := shopRevision(2, first, with(test.after, test.route))
		r := Rollbacks{
			View:   &View{Rules: test.rules, Deployments: map[string]*Accepted{"shop": second}},
			Status: cluster.DeploymentStatus{Name: "shop", Converged: second.Revision, Releases: []signing.Hash{first.Revision}},
		}
		_, err := r.To(first.Revision)
		if (err != nil) != test.isRefused || err != nil && !strings.Contains(err.Error(), "publishes port 80") {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestRollbackToARevisionWithoutTheRoute(t *testing.T) {
	for name, expose := range map[string]func(*desired.Container){
		"host network":   func(c *desired.Container) { c.Isolation.Network = desired.HostNetwork },
		"published port": func(c *desired.Container) { c.Ports = []desired.Port{{Container: 80, Protocol: "tcp"}} },
	} {
		first := shopRevision(1, nil, func(d *desired.Deployment) {
			d.Routes = nil
			expose(&d.Services[1].Container)
		})
		second := shopRevision(2, first, func(d *desired.Deployment) {
			d.Routes = []desired.Route{allowing("192.0.2.0/24")}
		})
		r := Rollbacks{
			View:   &View{Rules: signing.RulesNewest, Deployments: map[string]*Accepted{"shop": second}},
			Status: cluster.DeploymentStatus{Name: "shop", Converged: second.Revision},
		}
		r.Status.Releases = []signing.Hash{first.Revision}
		if _, err := r.To(first.Revision); err == nil || !strings.Contains(err.Error(), "publishes port 80") {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
