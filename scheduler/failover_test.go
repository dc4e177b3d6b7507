package scheduler

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// newLossSim returns a sim of a database with failover enabled and a backup that is a minute old,
// and the node that holds its data.
func newLossSim(t *testing.T, options ...func(*desired.Volume)) (m *sim, holder string) {
	m = newSim(t, "n1", "n2", "n3")
	m.view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/backups"}}}
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{}, Failover: &desired.VolumeFailover{MaxAge: time.Hour}}
	for _, change := range options {
		change(&v)
	}
	m.options("shop", v)
	m.settled(t)
	m.reportFencing()
	m.now = m.now.Add(time.Minute)
	m.backups = []cluster.Backup{{Deployment: "shop", Volume: "data", Target: "main", Saved: m.now}}
	m.now = m.now.Add(time.Minute)
	return m, strings.TrimPrefix(m.places()[0], "shop/db.1@")
}

// reportFencing makes every node report that it fences its volumes.
func (m *sim) reportFencing() {
	for _, node := range slices.Sorted(maps.Keys(m.nodes)) {
		report := &cluster.ReportFencing{Node: node}
		for _, v := range copyRecords(m.volumes.records) {
			report.Volumes = append(report.Volumes, v.DockerName)
		}
		m.must(report)
	}
}

// lose simulates a node that has been unreachable for d.
func (m *sim) lose(node string, d time.Duration) {
	m.node(node, cluster.NodeDown)
	m.silences = map[string]liveness.Silence{node: {Since: m.now, For: d}}
}

func (m *sim) record(node, engine string) *cluster.Volume {
	return m.volumes.records[cluster.VolumeKey(node, engine)]
}

// TestFailover checks that a volume is restored once on another node from its recorded backup, and
// that the lost node keeps its copy.
func TestFailover(t *testing.T) {
	m, lost := newLossSim(t)
	saved := m.backups[0].Saved
	m.lose(lost, 2*time.Minute)
	var events []string
	for range 20 {
		r, _ := m.round()
		for _, e := range r.Events {
			if e.Type == cluster.EventFailedOver {
				events = append(events, e.Message)
			}
		}
		for _, v := range m.volumes.records {
			if v.State == cluster.VolumePlanned && !v.Restored.Equal(saved) {
				t.Errorf("%s is planned on %s from the wrong backup, of %s", v.DockerName, v.Node, v.Restored)
			}
		}
	}
	holder := strings.TrimPrefix(m.places()[0], "shop/db.1@")
	old, now := m.record(lost, "jaco_shop_data"), m.record(holder, "jaco_shop_data")
	if len(m.places()) != 1 || holder == lost || len(events) != 1 || !strings.Contains(events[0], saved.Format(time.DateTime)) {
		t.Fatalf("replicas at %v, events %q, reason %s", m.places(), events, m.reasonOf("shop/db"))
	}
	if old.State != cluster.VolumeSuperseded || old.Step != cluster.CopyRuns || now.State != cluster.VolumePresent || now.Generation <= old.Generation {
		t.Errorf("the old copy is %+v, and the new copy is %+v", old, now)
	}

	// The data does not move back when the lost node returns.
	m.node(lost, cluster.NodeReady)
	m.silences = nil
	m.settled(t)
	if got := strings.TrimPrefix(m.places()[0], "shop/db.1@"); got != holder {
		t.Errorf("the service moved to %s", got)
	}

	// A volume that was given up starts empty, not from that backup again.
	m.giveUp(holder, "jaco_shop_data")
	m.node(holder, cluster.NodeDown)
	m.giveUp(holder, "jaco_shop_data")
	m.settle(100)
	for _, v := range m.volumes.records {
		if v.Node != holder && v.Node != lost && !v.Restored.IsZero() {
			t.Errorf("%s is restored from a backup again: %+v", v.DockerName, v)
		}
	}
}

// TestFailoverBack checks that naming the lost node in the compose file returns the service to that
// node's copy.
func TestFailoverBack(t *testing.T) {
	m, lost := newLossSim(t)
	m.lose(lost, 2*time.Minute)
	m.settle(100)
	left := strings.TrimPrefix(m.places()[0], "shop/db.1@")
	m.node(lost, cluster.NodeReady)
	m.options("shop", desired.Volume{Name: "data", Home: lost})
	m.settled(t)
	if got := m.places(); len(got) != 1 || got[0] != "shop/db.1@"+lost {
		t.Errorf("got %v: %s", got, m.reasonOf("shop/db"))
	}
	if v := m.record(lost, "jaco_shop_data"); v.State != cluster.VolumePresent || !v.Restored.IsZero() {
		t.Errorf("the original copy: %+v", v)
	}
	if v := m.record(left, "jaco_shop_data"); v.State != cluster.VolumeSuperseded || !v.Restored.IsZero() {
		t.Errorf("the replacement copy: %+v", v)
	}
}

// TestFailoverOfNamedNode checks that a failover ignores x-jaco-node while that node is down. The
// volume moves back once the node has returned and the user has dealt with the old copy there.
func TestFailoverOfNamedNode(t *testing.T) {
	m, lost := newLossSim(t, func(v *desired.Volume) { v.Node = "n2" })
	if lost != "n2" {
		t.Fatalf("the service started on %s", lost)
	}
	m.lose(lost, 2*time.Minute)
	m.settle(100)
	if got := m.places(); len(got) != 1 || got[0] == "shop/db.1@n2" {
		t.Fatalf("got %v: %s", got, m.reasonOf("shop/db"))
	}
	m.node(lost, cluster.NodeReady)
	m.settle(20)
	if v := m.record(lost, "jaco_shop_data"); v.State != cluster.VolumeSuperseded || !strings.Contains(m.reasonOf("shop/db"), "may hold writes that exist nowhere else") {
		t.Errorf("the copy with unique writes is %s: %s", v.State, m.reasonOf("shop/db"))
	}
	delete(m.volumes.records, cluster.VolumeKey(lost, "jaco_shop_data"))
	delete(m.volumes.disks, cluster.VolumeKey(lost, "jaco_shop_data"))
	m.settle(20)
	if v := m.record(lost, "jaco_shop_data"); v == nil || !v.IsFollowing() {
		t.Errorf("the volume was not copied back: %+v", v)
	}
}

// TestStayAfterFailoverOfNamedNode follows the first advice for a named node that returns with its old copy.
func TestStayAfterFailoverOfNamedNode(t *testing.T) {
	m, lost := newLossSim(t, func(v *desired.Volume) { v.Node = "n2" })
	m.lose(lost, 2*time.Minute)
	m.settle(100)
	m.node(lost, cluster.NodeReady)
	m.settle(20)
	if why := m.reasonOf("shop/db"); !strings.Contains(why, "to stay on the current data, remove x-jaco-node") {
		t.Fatalf("the reason is %q", why)
	}
	before, volume := m.places(), m.view.Deployments["shop"].Desired.Volumes[0]
	volume.Node = ""
	m.options("shop", volume)
	m.settle(20)
	if why := m.reasonOf("shop/db"); why != "" || !slices.Equal(m.places(), before) {
		t.Errorf("the replicas are %v with the reason %q, want %v without a reason", m.places(), why, before)
	}
	if v := m.record(lost, "jaco_shop_data"); v.State != cluster.VolumeSuperseded {
		t.Errorf("the old copy is %s, want it to be kept", v.State)
	}
}

// TestFailoverOfReplacedNamedNode has the named node return with an empty disk, before the restore has started.
func TestFailoverOfReplacedNamedNode(t *testing.T) {
	m, lost := newLossSim(t, func(v *desired.Volume) { v.Node = "n2" })
	m.report(m.get(t, "shop", "db", 1), cluster.Failed, "the container is gone", 1)
	m.lose(lost, time.Second)
	m.settle(100)
	delete(m.volumes.disks, cluster.VolumeKey(lost, "jaco_shop_data"))
	v := m.record(lost, "jaco_shop_data")
	v.State, v.Step, v.Restored = cluster.VolumeMissing, cluster.CopyLost, m.backups[0].Saved
	m.node(lost, cluster.NodeReady)
	m.settle(100)
	if got := m.places(); len(got) != 1 || m.record(lost, "jaco_shop_data").FailingOver() {
		t.Errorf("got %v: %s", got, m.reasonOf("shop/db"))
	}
}

// TestNoFailover checks the reason and advice in each case in which no failover starts.
func TestNoFailover(t *testing.T) {
	tests := map[string]struct {
		change func(m *sim, lost string)
		want   string
	}{
		"too early":                          {func(m *sim, lost string) { m.lose(lost, 89*time.Second) }, "failover restores the newest backup on another node at about "},
		"longer delay in the compose file":   {func(m *sim, _ string) { m.volumeOf().Failover.After = time.Hour }, "at about "},
		"the node has not been probed":       {func(m *sim, lost string) { m.lose(lost, 0) }, "once this node has been unreachable for 1m30s"},
		"the machine responds":               {func(m *sim, lost string) { m.silences[lost] = liveness.Silence{Answers: true} }, "the machine responds but its jacod does not"},
		"the backup is too old":              {func(m *sim, _ string) { m.volumeOf().Failover.MaxAge = 59 * time.Second }, "is older than its max_age of 59s"},
		"no backup":                          {func(m *sim, _ string) { m.backups = nil }, "volume jaco_shop_data has no usable backup at target main"},
		"backup of an older volume":          {func(m *sim, lost string) { m.record(lost, "jaco_shop_data").CreatedAt = m.now }, "has no usable backup"},
		"backup at another target":           {func(m *sim, _ string) { m.backups[0].Target = "nas" }, "has no usable backup"},
		"the backup failed verification":     {func(m *sim, _ string) { m.backups[0].Unproved = "its check failed" }, "has no usable backup"},
		"the node has not confirmed fencing": {func(m *sim, lost string) { m.record(lost, "jaco_shop_data").Fenced = false }, "went down before it confirmed x-jaco-failover"},
		"the node is drained":                {func(m *sim, lost string) { m.setAvailability(lost, desired.NodeDrain) }, "failover is suspended while node"},
		"mass-loss pause":                    {func(m *sim, _ string) { m.pause = m.now.Add(time.Hour) }, "before moving replicas"},
		"no node fits": {func(m *sim, _ string) {
			m.node("n1", cluster.NodeDown)
			m.node("n2", cluster.NodeDown)
			m.node("n3", cluster.NodeDown)
		}, "no other node can run service db"},
		"an unnamed volume would be left behind": {func(m *sim, lost string) { m.unnamedOn(lost) }, "the unnamed volume at /cache would be left behind"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m, lost := newLossSim(t)
			m.lose(lost, 91*time.Second)
			tt.change(m, lost)
			for range 3 {
				m.plan()
			}
			if got := m.reasonOf("shop/db"); !strings.Contains(got, tt.want) || m.services["shop/db"].Code() != cluster.ServiceVolumeUnavailable {
				t.Errorf("got %q", got)
			}
			if v := m.record(lost, "jaco_shop_data"); v.State != cluster.VolumePresent {
				t.Errorf("the copy is %s", v.State)
			}
		})
	}
}

// TestFailoverAfterRestoreOfAnOldBackup loses a copy that has no backup of its own yet.
func TestFailoverAfterRestoreOfAnOldBackup(t *testing.T) {
	for sinceRestore, wantsFailover := range map[time.Duration]bool{time.Minute: true, 2 * time.Hour: false} {
		m, lost := newLossSim(t)
		m.volumeOf().Failover.MaxAge = time.Hour
		old := m.now.Add(-48 * time.Hour)
		m.backups[0].Saved = old
		m.backups[0].Entries = []cluster.BackupEntry{{At: old, Branch: 1000}}
		v := m.record(lost, "jaco_shop_data")
		v.Lineage = cluster.Lineage{Origin: cluster.OriginBackup, AsOf: old, Branch: 1001}
		v.CreatedAt = m.now.Add(-sinceRestore)
		m.lose(lost, 91*time.Second)
		m.plan()
		why := m.reasonOf("shop/db")
		isTooOld := strings.Contains(why, "is older than its max_age")
		if m.record(lost, "jaco_shop_data").FailingOver() != wantsFailover || isTooOld == wantsFailover {
			t.Errorf("%s after the restore, want a failover: %t; the reason is %q", sinceRestore, wantsFailover, why)
		}
	}
}

func (m *sim) volumeOf() *desired.Volume { return &m.view.Deployments["shop"].Desired.Volumes[0] }

// unnamedOn gives the database an unnamed volume on a node.
func (m *sim) unnamedOn(node string) {
	m.index++
	m.volumes.records[cluster.VolumeKey(node, "jaco_shop_db.1_cache")] = &cluster.Volume{
		Node: node, DockerName: "jaco_shop_db.1_cache", Deployment: "shop", Service: "db", Slot: 1, Target: "/cache", State: cluster.VolumePresent, HasData: true,
		GivenUp: signing.Hash{}, UsedAt: m.now, ModifyIndex: m.index,
	}
}
