package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestGivenUpCopyStillExists gives up a copy that still exists. No replica may start on that node
// until the copy has been removed.
func TestGivenUpCopyStillExists(t *testing.T) {
	for name, target := range map[string]string{"named": "", "unnamed": "/data"} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1")
			m.input() // makes the node report its volumes
			m.found("n1", "jaco_shop_data", "db", 1)
			v := m.volumes.records["n1/jaco_shop_data"]
			v.Deployment, v.Target = "shop", target
			m.giveUp("n1", "jaco_shop_data")
			m.accept("shop", svc("db", "v1", 1, func(s *desired.Service) {
				if target == "" {
					volume("data")(s)
				}
			}))
			m.settled(t)
			if got := m.reasonOf("shop/db"); len(m.places()) > 0 || !strings.HasPrefix(got, "cannot place a replica: 1 node has a copy that was given up but not removed") {
				t.Errorf("replicas at %v, reason %q", m.places(), got)
			}
			m.index++
			delete(m.volumes.records, "n1/jaco_shop_data")
			m.settled(t)
			if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
				t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
			}
		})
	}
}

// TestStartEmptyAfterGiveUp gives up a copy that is missing from the service's only eligible node.
// The service must start there with an empty volume.
func TestStartEmptyAfterGiveUp(t *testing.T) {
	const engine = "jaco_shop_data"
	lose := func(m *sim) {
		m.volumes.wipe("n1")
		m.volumes.reportAll(m, "n1")
	}
	fail := func(m *sim) {
		for _, r := range m.replicas {
			if !r.Phase.Final() {
				m.report(r, cluster.Failed, "no such file", 1)
			}
		}
	}
	tests := map[string]struct {
		mode func(*desired.Service)
		lose func(m *sim)
	}{
		"the replica had failed": {volume("data"), func(m *sim) { fail(m); lose(m) }},
		"the replacement is waiting": {volume("data"), func(m *sim) {
			fail(m)
			m.plan()
			lose(m)
		}},
		"global service": {func(s *desired.Service) {
			volume("data")(s)
			s.Mode = desired.Global
		}, func(m *sim) { fail(m); lose(m) }},
		"the volume was removed manually, and no replica record is left": {volume("data"), func(m *sim) {
			fail(m)
			lose(m)
			m.index++
			delete(m.volumes.records, "n1/"+engine)
		}},
		"unnamed volume": {func(*desired.Service) {}, func(m *sim) { fail(m); lose(m) }},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1")
			m.accept("shop", svc("db", "v1", 1, tt.mode))
			m.settled(t)
			if m.volumes.records["n1/"+engine] == nil {
				m.found("n1", engine, "db", 1)
				v := m.volumes.records["n1/"+engine]
				v.Deployment, v.Target = "shop", "/data"
			}
			tt.lose(m)
			m.settled(t)
			if got := m.reasonOf("shop/db"); !strings.Contains(got, engine+" is missing from node n1") {
				t.Errorf("before the give-up: reason %q", got)
			}
			m.giveUp("n1", engine)
			m.settled(t)
			if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
				t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
			}
			if got := Health(m.input())[0]; got.State != status.HealthHealthy {
				t.Errorf("the deployment is %s: %s", got.State, got.Reason)
			}
		})
	}
}

// TestOldGiveUpInNewCluster makes nodes report their volumes after the commits that gave some of
// them up have been read, as happens in a re-created cluster.
func TestOldGiveUpInNewCluster(t *testing.T) {
	tests := map[string]struct {
		on   []string // the nodes that have data
		want string
	}{
		"the only copy":       {[]string{"n2"}, "shop/db.1@n2"},
		"another copy exists": {[]string{"n2", "n3"}, "shop/db.1@n3"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			m.input() // makes all nodes report their volumes
			m.giveUp("n2", "jaco_shop_data")
			for _, node := range tt.on {
				m.found(node, "jaco_shop_data", "db", 1)
				v := m.volumes.records[cluster.VolumeKey(node, "jaco_shop_data")]
				v.UsedAt, v.CreateIndex = time.Time{}, m.index
			}
			m.accept("shop", svc("db", "v1", 1, volume("data")))
			m.settled(t)
			if diff := cmp.Diff([]string{tt.want}, m.places()); diff != "" {
				t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
			}
		})
	}
}

// TestGiveUpBeforeNodeWentDown checks that a give-up that was ignored because the copy was in use
// stays ignored after its node goes down.
func TestGiveUpBeforeNodeWentDown(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settled(t)
	m.giveUp("n1", "jaco_shop_data")
	m.settled(t)
	m.node("n1", cluster.NodeDown)
	m.settled(t)
	if got := m.reasonOf("shop/db"); !strings.HasPrefix(got, "volume jaco_shop_data is on node n1, which is down") {
		t.Errorf("replicas at %v, reason %q", m.places(), got)
	}
	m.giveUp("n1", "jaco_shop_data")
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/db.1@n2"}, m.places()); diff != "" {
		t.Errorf("after the give-up (-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
	}
}

// TestTwoFoundForOneSlot checks that the user must choose if a re-created cluster finds two copies
// for one slot.
func TestTwoFoundForOneSlot(t *testing.T) {
	for _, word := range []string{"x-jaco-home", "Give-Up"} {
		t.Run(word, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.input() // makes both nodes report their volumes
			for _, node := range []string{"n1", "n2"} {
				m.found(node, "jaco_shop_data", "db", 1)
				v := m.volumes.records[cluster.VolumeKey(node, "jaco_shop_data")]
				v.UsedAt, v.HasData = time.Time{}, true
			}
			m.accept("shop", svc("db", "v1", 1, volume("data")))
			m.settled(t)
			want := `with x-jaco-home, or discard a copy with a commit by a root signer that has the trailer "Give-Up: n1/jaco_shop_data" or "Give-Up: n2/jaco_shop_data"`
			if got := m.reasonOf("shop/db"); len(m.places()) > 0 || !strings.Contains(got, want) {
				t.Errorf("replicas at %v, reason %q", m.places(), got)
			}
			if word == "Give-Up" {
				m.giveUp("n1", "jaco_shop_data")
			} else {
				m.options("shop", desired.Volume{Name: "data", Home: "n2"})
			}
			m.settled(t)
			if diff := cmp.Diff([]string{"shop/db.1@n2"}, m.places()); diff != "" {
				t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
			}
		})
	}
}

// TestSameDataEverywhere checks that the user need not choose between copies that were created
// manually on every node.
func TestSameDataEverywhere(t *testing.T) {
	for mode, want := range map[desired.Mode]int{desired.Replicated: 1, desired.Global: 2} {
		m := newSim(t, "n1", "n2")
		m.input() // makes both nodes report their volumes
		for _, node := range []string{"n1", "n2"} {
			m.found(node, "pages", "", 0)
			v := m.volumes.records[cluster.VolumeKey(node, "pages")]
			v.UsedAt, v.HasData = time.Time{}, true
		}
		m.accept("shop", svc("web", "v1", 1, volume("pages"), func(s *desired.Service) { s.Mode = mode }))
		m.options("shop", desired.Volume{Name: "pages", Engine: "pages", External: true})
		m.settled(t)
		if got := m.places(); len(got) != want {
			t.Errorf("%v: replicas at %v, reason %q", mode, got, m.reasonOf("shop/web"))
		}
	}
}

// TestUseOverridesOldGiveUp checks that a give-up that predates the cluster does not apply to a
// copy that has been used since, even once its node is down and other copies exist.
func TestUseOverridesOldGiveUp(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.input() // makes both nodes report their volumes
	m.giveUp("n2", "jaco_shop_data")
	m.found("n2", "jaco_shop_data", "db", 1)
	m.volumes.records["n2/jaco_shop_data"].CreateIndex = m.index
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settled(t)
	m.node("n2", cluster.NodeDown)
	m.accept("shop", svc("db", "v1", 2, volume("data")))
	m.settled(t)
	if v := m.volumes.records["n2/jaco_shop_data"]; !v.GivenUp.IsZero() {
		t.Errorf("given up by %s, with replicas at %v", v.GivenUp.Short(), m.places())
	}
}
