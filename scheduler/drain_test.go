package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// setAvailability simulates a commit that sets a node's availability.
func (m *sim) setAvailability(node string, a desired.NodeAvailability) {
	settings := m.view.Cluster.Nodes[node]
	settings.Availability = a
	m.view.Cluster.Nodes[node] = settings
}

func (w *world) drawAvailability(t *rapid.T) {
	if name := rapid.SampledFrom(slices.Sorted(maps.Keys(w.nodes))).Draw(t, "node"); !w.isRemoved(name) {
		w.setAvailability(name, rapid.SampledFrom([]desired.NodeAvailability{desired.NodeActive, desired.NodePause, desired.NodeDrain}).Draw(t, "availability"))
	}
}

// followsWhatStays reports whether a plan only starts global services on drained nodes on which the
// previous plan restarted a replica.
func (w *world) followsWhatStays(plan *cluster.ApplyPlan) bool {
	return len(plan.Stop)+len(plan.Lose) == 0 && !slices.ContainsFunc(plan.Create, func(c cluster.Replica) bool {
		spec, _ := w.spec(c.Deployment, c.Service, c.SpecHash)
		return spec.Mode != desired.Global || w.view.Cluster.Nodes[c.Node].Availability != desired.NodeDrain
	})
}

// checkNew checks that a paused or drained node gets only replicas whose slot was already there or
// is pinned there. While a service waits for a dependency, its slots run the previous spec on the
// node that has the current spec's data.
func (w *world) checkNew(t *rapid.T, r Result) {
	for _, c := range r.Plan.Create {
		a := w.view.Cluster.Nodes[c.Node].Availability
		spec, _ := w.spec(c.Deployment, c.Service, c.SpecHash)
		wanted := w.inForce().Deployments[c.Deployment].Desired.Service(c.Service)
		if a != desired.NodePause && a != desired.NodeDrain || spec.Mode == desired.Global || hasVolume(spec) || hasVolume(wanted) || spec.Container.Isolation.Network.Service() != "" ||
			c.Service == "owner" { // a service that uses its network namespace may have data
			continue
		}
		known := slices.ContainsFunc(slices.Collect(maps.Values(w.replicas)), func(o *cluster.Replica) bool {
			return o.Deployment == c.Deployment && o.Service == c.Service && o.Slot == c.Slot && o.Node == c.Node
		})
		if !known {
			t.Fatalf("%s.%d was created on %s, whose availability is %s\n%s", c.Service, c.Slot, c.Node, a, r)
		}
	}
}

// stays lists the replicas that stay on a drained node, with their reasons. It returns nil if the
// node is not drained.
func (m *sim) stays(node string) []string {
	d := Drains(m.input())[node]
	if d == nil || !d.Done {
		return nil
	}
	out := []string{}
	for _, s := range d.Stays {
		out = append(out, s.Replica+": "+s.Reason)
	}
	return out
}

func TestDrainedReplicaWaitsDespiteFailover(t *testing.T) {
	m, holder := newLossSim(t)
	m.setAvailability(holder, desired.NodeDrain)
	m.settled(t)
	want := []string{"shop/db.1: volume jaco_shop_data is on this node, so the replica will be down while the node is off; " +
		"to move both, set x-jaco-node to another node"}
	if diff := cmp.Diff(want, m.stays(holder)); diff != "" {
		t.Fatalf("staying replicas (-want +got):\n%s", diff)
	}

	m.lose(holder, time.Hour)
	for range 5 {
		m.plan()
	}
	if v := m.record(holder, shopData); v.FailingOver() || len(m.volumes.records) != 1 {
		t.Errorf("the volume has failed over: %+v", v)
	}
}

// TestDrain drains a node, reboots it, and makes it active again.
func TestDrain(t *testing.T) {
	const volumeStays = "volume jaco_shop_data is on this node, so the replica will be down while the node is off; to move both, set x-jaco-node to another node"
	once := restarts(desired.Restart{Condition: desired.RestartNone})
	for name, tt := range map[string]struct {
		services []desired.Service
		on       string   // what runs on n1 at the end
		stays    []string // the reasons for staying
	}{
		"start first":                      {[]desired.Service{svc("web", "v1", 3)}, "", []string{}},
		"stop first":                       {[]desired.Service{svc("web", "v1", 3, stopFirst)}, "", []string{}},
		"host port free elsewhere":         {[]desired.Service{svc("web", "v1", 2, hostPort(80))}, "", []string{}},
		"host port taken everywhere":       {[]desired.Service{svc("web", "v1", 3, hostPort(80))}, "web", []string{"shop/web.1: no other node can run the replica (2 nodes have host port 80/tcp in use), so it will be down while this node is off; to move it, add capacity or change its placement"}},
		"no room":                          {[]desired.Service{svc("web", "v1", 3, memory(5*gib))}, "web", []string{"shop/web.1: no other node can run the replica (2 nodes have too little unreserved memory (the replica needs 5 GiB)), so it will be down while this node is off; to move it, add capacity or change its placement"}},
		"constraint":                       {[]desired.Service{svc("web", "v1", 1, constraint("node.hostname", true, "n1"))}, "web", []string{"shop/web.1: no other node can run the replica (2 nodes are excluded by the constraint node.hostname==n1), so it will be down while this node is off; to move it, add capacity or change its placement"}},
		"volume":                           {[]desired.Service{svc("db", "v1", 1, volume("data"))}, "db", []string{"shop/db.1: " + volumeStays}},
		"runs once":                        {[]desired.Service{svc("job", "v1", 1, once)}, "job", []string{"shop/job.1: the replica runs once and cannot be moved; wait until it has finished"}},
		"global":                           {[]desired.Service{svc("log", "v1", 0, global), svc("web", "v1", 3)}, "", []string{}},
		"only replica of a global service": {[]desired.Service{svc("log", "v1", 0, global, constraint("node.hostname", true, "n1"))}, "log", []string{"shop/log.1: no other node runs this global service"}},
		"global service next to a pinned replica": {[]desired.Service{svc("db", "v1", 1, volume("data")), svc("log", "v1", 0, global)}, "db log", []string{"shop/db.1: " + volumeStays, "shop/log.1: a global service stops only after all other replicas have left the node"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			m.accept("shop", tt.services...)
			m.settled(t)
			m.setAvailability("n1", desired.NodeDrain)
			m.settled(t)
			check := func(when string) {
				t.Helper()
				var on []string
				for _, id := range m.byAge() {
					if r := m.replicas[id]; r.Node == "n1" && !r.Phase.Final() {
						on = append(on, r.Service)
					}
				}
				if got := strings.Join(on, " "); got != tt.on {
					t.Errorf("%s n1 runs %q, want %q", when, got, tt.on)
				}
				if diff := cmp.Diff(tt.stays, m.stays("n1")); diff != "" {
					t.Errorf("%s staying replicas (-want +got):\n%s", when, diff)
				}
				for _, h := range Health(m.input()) {
					if h.State != status.HealthHealthy {
						t.Errorf("%s %s is %s: %s", when, h.Deployment, h.State, h.Reason)
					}
				}
			}
			check("drained")
			if name == "runs once" {
				return
			}
			m.powerOff("n1")
			m.reboot("n1")
			m.settled(t)
			check("rebooted")
			m.setAvailability("n1", desired.NodeActive)
			m.settled(t)
			if got := m.perNode("log"); tt.services[0].Name == "log" && tt.on == "" && got != "n1:1 n2:1 n3:1" {
				t.Errorf("active again, log runs on %s", got)
			}
		})
	}
}

// TestDrainKeepsServing drains nodes while their agents act in random order. No service may have
// fewer serving replicas than an update allows.
func TestDrainKeepsServing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newSim(t, "n1", "n2", "n3", "n4")
		least := map[string]int{}
		var services []desired.Service
		for i := range rapid.IntRange(1, 3).Draw(t, "services") {
			n, parallel := rapid.IntRange(1, 5).Draw(t, "replicas"), rapid.IntRange(1, 3).Draw(t, "parallelism")
			name := fmt.Sprintf("s%d", i)
			kind := rapid.IntRange(0, 3).Draw(t, "kind")
			shape := []func(*desired.Service){func(*desired.Service) {}, stopFirst, hostPort(uint16(80 + i)), global}[kind]
			least[name] = n
			switch kind {
			case 1:
				least[name] = max(0, n-parallel)
			case 2:
				n = min(n, 3)
				least[name] = max(0, n-parallel)
			case 3: // replicas on drained nodes are eventually removed
				least[name] = 1
			}
			services = append(services, svc(name, "v1", n, shape, updates(func(u *desired.Update) { u.Parallelism = parallel })))
		}
		m.accept("shop", services...)
		if !m.settle(400) {
			t.Fatal("the services did not start")
		}
		drained := []string{"n1", "n2"}[:rapid.IntRange(1, 2).Draw(t, "nodes")]
		for _, name := range drained {
			m.setAvailability(name, desired.NodeDrain)
		}
		check := func() {
			serving := map[string]int{}
			for _, r := range m.replicas {
				if r.Phase == cluster.Healthy && !r.Stop {
					serving[r.Service]++
				}
			}
			for name, n := range least {
				if serving[name] < n {
					t.Fatalf("%d replicas of %s are serving, want at least %d", serving[name], name, n)
				}
			}
		}
		for range 300 {
			m.plan()
			check()
			m.advance(m.replicas[rapid.SampledFrom(m.byAge()).Draw(t, "replica")])
		}
		for range 2000 {
			if _, busy := m.round(); !busy {
				break
			}
			check()
		}
		for _, name := range drained {
			for _, r := range m.replicas {
				if d := Drains(m.input())[name]; !d.Done || r.Node == name && len(d.Stays) == 0 {
					m.show("not drained")
					t.Fatalf("%s is not drained: %+v\n%s", name, d, tail(m.log.String()))
				}
			}
		}
	})
}

// TestDrainFails checks that a replica keeps running if its replacement fails, and that the service
// returns to normal once the node is active again.
func TestDrainFails(t *testing.T) {
	for _, action := range []desired.FailureAction{desired.Rollback, desired.Pause, desired.Continue} {
		t.Run(string(action), func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			web := func(version string) desired.Service {
				return svc("web", version, 1, updates(func(u *desired.Update) { u.FailureAction = action }))
			}
			m.accept("shop", web("v1"))
			m.settled(t)
			m.accept("shop", web("v2"))
			m.settled(t)
			old := m.get(t, "shop", "web", 1)
			m.setAvailability(old.Node, desired.NodeDrain)
			m.fate["v2-web"] = crashes
			m.settle(300)
			if old.Phase != cluster.Healthy || old.Stop {
				t.Fatalf("the old replica was stopped: %+v", old)
			}
			if d := Drains(m.input())[old.Node]; action != desired.Continue && (!d.Done || len(d.Stays) != 1 || !strings.HasPrefix(d.Stays[0].Reason, "the replacement failed: slot 1 on")) {
				t.Errorf("%+v", d)
			}
			m.report(old, cluster.Failed, "killed", 137)
			m.plan()
			for _, r := range m.replicas {
				if r.SpecHash != "v2-web" {
					t.Errorf("the replica fell back to a spec from before the converged revision: %+v", r)
				}
			}
		})
		t.Run(string(action)+", active again", func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.accept("shop", svc("web", "v1", 1, updates(func(u *desired.Update) { u.FailureAction = action })))
			m.settled(t)
			old := m.get(t, "shop", "web", 1)
			m.setAvailability(old.Node, desired.NodeDrain)
			m.fate["v1-web"] = crashes
			m.settle(300)
			m.setAvailability(old.Node, desired.NodeActive)
			m.settled(t)
			if got := m.get(t, "shop", "web", 1); got != old || Health(m.input())[0].State != status.HealthHealthy {
				t.Errorf("the replica is %+v and the health is %+v, want the old replica to be healthy", got, Health(m.input())[0])
			}
		})
	}
}

// TestDrainedIsUpdated checks that a replica that fits nowhere else is updated on its drained node.
func TestDrainedIsUpdated(t *testing.T) {
	for _, a := range []desired.NodeAvailability{desired.NodePause, desired.NodeDrain} {
		m := newSim(t, "n1", "n2")
		m.accept("shop", svc("web", "v1", 2, memory(5*gib)))
		m.settled(t)
		m.setAvailability("n1", a)
		m.accept("shop", svc("web", "v2", 2, memory(5*gib)))
		m.settled(t)
		if h := Health(m.input())[0]; m.perNode("") != "n1:1 n2:1" || h.State != status.HealthHealthy || m.get(t, "shop", "web", 1).SpecHash != "v2-web" {
			t.Errorf("%s: %s, %+v", a, m.perNode(""), h)
		}
	}
}

// TestPause checks that a paused node keeps and restarts its replicas, but gets no new ones.
func TestPause(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2), svc("db", "v1", 1, volume("data")))
	m.settled(t)
	m.setAvailability("n1", desired.NodePause)
	m.settled(t)
	before := m.perNode("")
	for _, id := range m.byAge() {
		if r := m.replicas[id]; r.Node == "n1" {
			m.report(r, cluster.Failed, "killed", 137)
		}
	}
	m.settled(t)
	if got := m.perNode(""); got != before {
		t.Errorf("after restarts %s, before %s", got, before)
	}
	m.accept("shop", svc("web", "v1", 4), svc("db", "v2", 1, volume("data")), svc("log", "v1", 0, global))
	m.settled(t)
	if got := m.perNode("web") + ", " + m.perNode("log"); got != "n1:1 n2:3, n2:1" {
		t.Errorf("the new replicas are on %s", got)
	}
	if r := m.get(t, "shop", "db", 1); r.Node != "n1" || r.SpecHash != "v2-db" {
		t.Errorf("the updated replica is not on the node of its data: %+v", r)
	}
	m.setAvailability("n2", desired.NodePause)
	m.accept("shop", svc("web", "v2", 5))
	m.settled(t)
	if got, want := m.services["shop/web"].Reason, "cannot place a replica: 2 nodes are paused"; got != want || m.get(t, "shop", "web", 1).SpecHash != "v2-web" {
		t.Errorf("reason %q, want %q; the update: %s", got, want, m.perNode("web"))
	}
}

// TestDrainLeavesJobs checks that a job on a drained node finishes there instead of starting again
// elsewhere, and that the drain is not done until then.
func TestDrainLeavesJobs(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("migrate", "v1", 1, job))
	for range 20 {
		m.round()
	}
	m.setAvailability(m.get(t, "shop", "migrate", 1).Node, desired.NodeDrain)
	for range 20 {
		m.round()
	}
	if n := m.startsOf("v1-migrate"); n != 1 {
		t.Errorf("the job was started %d times", n)
	}
	r := m.get(t, "shop", "migrate", 1)
	if d := Drains(m.input())[r.Node]; d.Done || d.Moving != 1 || len(d.Stays) != 1 || !strings.Contains(d.Stays[0].Reason, "runs once") {
		t.Errorf("while the job runs: %+v", d)
	}
	m.report(r, cluster.Failed, "exited", 0)
	if d := Drains(m.input())[r.Node]; !d.Done || len(d.Stays) != 0 {
		t.Errorf("after the job has finished: %+v", d)
	}
}
