package scheduler

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
)

// TestRequestsAreHeldThroughout follows stop-first updates entry by entry. A single state in which the
// route has no ready replica and is not Replacing would fail all held requests.
func TestRequestsAreHeldThroughout(t *testing.T) {
	for _, action := range []desired.FailureAction{desired.Rollback, desired.Pause} {
		for _, release := range []fate{"", crashes, exitsAfterStart, turnsUnhealthy, rejected} {
			name := string(action) + "/" + cmp.Or(string(release), "works")
			t.Run(name, func(t *testing.T) { checkRequestsAreHeld(t, action, release, false) })
			t.Run(name+" after a migration", func(t *testing.T) { checkRequestsAreHeld(t, action, release, true) })
		}
	}
}

func checkRequestsAreHeld(t *testing.T, action desired.FailureAction, release fate, migrates bool) {
	m := newSim(t, "n1")
	accept := func(version string) {
		services := []desired.Service{svc("web", version, 1, stopFirst, func(s *desired.Service) { s.Update.FailureAction = action })}
		if migrates {
			m.fate[version+"-migrate"] = succeedsF
			needs("migrate", desired.Completed)(&services[0])
			services = slices.Insert(services, 0, svc("migrate", version, 1, job))
		}
		m.accept("shop", services...)
		m.view.Deployments["shop"].Desired.Routes = []desired.Route{{Domain: "shop.example.com", Service: "web", Port: 80}}
	}
	route := func() edgestate.Route { return edgestate.Routes(m.state.Read(), m.view, "n1")[0] }
	check := func() {
		if r := route(); !r.Replacing && !slices.ContainsFunc(r.Backends, func(b edgestate.Backend) bool { return b.Ready }) {
			m.show("neither served nor held")
			t.Fatal(m.log.String())
		}
	}
	advance := func(r *cluster.Replica) {
		if r.Service == "web" && r.Phase == cluster.Starting {
			m.sendReport(r, cluster.ReplicaReport{Ports: cluster.PortState{Reported: true, Open: "80"}})
		}
		m.advance(r)
	}
	accept("v1")
	for range 20 {
		m.plan()
		for _, id := range m.byAge() {
			advance(m.replicas[id])
		}
	}
	m.settle(100)
	if m.statuses["shop"].Converged.IsZero() {
		t.Fatalf("the first revision did not converge:\n%s", m.log.String())
	}
	m.fate["v2-web"] = release
	accept("v2")
	for range 60 {
		m.plan()
		check()
		for _, id := range m.byAge() {
			advance(m.replicas[id])
			check()
		}
		m.now = m.now.Add(500 * time.Millisecond)
	}
	if route().Replacing {
		t.Error("the route is still Replacing after the update")
	}
}
