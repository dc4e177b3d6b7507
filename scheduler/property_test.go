package scheduler

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// world is a sim to which random actions are applied.
type world struct {
	*sim
	version   int
	surge     map[string]int // the highest parallelism that each service has had
	alone     bool           // no service uses another's network namespace
	workspace workspace
}

// drawService draws a service with the given name. Its host port may clash with that of other
// services.
func (w *world) drawService(t *rapid.T, name string) desired.Service {
	s := svc(name, fmt.Sprintf("v%d", rapid.IntRange(0, w.version).Draw(t, "version")), rapid.IntRange(0, 4).Draw(t, "replicas"))
	s.Update.Parallelism = rapid.IntRange(0, 3).Draw(t, "parallelism")
	s.Update.FailureAction = rapid.SampledFrom([]desired.FailureAction{desired.Rollback, desired.Pause, desired.Continue}).Draw(t, "action")
	s.Update.MaxFailureRatio = rapid.SampledFrom([]float64{0, 0, 0.3, 0.5, 1}).Draw(t, "ratio")
	s.Update.Delay = rapid.SampledFrom([]time.Duration{0, 0, 2 * time.Second}).Draw(t, "delay")
	drawRollbackConfig(t, &s)
	for _, change := range []func(*desired.Service){noCheck, global, stopFirst, pack, maxPerNode(2), prefer("rack"), hostPort(80), hostPort(8000 + uint16(len(name))), memory(gib), memory(3 * gib), volume("data"),
		networks(), networks("back"), networks("back", "default")} {
		if rapid.IntRange(0, 5).Draw(t, "change") == 0 {
			change(&s)
		}
	}
	if name != "a" && rapid.Bool().Draw(t, "depends") {
		needs("a", rapid.SampledFrom([]desired.Condition{desired.Started, desired.Healthy}).Draw(t, "on"))(&s)
		s.DependsOn[0].Restart = rapid.Bool().Draw(t, "restart")
	}
	// The hash covers the container, as in package desired.
	s.SpecHash += fmt.Sprint("-", s.Container.Healthcheck != nil, s.Container.Ports, s.Container.Resources, s.Container.Mounts, s.Container.Networks)
	return s
}

func (w *world) drawRevision(t *rapid.T) {
	var services []desired.Service
	for _, name := range []string{"a", "bb", "ccc"} {
		if rapid.IntRange(0, 4).Draw(t, "has") > 0 {
			services = append(services, w.drawService(t, name))
		}
	}
	if !w.alone && rapid.IntRange(0, 3).Draw(t, "joined") == 0 {
		services = append(services, w.drawJoined(t)...)
	}
	deployment := rapid.SampledFrom([]string{"one", "two"}).Draw(t, "deployment")
	w.accept(deployment, services...)
	for _, s := range services {
		for _, surge := range []int{s.Update.Parallelism, s.GoingBack().Update.Parallelism} {
			if surge == 0 {
				surge = 100
			}
			w.surge[deployment+"/"+s.Name] = max(w.surge[deployment+"/"+s.Name], surge)
		}
	}
}

// drawReplica draws an active replica, or returns nil if there is none.
func (w *world) drawReplica(t *rapid.T) *cluster.Replica {
	ids := slices.DeleteFunc(w.byAge(), func(id string) bool { return w.replicas[id].Phase.Final() })
	if len(ids) == 0 {
		return nil
	}
	return w.replicas[rapid.SampledFrom(ids).Draw(t, "replica")]
}

// actions returns the random actions that can happen at any time.
func (w *world) actions() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"commit": w.drawRevision,
		"newVersion": func(t *rapid.T) {
			w.version++
			w.drawRevision(t)
		},
		"retire": func(t *rapid.T) {
			delete(w.view.Deployments, rapid.SampledFrom([]string{"one", "two"}).Draw(t, "deployment"))
		},
		"flip": func(t *rapid.T) {
			name := rapid.SampledFrom(slices.Sorted(maps.Keys(w.nodes))).Draw(t, "node")
			w.node(name, rapid.SampledFrom([]cluster.NodeState{
				cluster.NodeReady, cluster.NodeReady, cluster.NodeNotReady, cluster.NodeSuspect, cluster.NodeDown,
			}).Draw(t, "state"))
		},
		"pause": func(t *rapid.T) {
			w.pause = w.now.Add(time.Duration(rapid.IntRange(1, 60).Draw(t, "seconds")) * time.Second)
		},
		"availability": w.drawAvailability,
		"pressure":     w.drawPressure,
		"rebalance":    func(t *rapid.T) { w.view.Cluster.NoRebalance = rapid.Bool().Draw(t, "not") },
		"remove": func(t *rapid.T) { // never removes the last node
			if name := rapid.SampledFrom(slices.Sorted(maps.Keys(w.nodes))).Draw(t, "node"); len(w.nodes) > 1 {
				w.remove(name)
				if rapid.Bool().Draw(t, "expel") {
					w.expel(name)
				}
			}
		},
		"join": func(t *rapid.T) {
			name := rapid.SampledFrom([]string{"n1", "n2", "n3", "n4", "n5"}).Draw(t, "node")
			if w.nodes[name] == nil {
				delete(w.view.Cluster.Nodes, name)
				w.join(name)
			}
		},
		"advance": func(t *rapid.T) {
			for range rapid.IntRange(1, 10).Draw(t, "times") {
				if r := w.drawReplica(t); r != nil {
					w.advance(r)
				}
			}
		},
		"kill": func(t *rapid.T) {
			if r := w.drawReplica(t); r != nil && w.nodes[r.Node].State == cluster.NodeReady {
				w.report(r, cluster.Failed, "killed", 137)
			}
		},
		"fate": func(t *rapid.T) {
			if r := w.drawReplica(t); r != nil {
				w.fate[r.SpecHash] = rapid.SampledFrom([]fate{crashes, turnsUnhealthy, hangs, exitsAfterStart, rejected}).Draw(t, "fate")
			}
		},
		"wipe": func(t *rapid.T) {
			name := rapid.SampledFrom(slices.Sorted(maps.Keys(w.nodes))).Draw(t, "node")
			w.volumes.wipe(name)
			w.volumes.reportAll(w.sim, name)
		},
		"giveUp": func(t *rapid.T) {
			if keys := slices.Sorted(maps.Keys(w.volumes.records)); len(keys) > 0 {
				v := w.volumes.records[rapid.SampledFrom(keys).Draw(t, "volume")]
				w.giveUp(v.Node, v.DockerName)
			}
		},
		"time": func(t *rapid.T) {
			w.now = w.now.Add(time.Duration(rapid.IntRange(1, 90).Draw(t, "seconds")) * time.Second)
		},
		"": func(t *rapid.T) { w.planAndCheck(t) },
	}
}

// planAndCheck computes and applies a plan, and checks the invariants of all plans.
func (w *world) planAndCheck(t *rapid.T) {
	in := w.input()
	records := fmt.Sprint(in.Services, in.Deployments)
	r := Compute(in)
	if fmt.Sprint(in.Services, in.Deployments) != records {
		t.Fatal("the pass modified records that the next pass may reuse")
	}
	if rapid.Bool().Draw(t, "sorted") { // as in a snapshot, which lets passes share their index
		slices.SortFunc(in.Services, func(a, b cluster.Service) int {
			return compareKeys(cluster.ServiceKey{Deployment: a.Deployment, Service: a.Name}, cluster.ServiceKey{Deployment: b.Deployment, Service: b.Name})
		})
	} else {
		shuffle(&in, rapid.Uint64().Draw(t, "seed"))
	}
	view := *in.View // the model edits its view in place, but real views are immutable
	view.Deployments = maps.Clone(view.Deployments)
	in.View, in.workspace = &view, &w.workspace
	if diff := cmp.Diff(r, Compute(in), cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
		t.Fatalf("the order of the input, or an earlier pass, matters:\n%s", diff)
	}
	if r.Plan == nil {
		return
	}
	for _, c := range r.Plan.Create {
		if n := w.nodes[c.Node]; n.State != cluster.NodeReady || w.isRemoved(c.Node) {
			t.Fatalf("%s.%d is placed on %s, which is %s or removed", c.Service, c.Slot, c.Node, n.State)
		}
		w.checkPorts(t, c, r.Plan)
	}
	w.checkNew(t, r)
	w.checkLoss(t, r)
	if err := w.apply(r.Plan); err != nil {
		t.Fatalf("the plan cannot be applied: %v\n%s", err, r)
	}
	w.checkCounts(t, r)
	w.checkQuota(t, r)
	w.now = w.now.Add(time.Millisecond)
	if len(r.Events) == 0 || r.Events[0].Type != cluster.EventMoved { // a move starts only with the next plan
		w.checkEnds(t, r)
	}
}

// checkEnds checks that planning reaches a fixed point while nothing else changes. Services that
// share a new volume may need one or two more plans.
func (w *world) checkEnds(t *rapid.T, first Result) {
	if slices.ContainsFunc(byValue(w.services), func(s *cluster.Service) bool { return len(s.Dependencies) > 0 }) {
		return // a restart for a dependency takes more plans; checkRest verifies that it ends
	}
	for range 3 {
		again := Compute(w.input())
		if again.Plan == nil || len(again.Plan.Stop)+len(again.Plan.Create)+len(again.Plan.Lose) == 0 {
			return
		}
		if len(w.volumes.records) == 0 && len(first.Plan.Deployments) == 0 && !w.followsWhatStays(again.Plan) { // a rollback starts only with the next plan
			t.Fatalf("one plan was not enough:\n%s\nthe next plan is:\n%s", first, again)
		}
		if err := w.apply(again.Plan); err != nil {
			t.Fatalf("the plan cannot be applied: %v\n%s", err, again)
		}
	}
	t.Fatalf("the scheduler keeps planning:\n%s\n%s", first, Compute(w.input()))
}

// checkPorts checks that no other replica with a known spec holds one of c's host ports on its
// node.
func (w *world) checkPorts(t *rapid.T, c cluster.Replica, plan *cluster.ApplyPlan) {
	spec, _ := w.spec(c.Deployment, c.Service, c.SpecHash)
	others := slices.Clone(plan.Create)
	for _, r := range w.replicas {
		if !r.Phase.Final() && !slices.Contains(plan.Lose, r.ID) {
			others = append(others, *r)
		}
	}
	for _, r := range others {
		other, _ := w.spec(r.Deployment, r.Service, r.SpecHash)
		if r.ID == c.ID || r.Node != c.Node || other == nil {
			continue
		}
		for _, p := range spec.Container.Ports {
			for _, q := range other.Container.Ports {
				if p.Host == q.Host {
					t.Fatalf("%s/%s.%d and %s/%s.%d share port %d on %s", c.Deployment, c.Service, c.Slot,
						r.Deployment, r.Service, r.Slot, p.Host, c.Node)
				}
			}
		}
	}
}

// checkLoss checks that a plan marks replicas as lost only on unreachable nodes that need not be
// waited for.
func (w *world) checkLoss(t *rapid.T, r Result) {
	for _, id := range r.Plan.Lose {
		l := w.replicas[id]
		n := w.nodes[l.Node]
		if n == nil || w.isRemoved(l.Node) && n.State != cluster.NodeReady {
			continue
		}
		if n.State != cluster.NodeDown || w.now.Before(w.pause) {
			t.Fatalf("%s is lost on %s, which is %s, with a pause until %s\n%s", id, l.Node, n.State, w.pause, r)
		}
		a := w.inForce().Deployments[l.Deployment]
		if a == nil || a.Desired.Service(l.Service) == nil {
			continue
		}
		replaced := slices.ContainsFunc(r.Plan.Create, func(c cluster.Replica) bool {
			return c.Deployment == l.Deployment && c.Service == l.Service && c.Slot == l.Slot
		})
		if replaced && w.bound(l, a) {
			t.Fatalf("%s is moved away from its volume\n%s", id, r)
		}
	}
}

// bound reports whether a replica has data that its service still needs.
func (w *world) bound(r *cluster.Replica, a *verified.Accepted) bool {
	spec, _ := w.spec(r.Deployment, r.Service, r.SpecHash)
	if spec == nil {
		return false
	}
	mounts := func(s *desired.Service, volume string) bool {
		return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Volume == volume })
	}
	return slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool {
		v := w.volumes.records[cluster.VolumeKey(r.Node, a.Desired.EngineVolume(m.Volume))]
		givenUp := v != nil && slices.ContainsFunc(w.view.GiveUps, func(g verified.GiveUp) bool { // a give-up that no plan has recorded yet
			return g.Node == v.Node && g.Volume == v.DockerName && g.ClaimIndex > v.GiveUpIndex
		})
		return m.Volume != "" && mounts(a.Desired.Service(r.Service), m.Volume) && v != nil && v.PinsService() && !givenUp
	})
}

// checkCounts checks that no service exceeds its declared replicas plus the surge, and that no slot
// has more than two replicas.
func (w *world) checkCounts(t *rapid.T, result Result) {
	if len(result.Plan.Deployments) > 0 {
		return // this plan may have put another revision in force; the next plan stops any excess
	}
	wanted, live, slots := map[string]int{}, map[string]int{}, map[string]int{}
	for _, r := range w.replicas {
		if r.Phase.Final() {
			continue
		}
		key := r.Deployment + "/" + r.Service
		if !r.Stop {
			live[key]++
		}
		slots[fmt.Sprintf("%s.%d", key, r.Slot)]++
	}
	for name, a := range w.inForce().Deployments {
		for _, s := range a.Desired.Services {
			wanted[name+"/"+s.Name] = s.Replicas
			if s.Mode == desired.Global {
				wanted[name+"/"+s.Name] = len(w.nodes) + 1 // a removed node counts until it has left
			}
		}
	}
	for key, n := range live {
		if surge := min(w.surge[key], wanted[key]); n > wanted[key]+surge {
			t.Fatalf("%s runs %d, declared %d, surge %d\n%s", key, n, wanted[key], surge, result)
		}
	}
	for key, n := range slots {
		if n > 2 {
			t.Fatalf("%s holds %d replicas\n%s", key, n, result)
		}
	}
}

// checkQuota checks that the replicas that a plan creates stay within the limits of the current
// spec, in total and per slot.
func (w *world) checkQuota(t *rapid.T, result Result) {
	if len(result.Plan.Deployments) > 0 {
		return // this plan may have put another revision in force
	}
	for _, c := range result.Plan.Create {
		limit := verified.LimitOf(w.inForce().Deployments[c.Deployment].Desired.Service(c.Service))
		total, inSlot := 0, 0
		for _, r := range w.replicas {
			if r.Deployment != c.Deployment || r.Service != c.Service || r.Stop || r.Phase.Final() {
				continue
			}
			if !limit.Global || r.Node == c.Node {
				total++
			}
			if r.Slot == c.Slot {
				inSlot++
			}
		}
		if total > limit.Replicas || inSlot > limit.Slot {
			t.Fatalf("%s is one of %d replicas, with %d in its slot; the limit is %+v\n%s", c.ID, total, inSlot, limit, result)
		}
	}
}

// TestRandomActionsConverge applies random actions to a cluster and checks every plan. It then ends
// the disruptions, and the cluster must settle in its desired state.
func TestRandomActionsConverge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"n1", "n2", "n3", "n4"}
		w := &world{sim: newSim(t, names[:rapid.IntRange(1, 4).Draw(t, "nodes")]...), surge: map[string]int{}}
		t.Repeat(w.actions())

		clear(w.fate)
		w.endTrouble(t)
		for name, a := range w.view.Deployments { // a new commit resumes a paused rollout
			w.accept(name, a.Desired.Services...)
		}
		if !w.settle(2000) {
			w.show("not idle")
			t.Fatalf("the cluster did not become idle:\n%s", tail(w.log.String()))
		}
		if r := Compute(w.input()); r.Plan != nil || !r.Wake.IsZero() {
			t.Fatalf("unexpected plan for an idle cluster:\n%s", r)
		}
		w.checkRest(t)
	})
}

// endTrouble brings some nodes back. The others stay Down, removed or expelled permanently.
func (w *world) endTrouble(t *rapid.T) {
	for _, name := range slices.Sorted(maps.Keys(w.nodes)) {
		if w.nodes[name].State == cluster.NodeDown && rapid.Bool().Draw(t, "stays down") {
			continue
		}
		w.node(name, cluster.NodeReady)
	}
}

// checkRest checks that every service of an idle cluster is in its desired state or has a reason.
func (w *world) checkRest(t *rapid.T) {
	for _, r := range w.replicas {
		if r.Phase.Final() && w.view.Deployments[r.Deployment] != nil && w.view.Deployments[r.Deployment] != w.inForce().Deployments[r.Deployment] {
			continue // kept as evidence for a rollback
		}
		if a := w.inForce().Deployments[r.Deployment]; a == nil || a.Desired.Service(r.Service) == nil {
			t.Fatalf("replica %s of a removed service still exists", r.ID)
		}
		spec := w.inForce().Deployments[r.Deployment].Desired.Service(r.Service)
		if n := w.nodes[r.Node]; !r.Phase.Final() && (n == nil || n.State == cluster.NodeDown && !hasVolume(spec)) {
			t.Fatalf("%s has no volume, but waits for %s, which does not return", r.ID, r.Node)
		}
	}
	w.checkSlices(t)
	w.checkJoined(t)
	for _, h := range Health(w.input()) {
		if w.view.Deployments[h.Deployment] == nil {
			t.Fatalf("%s was removed but still exists", h.Deployment)
		}
		if converged := w.statuses[h.Deployment]; h.State == status.HealthHealthy &&
			(converged == nil || converged.Converged != w.inForce().Deployments[h.Deployment].Revision) {
			t.Fatalf("%s is healthy and not converged", h.Deployment)
		}
		for _, s := range h.Services {
			rec := w.services[h.Deployment+"/"+s.Service]
			switch {
			case s.State == status.HealthHealthy, s.State == status.HealthSuspended:
			case rec != nil && rec.Reason != "":
			default:
				t.Fatalf("%s/%s is %s without a reason, in an idle cluster: %+v\n%s", h.Deployment, s.Service, s.State, s, tail(w.log.String()))
			}
		}
	}
}

func tail(s string) string { return s[max(0, len(s)-6000):] }

// TestRolloutKeepsServing rolls out a working spec to a healthy service, with agents acting in
// random order. It checks the number of serving replicas after every step.
func TestRolloutKeepsServing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newSim(t, "n1", "n2", "n3", "n4", "n5")
		n := rapid.IntRange(1, 5).Draw(t, "replicas")
		shape := func(s *desired.Service) {}
		parallel := rapid.IntRange(1, 3).Draw(t, "parallelism")
		least := max(0, n-parallel)
		switch rapid.IntRange(0, 2).Draw(t, "order") {
		case 0:
			shape = stopFirst
		case 1:
			shape = hostPort(80)
		default:
			least = n
		}
		spec := func(version string) desired.Service {
			return svc("web", version, n, shape, updates(func(u *desired.Update) { u.Parallelism = parallel }))
		}
		m.accept("shop", spec("v1"))
		if !m.settle(200) {
			t.Fatal("the first version did not start")
		}
		rev := m.accept("shop", spec("v2"))
		for range 500 {
			m.plan()
			serving := 0
			for _, r := range m.replicas {
				if r.Phase == cluster.Healthy && !r.Stop {
					serving++
				}
			}
			if serving < least {
				t.Fatalf("%d of %d replicas are serving, want at least %d", serving, n, least)
			}
			if st := m.statuses["shop"]; st.Converged == rev {
				return
			}
			m.advance(m.replicas[rapid.SampledFrom(m.byAge()).Draw(t, "replica")])
			m.now = m.now.Add(10 * time.Millisecond)
		}
		for m.settle(1000); m.statuses["shop"].Converged != rev; {
			t.Fatalf("the rollout did not finish:\n%s", tail(m.log.String()))
		}
	})
}

// TestSticky lets replicas die and nodes come and go without any commit. No replica may be stopped,
// and replicas may be created only to replace ended ones.
func TestSticky(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{sim: newSim(t, "n1", "n2", "n3"), surge: map[string]int{}, alone: true} // a service would follow the owner of its network namespace
		w.drawRevision(t)
		w.drawRevision(t)
		if !w.settle(1000) {
			t.Fatalf("the initial deployment did not become idle:\n%s", tail(w.log.String()))
		}
		actions := w.actions()
		for _, name := range []string{"commit", "newVersion", "retire", "fate", "availability", "remove", "giveUp", "wipe", "upgrade", "rebalance", ""} {
			delete(actions, name)
		}
		actions[""] = func(t *rapid.T) {
			r := Compute(w.input())
			if r.Plan == nil {
				return
			}
			if len(r.Plan.Stop) > 0 {
				t.Fatalf("a replica was stopped without a commit:\n%s", r)
			}
			for _, c := range r.Plan.Create {
				for _, o := range w.replicas {
					if o.Deployment == c.Deployment && o.Service == c.Service && o.Slot == c.Slot && !o.Phase.Final() &&
						!slices.Contains(r.Plan.Lose, o.ID) {
						t.Fatalf("%s has a duplicate:\n%s", o.ID, r)
					}
				}
			}
			if err := w.apply(r.Plan); err != nil {
				t.Fatal(err)
			}
		}
		t.Repeat(actions)
	})
}
