package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

const shopData = "jaco_shop_data"

// TestReportNeverSupersedesLiveCopy makes a node that never had the data report a newer generation
// of it.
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
			v.Deployment, v.Name, v.HasData, v.Generation, v.Origin, v.UsedAt = "shop", "data", true, 99, cluster.OriginFound, m.now.Add(time.Hour)
			deploy("v2")
			delete(m.view.Deployments, "shop")
			m.settled(t)
			deploy("v3")
			if got := m.record("n1", shopData).State; got != cluster.VolumePresent || strings.Join(m.places(), " ") != "shop/db.1@n1" {
				t.Errorf("the copy on n1 is %s, with replicas at %v", got, m.places())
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
	if v := m.record(lost, shopData); replacement == nil || v.State != cluster.VolumePresent || !v.FailingOver() {
		t.Fatalf("before the restore has succeeded the lost copy is %+v, and its replacement %+v", v, replacement)
	}
	return m, lost, replacement
}

func TestFailoverIsCancelled(t *testing.T) {
	for name, change := range map[string]func(m *sim, lost string){
		"the node returns":           func(m *sim, lost string) { m.node(lost, cluster.NodeReady) },
		"x-jaco-failover is removed": func(m *sim, _ string) { m.volumeOf().Failover = nil },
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
			if strings.Join(m.places(), " ") != "shop/db.1@"+lost || !v.PinsService() || v.Branch != branch || abandoned.State != cluster.VolumeCopying {
				t.Errorf("replicas at %v use %+v; the replacement is %+v", m.places(), v, abandoned)
			}
		})
	}
}

// TestFailoverIgnoresFoundCopy makes another node report a volume of the same name during a
// failover.
func TestFailoverIgnoresFoundCopy(t *testing.T) {
	m, lost, replacement := startFailover(t)
	third := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(n string) bool { return n == lost || n == replacement.Node })[0]
	m.found(third, shopData, "db", 1)
	v := m.record(third, shopData)
	v.HasData, v.Generation, v.Origin = true, 99, cluster.OriginFound
	m.settle(100)
	if got := strings.Join(m.places(), " "); got != "shop/db.1@"+replacement.Node || m.record(lost, shopData).State != cluster.VolumeSuperseded {
		t.Errorf("replicas at %q, want them on %s", got, replacement.Node)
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
	if v := m.record(replacement.Node, shopData); !v.IsFollowing() {
		t.Errorf("after it was given up the copy is %s: %s", v.State, m.reasonOf("shop/db"))
	}
}

// TestFailoverNeedsBackupOfLiveCopy loses a node when the only backup is of the copy that was live
// before a switch.
func TestFailoverNeedsBackupOfLiveCopy(t *testing.T) {
	m, lost := newLossSim(t)
	m.backups[0].Entries = []cluster.BackupEntry{{At: m.backups[0].Saved, Branch: m.record(lost, shopData).Branch + 1}}
	m.lose(lost, 2*time.Minute)
	m.settle(20)
	if got := m.reasonOf("shop/db"); !strings.Contains(got, "has no usable backup") {
		t.Errorf("got %q", got)
	}
}

func TestLiveCopyAfterScaleDown(t *testing.T) {
	m, _ := newDataSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 2, volume("data")))
	m.settled(t)
	m.now = m.now.Add(time.Hour)
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settled(t)
	if live, db := cluster.LiveCopy(m.input().Volumes, shopData), m.get(t, "shop", "db", 1); live.Node != db.Node {
		t.Errorf("db runs on %s, but the live copy is on %s", db.Node, live.Node)
	}
}

// TestFailoverIsNotSplit brings the lost node back after one of two volumes has been restored.
func TestFailoverIsNotSplit(t *testing.T) {
	m, _ := newDataSim(t, "n1", "n2", "n3")
	m.view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/backups"}}}
	m.accept("shop", svc("app", "v1", 1, volume("data"), volume("uploads")), svc("nginx", "v1", 1, readOnly("uploads")))
	declare := func(name string) desired.Volume {
		return desired.Volume{Name: name, Backup: &desired.VolumeBackup{}, Failover: &desired.VolumeFailover{MaxAge: time.Hour}}
	}
	m.options("shop", declare("data"), declare("uploads"))
	m.settled(t)
	m.reportFencing()
	m.now = m.now.Add(time.Minute)
	for _, name := range []string{"data", "uploads"} {
		m.backups = append(m.backups, cluster.Backup{Deployment: "shop", Volume: name, Target: "main", Saved: m.now})
	}
	lost := m.get(t, "shop", "app", 1).Node
	m.lose(lost, 2*time.Minute)
	for range 8 { // nginx restores uploads and starts, while app is still restoring data
		m.plan()
		for _, r := range byValue(m.replicas) {
			if r.Service == "nginx" {
				m.advance(r)
			}
		}
	}
	m.node(lost, cluster.NodeReady)
	m.silences = nil
	m.settle(200)
	if !strings.Contains(m.runs(), "v1-app") {
		t.Errorf("only %q runs; app: %s", m.runs(), m.reasonOf("shop/app"))
	}
}

// TestInterruptedFailoverIsDiscarded loses the node that is restoring, too.
func TestInterruptedFailoverIsDiscarded(t *testing.T) {
	m, _, replacement := startFailover(t)
	m.node(replacement.Node, cluster.NodeDown)
	m.settle(100)
	if v := m.record(replacement.Node, shopData); len(m.places()) != 1 || v.State != cluster.VolumeCopying {
		t.Errorf("replicas at %v, and the unfinished restore is %s", m.places(), v.State)
	}
}

// TestRestoredVolumeOutlivesRemoval removes a restored deployment and adds it again without the
// restore line. It must not start on the volume from before the restore, nor recommend that one.
func TestRestoredVolumeOutlivesRemoval(t *testing.T) {
	const restored = "data.20261219T0315"
	for _, name := range []string{"data", "renamed"} {
		m := newRollbackSim(t, "n1")
		for _, engine := range []string{"", "jaco_shop_" + restored} {
			m.commit(engine, dbService("v1"))
			m.run()
			m.now = m.now.Add(time.Hour)
		}
		delete(m.view.Deployments, "shop")
		m.accept("blog", svc("blog", "v1", 1))
		m.settled(t)
		m.now = m.now.Add(time.Hour)
		m.accept("shop", svc("db", "v1", 1, volume(name)))
		m.options("shop", desired.Volume{Name: name})
		m.view.Deployments["shop"].ClaimIndex = m.index + 1
		m.settle(100)
		if why := m.reasonOf("shop/db"); strings.Contains(m.runs(), "v1-db") || !strings.Contains(why, "`x-jaco-from: shop/"+restored) {
			t.Errorf("as %s: %q runs: %s", name, m.runs(), why)
		}
	}
}

// TestBadRestoreRollsBack makes the database fail on the restored data.
func TestBadRestoreRollsBack(t *testing.T) {
	for name, f := range map[string]fate{"unhealthy": turnsUnhealthy, "exits": exitsAfterStart} {
		m := newRollbackSim(t, "n1", "n2")
		for _, web := range []string{"v1", "v2"} {
			m.commit("", dbService("v1"), frontend(web))
			m.run()
		}
		m.now = m.now.Add(time.Hour)
		restored := shopData + ".20261219T0315"
		m.fate["v1-db@"+restored] = f
		m.commit(restored, dbService("v1"), frontend("v2"))
		m.run()
		if !strings.Contains(m.runs(), "v1-db:1") {
			t.Errorf("%s: only %q runs; db: %s", name, m.runs(), m.reasonOf("shop/db"))
		}
	}
}

// TestRenameNamesDataInUse renames a deployment whose newest revision declares a volume that was
// never filled, or is stale. The service must wait, and the advice must name the volume that was
// used last.
func TestRenameNamesDataInUse(t *testing.T) {
	for _, declared := range []string{"jaco_shop_data", "jaco_shop_data.20261220T1200"} {
		m, _ := newLossSim(t)
		m.accept("shop", svc("db", "v2", 1, volume("data")))
		m.options("shop", restoredData())
		m.settled(t)

		delete(m.view.Deployments, "shop")
		m.accept("store", svc("db", "v2", 1, volume("data")))
		m.options("store", desired.Volume{Name: "data", Engine: "jaco_store_data.latest", Restore: &desired.VolumeRestore{}})
		m.view.LeftVolumes = []verified.LeftVolume{{Deployment: "store", Volume: "data", From: "shop", DockerName: declared}}
		m.settle(100)
		if reason := m.reasonOf("store/db"); len(m.places()) > 0 || !strings.Contains(reason, "`x-jaco-from: shop/data.latest`") {
			t.Errorf("after %s: replicas at %v, reason %q", declared, m.places(), reason)
		}
	}
}

// TestRevertedRenameDoesNotWait checks that no advice names the volume itself in x-jaco-from.
func TestRevertedRenameDoesNotWait(t *testing.T) {
	m, _ := newLossSim(t)
	m.accept("shop", svc("db", "v2", 1, volume("data")))
	m.options("shop", restoredData())
	m.view.LeftVolumes = []verified.LeftVolume{{Deployment: "shop", Volume: "data", From: "store", DockerName: "jaco_shop_data.latest"}}
	m.settle(100)
	if reason := m.reasonOf("shop/db"); strings.Contains(reason, "x-jaco-from") || m.volumes.records[cluster.VolumeKey(m.get(t, "shop", "db", 1).Node, "jaco_shop_data.latest")] == nil {
		t.Errorf("the restore has not started: %q", reason)
	}
}

// TestLostReplicaUsedItsVolumeUntilTheEnd restores a database whose node has died. The old copy must not look as if
// it had been unused since the database started, because it has the writes that the backup lacks.
func TestLostReplicaUsedItsVolumeUntilTheEnd(t *testing.T) {
	m, holder := newLossSim(t, func(v *desired.Volume) { v.Failover = nil })
	m.lose(holder, 2*time.Minute)
	down := m.now
	m.settled(t)
	m.now = m.now.Add(time.Hour)
	m.accept("shop", svc("db", "v2", 1, volume("data")))
	m.options("shop", restoredData())
	m.settled(t)
	if places := m.places(); len(places) != 1 || strings.HasSuffix(places[0], holder) {
		t.Fatalf("the database runs as %v, want it on another node than %s", places, holder)
	}
	if used := m.record(holder, shopData).UsedAt; !used.Equal(down) {
		t.Errorf("the old copy was last used at %s, want %s, when its node went down", used, down)
	}
}
