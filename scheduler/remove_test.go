package scheduler

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func TestRemovedServicesStopInReverseOrder(t *testing.T) {
	depth := func(n uint32) func(*desired.Service) { return func(s *desired.Service) { s.Depth = n } }
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("api", "v1", 2, depth(1)), svc("db", "v1", 1), svc("keep", "v1", 1), svc("web", "v1", 2, depth(2)))
	m.settled(t)
	m.accept("shop", svc("keep", "v1", 1))
	var order []string
	for range 30 {
		m.round()
		var stopping []string
		for _, r := range m.replicas {
			if r.Phase == cluster.Stopping {
				stopping = append(stopping, r.Service)
			}
		}
		if stopping = slices.Compact(stopping); len(stopping) > 1 {
			t.Fatalf("%q stop at the same time", stopping)
		}
		order = slices.Compact(append(order, stopping...))
	}
	if !slices.Equal(order, []string{"web", "api", "db"}) {
		t.Errorf("the services stopped in the order %q", order)
	}
}

func TestRemovedAuthServiceOutlastsTheOldReplicas(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("sso", "v1", 1), svc("web", "v1", 2))
	login := &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "sso"}}
	m.view.Deployments["shop"].Desired.Routes = []desired.Route{{Domain: "a.x", Path: "/", Service: "web", Auth: login}}
	m.settled(t)
	oldSpec := m.view.Deployments["shop"].Desired.Service("web").SpecHash
	m.accept("shop", svc("web", "v2", 2))
	m.view.Deployments["shop"].Desired.Routes = []desired.Route{{Domain: "a.x", Path: "/", Service: "web"}}
	var oldServes, ssoRuns bool
	for range 60 {
		m.round()
		oldServes = false
		ssoRuns = false
		for _, r := range m.replicas {
			oldServes = oldServes || r.Service == "web" && r.SpecHash == oldSpec && !r.Phase.Final()
			ssoRuns = ssoRuns || r.Service == "sso" && !r.Stop && !r.Phase.Final()
		}
		if oldServes && !ssoRuns {
			t.Fatal("the auth service stops before the old replicas")
		}
	}
	if oldServes || ssoRuns {
		t.Errorf("after the rollout, an old replica runs: %t, and the auth service runs: %t", oldServes, ssoRuns)
	}
}
