package scheduler

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// drawRollbackConfig gives a service a rollback_config in about a quarter of the cases.
func drawRollbackConfig(t *rapid.T, s *desired.Service) {
	if rapid.IntRange(0, 3).Draw(t, "has rollback config") > 0 {
		return
	}
	rollbackConfig(func(u *desired.Update) {
		u.Parallelism = rapid.IntRange(0, 3).Draw(t, "rollback parallelism")
		u.Order = rapid.SampledFrom([]desired.Order{desired.StartFirst, desired.StopFirst}).Draw(t, "rollback order")
		u.FailureAction = rapid.SampledFrom([]desired.FailureAction{desired.Pause, desired.Continue}).Draw(t, "rollback failure action")
	})(s)
}

// stamp gives the revisions that an action accepted the raft indexes that the log would have assigned.
func (m *sim) stamp() {
	for _, a := range m.view.Deployments {
		if a.ClaimIndex == 0 {
			m.index++
			a.ClaimIndex = m.index
			m.view.ClaimIndex = m.index
		}
	}
}

// checkLimits checks every service against the replica limits that agents enforce.
func (m *sim) checkLimits(t failer) {
	of := map[cluster.ServiceKey][]cluster.Replica{}
	for _, r := range m.replicas {
		key := cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service}
		of[key] = append(of[key], *r)
	}
	for key, replicas := range of {
		slices.SortFunc(replicas, func(a, b cluster.Replica) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
		if _, wrong := m.view.Excess(key.Deployment, key.Service, replicas); len(wrong) > 0 {
			t.Fatalf("nodes would refuse valid assignments of %v: %v, limits %+v, known from %d\n%+v", key, wrong,
				m.view.Limits(key.Deployment, key.Service), m.view.KnownFrom(key.Deployment), replicas)
		}
	}
}

// TestHonestPlansKeepTheLimits applies random actions to a cluster, and checks that no plan exceeds
// the limits that agents enforce.
func TestHonestPlansKeepTheLimits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"n1", "n2", "n3", "n4"}
		w := &world{sim: newSim(t, names[:rapid.IntRange(1, 4).Draw(t, "nodes")]...), surge: map[string]int{}}
		actions := w.actions()
		retire, check := actions["retire"], actions[""]
		for name, action := range actions {
			actions[name] = func(t *rapid.T) {
				action(t)
				w.stamp()
			}
		}
		actions["retire"] = func(t *rapid.T) {
			retire(t)
			w.index++
			w.view.ClaimIndex = w.index
		}
		actions[""] = func(t *rapid.T) {
			check(t)
			w.stamp()
			w.checkLimits(t)
		}
		t.Repeat(actions)
	})
}

// TestLimitsHoldThroughRollouts checks the limits after every plan of successful and failing
// rollouts of all kinds.
func TestLimitsHoldThroughRollouts(t *testing.T) {
	for name, shape := range map[string]func(*desired.Service){
		"one at a time":                      func(*desired.Service) {},
		"all at once":                        updates(func(u *desired.Update) { u.Parallelism = 0 }),
		"two at a time, tolerating failures": updates(func(u *desired.Update) { u.Parallelism, u.MaxFailureRatio = 2, 0.5 }),
		"continues after failures":           updates(func(u *desired.Update) { u.FailureAction = desired.Continue }),
		"one at a time, tolerating failures": updates(func(u *desired.Update) { u.MaxFailureRatio = 0.5 }),
		"rollback all at once":               rollbackConfig(func(u *desired.Update) { u.Parallelism = 0 }),
		"rollback start first":               func(s *desired.Service) { rollbackConfig(func(*desired.Update) {})(s); stopFirst(s) },
		"rollback stop first":                rollbackConfig(func(u *desired.Update) { u.Order = desired.StopFirst }),
		"stop first":                         stopFirst,
		"with a port":                        hostPort(80),
		"with a volume":                      volume("data"),
		"global":                             global,
		"without a healthcheck":              noCheck,
	} {
		for _, f := range []fate{"", crashes, turnsUnhealthy, exitsAfterStart, hangs} {
			t.Run(name+" "+string(f), func(t *testing.T) {
				m := newSim(t, "n1", "n2", "n3", "n4")
				for i, replicas := range []int{3, 3, 5, 2, 4} {
					version := string(rune('a' + i))
					m.accept("shop", svc("web", version, replicas, shape))
					if i%2 == 1 {
						m.fate[version+"-web"] = f
					}
					for range 60 {
						m.round()
						m.stamp()
						m.checkLimits(t)
					}
				}
			})
		}
	}
}
