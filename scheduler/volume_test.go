package scheduler

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// database returns a converged cluster of four nodes that runs db with a volume.
func database(t *testing.T, replicas int) *sim {
	m := newSim(t, "n1", "n2", "n3", "n4")
	m.accept("shop", svc("db", "v1", replicas, volume("data")))
	m.settled(t)
	return m
}

const waitsForN2 = "volume jaco_shop_data is on node n2, which is down"

// undated removes the timestamps from a reason.
func undated(reason string) string {
	return regexp.MustCompile(` \(since \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC\)`).ReplaceAllString(reason, "")
}

// TestVolumeWaits checks that a slot waits for the node of its data in any phase, and keeps the
// same replica when the node returns.
func TestVolumeWaits(t *testing.T) {
	m := database(t, 3)
	m.node("n2", cluster.NodeDown)
	r := m.plan()
	if len(r.Plan.Lose)+len(r.Plan.Create)+len(r.Plan.Stop) > 0 || len(r.Events) != 1 || r.Events[0].Type != cluster.EventDegraded {
		t.Fatalf("planned %s", r)
	}
	if got := undated(m.services["shop/db"].Reason); got != waitsForN2 {
		t.Errorf("reason %q", got)
	}
	if again := m.plan(); again.Plan != nil || !again.Wake.IsZero() {
		t.Errorf("planned again: %s", again)
	}
	h := Health(m.input())[0]
	if h.State != status.HealthDegraded || undated(h.Reason) != "db: "+waitsForN2 || h.Services[0].Running != 2 || h.Services[0].Healthy != 2 || h.Services[0].Updated != 2 {
		t.Errorf("health %+v", h)
	}
	m.node("n2", cluster.NodeReady)
	m.settled(t)
	if r := m.get(t, "shop", "db", 2); r.Serial != 2 || m.services["shop/db"].Reason != "" {
		t.Errorf("after the node returned: %+v, %q", r, m.services["shop/db"].Reason)
	}
}

// TestVolumeIsRemembered checks that a slot returns to its data after its replica ended during an
// outage, was scaled away, or was lost when the node rejoined.
func TestVolumeIsRemembered(t *testing.T) {
	tests := []struct {
		name   string
		change func(t *testing.T, m *sim)
	}{
		{"the replica failed", func(t *testing.T, m *sim) {
			m.report(m.get(t, "shop", "db", 2), cluster.Failed, "killed", 137)
			m.node("n2", cluster.NodeDown)
		}},
		{"the service was scaled down", func(t *testing.T, m *sim) {
			m.fate["v1-db"] = turnsUnhealthy
			m.report(m.get(t, "shop", "db", 2), cluster.Unhealthy, "", 0)
			m.accept("shop", svc("db", "v1", 2, volume("data")))
			m.settled(t)
			delete(m.fate, "v1-db")
			m.node("n2", cluster.NodeDown)
			m.accept("shop", svc("db", "v1", 3, volume("data")))
		}},
		{"the service was scaled down while the node was down", func(t *testing.T, m *sim) {
			m.node("n2", cluster.NodeDown)
			m.accept("shop", svc("db", "v1", 2, volume("data")))
			m.settled(t)
			m.accept("shop", svc("db", "v1", 3, volume("data")))
		}},
		{"the node rejoined", func(t *testing.T, m *sim) {
			m.expel("n2")
			m.join("n2")
			m.node("n2", cluster.NodeDown)
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := database(t, 3)
			tt.change(t, m)
			m.settled(t)
			if got := undated(m.services["shop/db"].Reason); got != waitsForN2 {
				t.Errorf("reason %q", got)
			}
			if got := m.perNode(""); strings.Contains(got, "n4") {
				t.Errorf("runs on %s", got)
			}
			m.node("n2", cluster.NodeReady)
			m.settled(t)
			if got := m.perNode(""); got != "n1:1 n2:1 n3:1" {
				t.Errorf("after the node returned, the service runs on %s", got)
			}
		})
	}
}

// TestVolumeOfRemovedNode checks that a slot whose node is removed waits until a commit gives its
// data up.
func TestVolumeOfRemovedNode(t *testing.T) {
	tests := map[string]func(t *testing.T, m *sim){
		"the node is Ready": func(_ *testing.T, m *sim) { m.remove("n2") },
		"the node is Down": func(t *testing.T, m *sim) {
			m.node("n2", cluster.NodeDown)
			m.settled(t)
			m.remove("n2")
		},
		"the node is no longer a member": func(t *testing.T, m *sim) {
			m.node("n2", cluster.NodeDown)
			m.settled(t)
			m.remove("n2")
			m.expel("n2")
		},
		"the replica had ended": func(t *testing.T, m *sim) {
			m.report(m.get(t, "shop", "db", 2), cluster.Failed, "killed", 137)
			m.node("n2", cluster.NodeDown)
			m.settled(t)
			m.remove("n2")
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			m := database(t, 3)
			change(t, m)
			m.settled(t)
			const advice = `"Give-Up: n2/jaco_shop_data"`
			if got := m.perNode(""); got != "n1:1 n3:1" || !strings.Contains(m.services["shop/db"].Reason, advice) {
				t.Errorf("runs on %s, reason %q", got, m.services["shop/db"].Reason)
			}
			m.giveUp("n2", "jaco_shop_data")
			m.settled(t)
			if got := m.perNode(""); got != "n1:1 n3:1 n4:1" || m.services["shop/db"].Reason != "" {
				t.Errorf("after the give-up, the service runs on %s, reason %q", got, m.services["shop/db"].Reason)
			}
		})
	}
}

// TestVolumeReason checks that the reason names the state of the volume's node.
func TestVolumeReason(t *testing.T) {
	m := database(t, 3)
	m.report(m.get(t, "shop", "db", 2), cluster.Failed, "killed", 137)
	m.node("n2", cluster.NodeNotReady)
	m.settled(t)
	if got, want := undated(m.services["shop/db"].Reason), "volume jaco_shop_data is on node n2, which is NotReady"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
}

// TestVolumeOfOtherSpec checks that a replica is pinned only if both its own spec and the current
// spec mount the volume.
func TestVolumeOfOtherSpec(t *testing.T) {
	anonymous := func(s *desired.Service) {
		s.Container.Mounts = append(s.Container.Mounts,
			desired.Mount{Kind: desired.VolumeMount, Target: "/anonymous"}, desired.Mount{Kind: desired.TmpfsMount, Target: "/tmp"})
	}
	tests := []struct {
		name     string
		was, is  func(*desired.Service)
		wantNode string
	}{
		{"a volume is added", noCheck, volume("data"), "n2"},
		{"the volume is removed", volume("data"), noCheck, "n2"},
		{"both volumes are unnamed", anonymous, anonymous, "n2"},
		{"another volume", volume("data"), volume("more"), "n2"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.accept("shop", svc("db", "v1", 1, tt.was))
			m.settled(t)
			m.node("n1", cluster.NodeDown)
			m.accept("shop", svc("db", "v2", 1, tt.is, leavesDataAt("/data")))
			m.settled(t)
			if r := m.get(t, "shop", "db", 1); r.Node != tt.wantNode {
				t.Errorf("runs on %s, want %s: %q", r.Node, tt.wantNode, m.services["shop/db"].Reason)
			}
		})
	}
}

// TestVolumeRollsWithoutDownNode checks that a rollout whose parallelism tolerates a slot that waits
// for its node finishes without it, and that the slot is updated when the node returns.
func TestVolumeRollsWithoutDownNode(t *testing.T) {
	m := database(t, 3)
	m.node("n2", cluster.NodeDown)
	rev := m.accept("shop", members("v2", updates(func(u *desired.Update) { u.Parallelism = 2 })))
	m.settled(t)
	specs := func() (out string) {
		for slot := 1; slot <= 3; slot++ {
			out += m.get(t, "shop", "db", slot).SpecHash + " "
		}
		return out
	}
	if got := specs(); got != "v2-db v1-db v2-db " {
		t.Fatalf("rolled to %s", got)
	}
	if s := m.services["shop/db"]; s.Rollout.State != cluster.RolloutDone || undated(s.Reason) != waitsForN2 || m.statuses["shop"].Converged == rev {
		t.Errorf("%+v, %+v", s, m.statuses["shop"])
	}
	m.node("n2", cluster.NodeReady)
	m.settled(t)
	if got := specs(); got != "v2-db v2-db v2-db " || m.statuses["shop"].Converged != rev {
		t.Errorf("after the node returned: %s", got)
	}
}

// TestServiceCalledNode checks that waiting for a service named "node" is not mistaken for waiting
// for a node.
func TestServiceCalledNode(t *testing.T) {
	m := newSim(t, "n1")
	m.fate["v1-node"] = hangs
	m.accept("shop", svc("node", "v1", 1), svc("web", "v1", 1, needs("node", desired.Healthy)))
	m.settled(t)
	if h := Health(m.input())[0]; m.services["shop/web"].Reason != "waiting for dependency node to be healthy" || h.State != status.HealthProgressing {
		t.Errorf("reason %q, %s", m.services["shop/web"].Reason, h.State)
	}
}

// TestPlannedVolumeWaitsForOthers checks that a renamed service does not start on a planned copy
// before a new node has reported whether it has the data.
func TestPlannedVolumeWaitsForOthers(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.plan()
	m.accept("shop", svc("postgres", "v1", 1, volume("data")))
	m.index++
	m.nodes["n2"] = &cluster.Node{Name: "n2", State: cluster.NodeNotReady, CPU: 4e9, Memory: 8 * gib, ModifyIndex: m.index}
	m.plan()
	if got := m.places(); len(got) != 1 || !strings.HasPrefix(m.reasonOf("shop/postgres"), "volume jaco_shop_data may be on node n2, which has not reported") {
		t.Errorf("%v run, reason %q", got, m.reasonOf("shop/postgres"))
	}
	m.found("n2", "jaco_shop_data", "db", 1)
	m.node("n2", cluster.NodeReady)
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/postgres.1@n2"}, m.places()); diff != "" {
		t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/postgres"), diff)
	}
}

// TestFoundVolumeWaitsForOthers checks that a copy that a node has found is used only after the
// other Ready nodes have reported their volumes.
func TestFoundVolumeWaitsForOthers(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.found("n1", "jaco_shop_data", "db", 2)
	m.volumes.records["n1/jaco_shop_data"].UsedAt = time.Time{}
	m.volumes.inventoried["n1"] = true
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	in := m.input()
	in.Inventories = in.Inventories[:1] // n2 has not reported yet
	const want = "volume jaco_shop_data was found on node n1, but node n2 has not reported its volumes yet"
	if p := Compute(in).Plan; len(p.Create) > 0 || len(p.Services) != 1 || !strings.HasPrefix(p.Services[0].Reason, want) {
		t.Errorf("%+v", p)
	}
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestSharedVolumeUsesCopyWithData checks that when a volume becomes shared, a replica that never
// started joins the others on the copy that has data.
func TestSharedVolumeUsesCopyWithData(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settled(t)
	m.accept("shop", svc("db", "v1", 2, volume("data")))
	m.plan()
	m.found("n2", "jaco_shop_data", "db", 2) // the volume was created, and then its node rejoined
	m.volumes.records["n2/jaco_shop_data"].Deployment = "shop"
	m.report(m.get(t, "shop", "db", 2), cluster.Lost, "", 0)
	m.options("shop", desired.Volume{Name: "data", Shared: true})
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/db.1@n1", "shop/db.2@n1"}, m.places()); diff != "" {
		t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
	}
}

// TestSharingExistingCopies checks that x-jaco-shared leaves each replica on its copy, and that the
// steps in the documentation bring the replicas together on the first replica's copy.
func TestSharingExistingCopies(t *testing.T) {
	m := newSim(t, "n1", "n2")
	scale := func(replicas int, shared bool, want ...string) {
		t.Helper()
		m.accept("shop", svc("db", "v1", replicas, volume("data")))
		m.options("shop", desired.Volume{Name: "data", Shared: shared})
		m.settled(t)
		if diff := cmp.Diff(want, m.places()); diff != "" {
			t.Fatalf("%d replicas (-want +got), reason %q:\n%s", replicas, m.reasonOf("shop/db"), diff)
		}
	}
	scale(2, false, "shop/db.1@n1", "shop/db.2@n2")
	scale(2, true, "shop/db.1@n1", "shop/db.2@n2")
	scale(1, true, "shop/db.1@n1")
	m.giveUp("n2", "jaco_shop_data")
	scale(2, true, "shop/db.1@n1", "shop/db.2@n1")
}

// TestVolumeThatTheNextSpecDrops checks that a copy is in use while a replica that mounts it runs,
// even if the compose file no longer declares it.
func TestVolumeThatTheNextSpecDrops(t *testing.T) {
	m := database(t, 1)
	m.accept("shop", svc("db", "v2", 1))
	d := newPass(m.input()).volumes.copyOn("jaco_shop_data", m.get(t, "shop", "db", 1).Node)
	if d == nil || !d.used {
		t.Errorf("the copies are %+v, want them to be in use", d)
	}
}

// TestUpgradeWithoutVolumeRecords starts from a state of release 0.1, in which only the replicas show where the data
// is.
func TestUpgradeWithoutVolumeRecords(t *testing.T) {
	for _, state := range []cluster.NodeState{cluster.NodeReady, cluster.NodeDown} {
		m := database(t, 3)
		places := m.perNode("")
		created := len(m.created)
		clear(m.volumes.records)
		clear(m.volumes.inventoried)
		m.node("n2", state)
		m.settled(t)
		if len(m.created) != created {
			t.Errorf("with n2 %s, the upgrade has created replicas:\n%s", state, tail(m.log.String()))
		}
		m.node("n2", cluster.NodeReady)
		m.settled(t)
		if got := m.perNode(""); got != places || len(m.volumes.records) != 3 {
			t.Errorf("with n2 %s, db runs on %s, and has %d volumes", state, got, len(m.volumes.records))
		}
	}
}
