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
