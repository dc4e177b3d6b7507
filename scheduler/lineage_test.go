package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const shopData = "jaco_shop_data"

// TestReportNeverSupersedesLiveCopy has a node that never had the data report a newer generation of it.
func TestReportNeverSupersedesLiveCopy(t *testing.T) {
	for name, node := range map[string]string{"without x-jaco-node": "", "with x-jaco-node": "n1"} {
		t.Run(name, func(t *testing.T) {
			m, d := newDataSim(t, "n1", "n2", "n3")
			deploy := func(version string) {
				m.accept("shop", svc("db", version, 1, volume("data")))
				m.options("shop", desired.Volume{Name: "data", Node: node})
				if err := m.settleData(d); err != nil {
					t.Fatal(err)
				}
			}
			deploy("v1")
			m.found("n3", shopData, "db", 1)
			v := m.record("n3", shopData)
			v.Deployment, v.Name, v.Begun, v.Generation, v.Origin, v.UsedAt = "shop", "data", true, 99, cluster.OriginFound, m.now.Add(time.Hour)
			deploy("v2")
			delete(m.view.Deployments, "shop")
			m.settled(t)
			deploy("v3")
			if got := m.record("n1", shopData).State; got != cluster.VolumeHeld || strings.Join(m.places(), " ") != "shop/db.1@n1" {
				t.Errorf("the copy on n1 is %s, and the service runs as %v", got, m.places())
			}
		})
	}
}

// startFailover loses the database's node and plans until a replacement is waiting for its restore.
func startFailover(t *testing.T) (m *sim, lost string, replacement *cluster.Volume) {
	m, lost = newLossSim(t)
	m.lose(lost, 2*time.Minute)
	for range 5 {
		m.plan()
	}
	for _, v := range m.volumes.records {
		if v.State == cluster.VolumePlanned {
			replacement = v
		}
	}
	if v := m.record(lost, shopData); replacement == nil || v.State != cluster.VolumeHeld || !v.FailingOver() {
		t.Fatalf("before the restore has succeeded the lost copy is %+v, and its replacement %+v", v, replacement)
	}
	return m, lost, replacement
}

func TestFailoverIsCancelled(t *testing.T) {
	for name, change := range map[string]func(m *sim, lost string){
		"the node returns":    func(m *sim, lost string) { m.node(lost, cluster.NodeReady) },
		"the line is removed": func(m *sim, _ string) { m.volumeOf().Failover = nil },
	} {
		t.Run(name, func(t *testing.T) {
			m, lost, replacement := startFailover(t)
			branch := m.record(lost, shopData).Branch
			change(m, lost)
			m.plan()
			for _, r := range m.replicas {
				if r.Node == replacement.Node && !r.Stop {
					t.Errorf("the replica on %s may still start", r.Node)
				}
			}
			m.node(lost, cluster.NodeReady)
			m.silences = nil
			m.settled(t)
			v, abandoned := m.record(lost, shopData), m.record(replacement.Node, shopData)
			if strings.Join(m.places(), " ") != "shop/db.1@"+lost || !v.Binds() || v.Branch != branch || abandoned.State != cluster.VolumeCopying {
				t.Errorf("the service runs as %v on %+v; the replacement is %+v", m.places(), v, abandoned)
			}
		})
	}
}

// TestFailoverIgnoresFoundCopy has another node report a volume of that name during a failover.
func TestFailoverIgnoresFoundCopy(t *testing.T) {
	m, lost, replacement := startFailover(t)
	third := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(n string) bool { return n == lost || n == replacement.Node })[0]
	m.found(third, shopData, "db", 1)
	v := m.record(third, shopData)
	v.Begun, v.Generation, v.Origin = true, 99, cluster.OriginFound
	m.settle(100)
	if got := strings.Join(m.places(), " "); got != "shop/db.1@"+replacement.Node || m.record(lost, shopData).State != cluster.VolumeSuperseded {
		t.Errorf("the service runs as %q, want it on %s", got, replacement.Node)
	}
}

// TestReturnAfterFailoverProtectsBothCopies returns to the lost node's copy and then asks for a move
// onto the copy that the failover created.
func TestReturnAfterFailoverProtectsBothCopies(t *testing.T) {
	m, lost, replacement := startFailover(t)
	m.settle(100)
	m.node(lost, cluster.NodeReady)
	m.options("shop", desired.Volume{Name: "data", Home: lost})
	m.settled(t)
	m.options("shop", desired.Volume{Name: "data", Node: replacement.Node})
	m.settle(20)
	if v := m.record(replacement.Node, shopData); v.State != cluster.VolumeSuperseded || !strings.Contains(m.reasonOf("shop/db"), "may hold writes that exist nowhere else") {
		t.Fatalf("the copy is %s: %s", v.State, m.reasonOf("shop/db"))
	}
	m.giveUp(replacement.Node, shopData)
	m.settle(20)
	if v := m.record(replacement.Node, shopData); !v.Follows() {
		t.Errorf("after it was given up the copy is %s: %s", v.State, m.reasonOf("shop/db"))
	}
}

// TestFailoverNeedsBackupOfLiveCopy has only a backup of the copy that was live before a switch.
func TestFailoverNeedsBackupOfLiveCopy(t *testing.T) {
	m, lost := newLossSim(t)
	m.backups[0].Entries = []cluster.BackupEntry{{At: m.backups[0].Saved, Branch: m.record(lost, shopData).Branch + 1}}
	m.lose(lost, 2*time.Minute)
	m.settle(20)
	if got := m.reasonOf("shop/db"); !strings.Contains(got, "there is no good backup") {
		t.Errorf("got %q", got)
	}
}
