package scheduler

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestUpdatesDoNotDeadlock updates services whose new replicas do not fit next to their own or
// other services' old replicas. Every update must finish without intervention and without reporting
// a fault.
func TestUpdatesDoNotDeadlock(t *testing.T) {
	for _, test := range []struct {
		name          string
		before, after []desired.Service
	}{
		{
			"more than half of the memory",
			[]desired.Service{svc("a", "v1", 1, memory(5*gib))},
			[]desired.Service{svc("a", "v2", 1, memory(5*gib))},
		},
		{
			"more than half of the cores",
			[]desired.Service{svc("a", "v1", 1, cpu(3e9))},
			[]desired.Service{svc("a", "v2", 1, cpu(3e9))},
		},
		{
			"two replicas on a full node",
			[]desired.Service{svc("a", "v1", 2, memory(4*gib))},
			[]desired.Service{svc("a", "v2", 2, memory(4*gib))},
		},
		{
			"reservations exchanged",
			[]desired.Service{svc("a", "v1", 1, memory(2*gib)), svc("b", "v1", 1, memory(6*gib))},
			[]desired.Service{svc("a", "v2", 1, memory(6*gib)), svc("b", "v2", 1, memory(2*gib))},
		},
		{
			"memory exchanged for CPU",
			[]desired.Service{svc("a", "v1", 1, memory(2*gib), cpu(3e9)), svc("b", "v1", 1, memory(6*gib), cpu(1e9))},
			[]desired.Service{svc("a", "v2", 1, memory(6*gib), cpu(1e9)), svc("b", "v2", 1, memory(2*gib), cpu(3e9))},
		},
		{
			"host ports exchanged",
			[]desired.Service{svc("a", "v1", 1, hostPort(80)), svc("b", "v1", 1, hostPort(81))},
			[]desired.Service{svc("a", "v2", 1, hostPort(81)), svc("b", "v2", 1, hostPort(80))},
		},
		{
			"three host ports in a ring",
			[]desired.Service{svc("a", "v1", 1, hostPort(80)), svc("b", "v1", 1, hostPort(81)), svc("c", "v1", 1, hostPort(82)), svc("d", "v1", 1, hostPort(83))},
			[]desired.Service{svc("a", "v2", 1, hostPort(81)), svc("b", "v2", 1, hostPort(82)), svc("c", "v2", 1, hostPort(80)), svc("d", "v1", 1, hostPort(83))},
		},
		{
			"memory for a dependency",
			[]desired.Service{svc("db", "v1", 1, memory(2*gib)), svc("a", "v1", 1, memory(5*gib), needs("db", desired.Healthy))},
			[]desired.Service{svc("db", "v2", 1, memory(4*gib)), svc("a", "v2", 1, memory(3*gib), needs("db", desired.Healthy))},
		},
		{
			"host ports exchanged with a dependency",
			[]desired.Service{svc("b", "v1", 1, hostPort(80)), svc("a", "v1", 1, hostPort(81), needs("b", desired.Healthy))},
			[]desired.Service{svc("b", "v2", 1, hostPort(81)), svc("a", "v2", 1, hostPort(80), needs("b", desired.Healthy))},
		},
		{
			"host port for a new dependency",
			[]desired.Service{svc("a", "v1", 1, hostPort(80))},
			[]desired.Service{svc("a", "v2", 1, needs("b", desired.Healthy)), svc("b", "v1", 1, hostPort(80))},
		},
		{
			"host port of a removed service",
			[]desired.Service{svc("b", "v1", 1, hostPort(80))},
			[]desired.Service{svc("a", "v1", 1, hostPort(80))},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newSim(t, "n1")
			m.accept("shop", test.before...)
			m.settled(t)
			rev := m.accept("shop", test.after...)
			for range 200 {
				result, busy := m.round()
				for _, e := range result.Events {
					if e.Type == cluster.EventDegraded {
						t.Errorf("%s", e.Message)
					}
				}
				if !busy {
					break
				}
			}
			if m.statuses["shop"].Converged != rev {
				m.show("waits")
				t.Fatalf("the update did not finish:\n%s", tail(m.log.String()))
			}
		})
	}
}

// TestExplicitOrderIsKept checks that an explicit start-first update waits for room and reports
// why.
func TestExplicitOrderIsKept(t *testing.T) {
	m := newSim(t, "n1")
	given := updates(func(u *desired.Update) { u.OrderGiven = true })
	m.accept("shop", svc("web", "v1", 1, memory(5*gib)))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 1, memory(5*gib), given))
	m.settled(t)
	if r := m.get(t, "shop", "web", 1); r.SpecHash != "v1-web" || r.Stop {
		t.Errorf("slot 1 is %+v", r)
	}
	if got := m.services["shop/web"].Reason; !strings.HasPrefix(got, "cannot place a replica: 1 node has too little unreserved memory (the replica needs 5 GiB)") || !strings.Contains(got, "`order: stop-first`") {
		t.Errorf("reason %q", got)
	}
}

// TestUpdateWaitsForEndingReplicas updates two services when there is room for only one extra
// replica at a time. Neither may have an outage.
func TestUpdateWaitsForEndingReplicas(t *testing.T) {
	m := newSim(t, "n1")
	both := func(v string) []desired.Service {
		return []desired.Service{svc("a", v, 1, memory(5*gib/2)), svc("b", v, 1, memory(5*gib/2))}
	}
	m.accept("shop", both("v1")...)
	m.settled(t)
	rev := m.accept("shop", both("v2")...)
	for range 100 {
		m.round()
		serving := map[string]bool{}
		for _, r := range m.replicas {
			serving[r.Service] = serving[r.Service] || r.Phase == cluster.Healthy
		}
		if !serving["a"] || !serving["b"] {
			t.Fatalf("a service has no serving replica: %v", serving)
		}
	}
	if m.statuses["shop"].Converged != rev {
		t.Errorf("%+v", m.services)
	}
}

// TestFreedResourcesAreReserved checks that no other replica takes the resources that an old
// replica frees for its replacement.
func TestFreedResourcesAreReserved(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1, memory(6*gib)))
	m.settled(t)
	m.accept("greedy", svc("all", "v1", 1, memory(5*gib)))
	m.settled(t)
	rev := m.accept("shop", svc("web", "v2", 1, memory(6*gib)))
	m.settled(t)
	if m.statuses["shop"].Converged != rev {
		t.Errorf("the revision did not converge; another service took the freed resources: %+v", m.services["shop/web"])
	}
}

// TestExchangeElsewhere checks that a slot whose deadlock cannot be resolved does not block the
// service's other slots.
func TestExchangeElsewhere(t *testing.T) {
	m := newSim(t, "n1", "n2")
	on := func(node string) func(*desired.Service) { return constraint("node.hostname", true, node) }
	others := svc("stays", "v1", 1, hostPort(81), on("n1"))
	m.accept("shop", svc("a", "v1", 2, hostPort(80)), svc("b", "v1", 1, hostPort(81), on("n2")), others)
	m.settled(t)
	m.accept("shop", svc("a", "v2", 2, hostPort(81)), svc("b", "v2", 1, hostPort(80), on("n2")), others)
	m.settled(t)
	specs := map[string]string{}
	for _, r := range m.replicas {
		if !r.Phase.Final() {
			specs[r.Service+" on "+r.Node] = r.SpecHash
		}
	}
	want := map[string]string{"a on n1": "v1-a", "a on n2": "v2-a", "b on n2": "v2-b", "stays on n1": "v1-stays"}
	if diff := cmp.Diff(want, specs); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestPreviewReservesNothing(t *testing.T) {
	for name, web := range map[string]desired.Service{"memory": svc("web", "v1", 1, memory(3*gib)), "CPU": svc("web", "v1", 1, cpu(15e8))} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1")
			deploy := func(deployment string, replicas int, preview *desired.Preview) {
				t.Helper()
				web.Replicas = replicas
				revision := m.accept(deployment, web)
				m.view.Deployments[deployment].Desired.Preview = preview
				m.settled(t)
				if m.statuses[deployment].Converged != revision {
					t.Fatalf("%s did not get %d replicas:\n%s", deployment, replicas, tail(m.log.String()))
				}
			}
			deploy("shop", 1, nil)
			deploy("shop--pr1", 1, &desired.Preview{ID: "1-1"})
			preview := m.get(t, "shop--pr1", "web", 1).ID
			deploy("shop", 2, nil)
			deploy("shop--pr2", 1, &desired.Preview{ID: "2-2"})
			if m.get(t, "shop--pr1", "web", 1).ID != preview {
				t.Error("the preview was replaced")
			}
		})
	}
}
