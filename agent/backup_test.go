package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// backedUp returns a view of shop with an hourly backup of its volume.
func backedUp(change func(*desired.VolumeBackup)) *verified.View {
	d := shop("1", 1)
	d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	plan := &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "0 * * * *", Timezone: "UTC"}, Keep: desired.BackupKeep{Last: 3}, Every: 1}
	if change != nil {
		change(plan)
	}
	d.Volumes[0].Backup = plan
	v := accepted(rev1, d, nil)
	v.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/backups"}}}
	return v
}

// withBackups runs a scenario in which shop is running and its volume contains data.
func withBackups(t *testing.T, view *verified.View, scenario func(*world)) {
	t.Helper()
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive = newFakeArchive()
		w.state.accept(view)
		w.start()
		w.state.assign(assigned("a")...)
		w.advance(3 * time.Second) // the node lists the target before it creates each volume
		w.expect("a=Running")
		w.archive.write("jaco_shop_data", "3 orders")
		scenario(w)
	})
}

func (a *fakeArchive) write(volume, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.data[volume] = text
}

func (a *fakeArchive) breaks(target string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.faults[target] = err
}

func (w *world) backup() cluster.Backup {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	return w.state.backups[cluster.DataName{Deployment: "shop", Volume: "data"}]
}

func commands(b *desired.VolumeBackup) {
	b.Service, b.Dump, b.Restore, b.Check = "web", []string{"dump"}, []string{"load"}, []string{"count"}
}

// TestBackups checks that backups are made on schedule, verified, and pruned by retention.
func TestBackups(t *testing.T) {
	for name, change := range map[string]func(*desired.VolumeBackup){
		"files": nil, "files that are checked": func(b *desired.VolumeBackup) { b.Service, b.Check = "web", []string{"count"} }, "a dump": commands,
	} {
		t.Run(name, func(t *testing.T) {
			withBackups(t, backedUp(change), func(w *world) {
				w.advance(50 * time.Minute)
				if b := w.backup(); !b.Began.IsZero() {
					t.Errorf("a backup began before it was due: %+v", b)
				}
				w.advance(4 * time.Hour)
				b := w.backup()
				if b.Problem+b.Unproved != "" || b.Saved.IsZero() || !b.Proved.Equal(b.Saved) || len(b.Kept) != 3 || b.Target != "main" {
					t.Errorf("after four hours: %+v", b)
				}
				if b.Saved.Minute() != 0 {
					t.Errorf("backup saved at %s, want the full hour", b.Saved)
				}
				w.expect("a=Running")
				for name := range w.engine.volumes {
					if strings.Contains(name, "scratch") {
						t.Errorf("temporary volume %s was not removed", name)
					}
				}
				if n := len(w.engine.containers); n != 1 {
					t.Errorf("%d containers are left, want that of the service", n)
				}
			})
		})
	}
}

// TestVerificationIsIsolated checks that a verification container has no network and cannot write
// to live data.
func TestVerificationIsIsolated(t *testing.T) {
	view := backedUp(commands)
	d := view.Deployments["shop"].Desired
	d.Volumes = append(d.Volumes, desired.Volume{Name: "files"})
	c := &d.Services[0].Container
	c.Mounts = append([]desired.Mount{
		{Kind: desired.VolumeMount, Volume: "files", Target: "/files"}, {Kind: desired.BindMount, Source: "/srv", Target: "/srv"},
	}, c.Mounts...)
	c.Ports, c.Isolation.HostPID = []desired.Port{{Container: 80, Host: 80}}, true
	withBackups(t, view, func(w *world) {
		w.advance(61 * time.Minute)
		spec, found := w.engine.created["jaco-scratch_shop_data"]
		if !found {
			t.Fatalf("no temporary container loaded the dump: %+v", w.backup())
		}
		if len(spec.Networks)+len(spec.Container.Ports) > 0 || spec.Container.Isolation.Network != desired.NoNetwork || spec.Container.Isolation.HostPID || spec.Labels[engine.LabelCluster] != "" {
			t.Errorf("the temporary container is not isolated: %+v", spec)
		}
		for _, m := range spec.Container.Mounts {
			switch {
			case m.Kind == desired.VolumeMount && spec.Volumes[m.Volume] != "jaco-scratch_shop_data":
				t.Errorf("the temporary container mounts volume %s", spec.Volumes[m.Volume])
			case m.Kind == desired.BindMount && !m.ReadOnly:
				t.Errorf("the temporary container can write to %s", m.Source)
			}
		}
	})
}

// TestBackupFailures checks that failed backups and verifications are reported, and that a failed
// backup is retried.
func TestBackupFailures(t *testing.T) {
	withBackups(t, backedUp(commands), func(w *world) {
		w.archive.breaks("main", fmt.Errorf("no route: %w", backup.ErrTargetUnavailable))
		w.advance(62 * time.Minute)
		if b := w.backup(); !strings.Contains(b.Problem, "no route") || !b.Saved.IsZero() {
			t.Errorf("with an unreachable target, want a failed backup: %+v", b)
		}
		w.archive.breaks("main", nil)
		w.advance(4 * time.Minute)
		if b := w.backup(); b.Problem != "" || b.Saved.IsZero() {
			t.Errorf("with the target back, want a saved backup: %+v", b)
		}
		w.archive.mu.Lock()
		w.archive.spoilt = true
		w.archive.mu.Unlock()
		w.advance(time.Hour)
		if b := w.backup(); !strings.Contains(b.Unproved, "count printed a false value") || !b.Proved.Before(b.Saved) {
			t.Errorf("with bad data, want a failed verification: %+v", b)
		}
		w.engine.manually("stops", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 0) })
		w.advance(time.Hour)
		if b := w.backup(); !strings.Contains(b.Problem, "service web is not running on this node") {
			t.Errorf("with the service stopped, want a failed dump: %+v", b)
		}
	})
}

// TestBackupPauses checks that writers are paused only for the final read, and that the pause does
// not count as drift.
func TestBackupPauses(t *testing.T) {
	withBackups(t, backedUp(func(b *desired.VolumeBackup) { b.Pause = true }), func(w *world) {
		w.advance(61 * time.Minute)
		if b := w.backup(); b.Problem+b.Unproved != "" || b.Added != 1 || len(b.Kept) != 1 {
			t.Errorf("backup %+v", b)
		}
		if got := w.archive.frozen; len(got) != 1 || got[0] != "a" {
			t.Errorf("frozen while files were read: %v, want a, once", got)
		}
		w.advance(time.Minute)
		w.expect("a=Running")
	})
}

// TestRestore checks that a volume is restored exactly once, even if the agent crashes during the
// restore.
func TestRestore(t *testing.T) {
	for name, change := range map[string]func(*desired.VolumeBackup){"files": nil, "a dump": commands} {
		t.Run(name, func(t *testing.T) {
			withBackups(t, backedUp(change), func(w *world) {
				w.advance(61 * time.Minute)
				w.archive.write("jaco_shop_data", "nothing")
				view := backedUp(change)
				d := view.Deployments["shop"].Desired
				d.Volumes[0].Restore, d.Volumes[0].Engine, d.Services[0].SpecHash = &desired.VolumeRestore{}, "jaco_shop_data.latest", "hash-2"
				view.Deployments["shop"].Revision = rev2
				w.state.mu.Lock()
				w.state.volumes["jaco_shop_data.latest"] = cluster.Volume{Node: "node-1", DockerName: "jaco_shop_data.latest", Deployment: "shop", Name: "data", State: cluster.VolumePlanned}
				w.state.mu.Unlock()
				w.state.accept(view)
				w.state.stop("a")
				next := replica("b", cluster.Assigned)
				next.SpecHash, next.Revision = "hash-2", rev2
				w.archive.mu.Lock()
				w.archive.takes, w.archive.restore = time.Minute, 0
				w.archive.mu.Unlock()
				w.state.assign(next)
				w.advance(150 * time.Second) // two listings of the target precede the restore
				if r := w.state.get("b"); r.Code() != cluster.ReplicaRestoring {
					t.Errorf("during the restore, the replica is %s with reason %q", r.Phase, r.Reason)
				}
				if mark := w.mark("jaco_shop_data.latest"); !mark.Partial || !mark.Restoring {
					t.Errorf("mark during the restore: %+v, want Partial and Restoring", mark)
				}
				w.kill() // during the restore
				w.start()
				w.advance(5 * time.Minute)
				w.expect("a=Stopped b=Running")
				if got := w.archive.data["jaco_shop_data.latest"]; got != "3 orders" {
					t.Errorf("the restored volume holds %q", got)
				}
				if got := w.archive.data["jaco_shop_data"]; got != "nothing" {
					t.Errorf("the old volume holds %q", got)
				}
				if mark := w.mark("jaco_shop_data.latest"); mark != (engine.CopyMark{Restored: true}) {
					t.Errorf("mark after the restore: %+v, want only Restored", mark)
				}
				w.archive.write("jaco_shop_data.latest", "4 orders")
				before := w.archive.restore
				w.engine.manually("crash", "b", func(c *fakeContainer) { w.engine.dieLocked(c, 2) })
				w.advance(time.Second)
				next.ID, next.Attempt = "c", 1
				w.state.assign(next)
				w.advance(20 * time.Second) // the check for a reverted disk times out
				w.expect("a=Stopped b=Failed c=Running")
				if w.archive.data["jaco_shop_data.latest"] != "4 orders" || w.archive.restore != before {
					t.Error("the volume was restored again after a restart")
				}
			})
		})
	}
}

// TestRestoreIsNotDisturbed starts another deployment's replica on a volume while that volume is
// being restored.
func TestRestoreIsNotDisturbed(t *testing.T) {
	const latest = "jaco_shop_data.latest"
	withBackups(t, backedUp(nil), func(w *world) {
		w.advance(61 * time.Minute)
		view := backedUp(nil)
		d := view.Deployments["shop"].Desired
		d.Volumes[0].Restore, d.Volumes[0].Engine, d.Services[0].SpecHash = &desired.VolumeRestore{}, latest, "hash-2"
		view.Deployments["shop"].Revision = rev2
		reader := onData("web")
		reader.Name, reader.Volumes = "reader", []desired.Volume{{Name: "data", Engine: latest, External: true}}
		c := &reader.Services[0].Container
		c.Mounts[0].ReadOnly, c.Networks, c.Isolation.Network = true, nil, desired.NoNetwork
		view.Deployments["reader"] = &verified.Accepted{Name: "reader", Revision: rev2, Desired: reader}
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePresent})
		w.state.mu.Lock()
		w.state.volumes[latest] = cluster.Volume{Node: "node-1", DockerName: latest, Deployment: "shop", Name: "data", State: cluster.VolumePlanned}
		w.state.mu.Unlock()
		w.state.accept(view)
		w.state.stop("a")
		w.archive.mu.Lock()
		w.archive.takes = time.Minute
		w.archive.mu.Unlock()
		next, other := replica("b", cluster.Assigned), replica("c", cluster.Assigned)
		next.SpecHash, next.Revision = "hash-2", rev2
		other.Deployment, other.Revision = "reader", rev2
		w.state.assign(next)
		w.advance(150 * time.Second) // two listings of the target precede the restore
		if mark := w.mark(latest); !mark.Restoring {
			t.Fatalf("no restore is in progress: mark %+v", mark)
		}
		w.state.assign(other)
		w.advance(5 * time.Minute)
		w.expect("a=Stopped b=Running c=Running")
		if got := w.archive.data[latest]; got != "3 orders" {
			t.Errorf("the restored volume holds %q", got)
		}
	})
}

func (w *world) mark(volume string) engine.CopyMark {
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	return w.engine.volumes[volume].Mark
}

// TestPartialRestoreIsDiscarded checks that a new cluster discards an unfinished restore of an
// earlier cluster. The volume is never reported, and its service starts on an empty volume.
func TestPartialRestoreIsDiscarded(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive = newFakeArchive()
		labels := map[string]string{engine.LabelCluster: "earlier", engine.LabelDeployment: "shop", engine.LabelVolume: "data", engine.LabelRestored: noon.Format(time.RFC3339)}
		w.engine.volumes["jaco_shop_data"] = engine.Volume{Name: "jaco_shop_data", Labels: labels, Mark: engine.CopyMark{Partial: true, Restoring: true}}
		w.state.accept(backedUp(nil))
		w.start()
		w.advance(time.Minute)
		if v := w.recorded(); v.DockerName != "" {
			t.Errorf("the cluster has a record of the volume: %+v", v)
		}
		w.record(cluster.Volume{Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumePlanned})
		w.state.assign(assigned("a")...)
		w.advance(10 * time.Second)
		w.expect("a=Running")
		if v := w.engine.volumes["jaco_shop_data"]; v.Mark != (engine.CopyMark{}) || v.Labels[engine.LabelRestored] != "" {
			t.Errorf("the replica uses a restored or marked volume: %+v", v)
		}
	})
}

// TestRestoreWithoutBackup checks that a replica waits for an unreachable target, but fails if the
// target has no backup.
func TestRestoreWithoutBackup(t *testing.T) {
	view := backedUp(nil)
	d := view.Deployments["shop"].Desired
	d.Volumes[0].Restore, d.Volumes[0].Engine = &desired.VolumeRestore{At: noon}, latestVolume
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive = newFakeArchive()
		w.state.volumes[latestVolume] = cluster.Volume{Node: "node-1", DockerName: latestVolume, State: cluster.VolumePlanned}
		w.archive.breaks("main", fmt.Errorf("no route: %w", backup.ErrTargetUnavailable))
		w.state.accept(view)
		w.start()
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		if r := w.state.get("a"); r.Phase.Final() || !strings.Contains(r.Reason, "no route") {
			t.Errorf("with an unreachable target, the replica is %s with reason %q", r.Phase, r.Reason)
		}
		w.archive.breaks("main", nil)
		w.advance(2 * time.Minute)
		if r := w.state.get("a"); r.Phase != cluster.Failed || !strings.Contains(r.Reason, "none of the volume's 0 backups") {
			t.Errorf("without a backup, the replica is %s with reason %q", r.Phase, r.Reason)
		}
	})
}

// TestDueBackups checks which node makes a backup, and when.
func TestDueBackups(t *testing.T) {
	at := func(clock string) time.Time {
		v, err := time.Parse("15:04:05", clock)
		if err != nil {
			t.Fatal(err)
		}
		return noon.Truncate(24 * time.Hour).Add(v.Sub(v.Truncate(24 * time.Hour)))
	}
	held := cluster.Volume{Node: "node-1", DockerName: "jaco_shop_data", State: cluster.VolumePresent, CreatedAt: at("09:30:00"), UsedAt: at("09:30:00")}
	later := held
	later.CreatedAt = at("14:00:00")
	elsewhere := held
	elsewhere.Node, elsewhere.UsedAt = "node-2", at("10:00:00")
	jitter := cluster.DataName{Deployment: "shop", Volume: "data"}.Jitter(time.Hour)
	if jitter <= 0 || jitter >= time.Hour {
		t.Fatalf("jitter %s", jitter)
	}
	for _, test := range []struct {
		name    string
		now     string
		change  func(*desired.VolumeBackup)
		volumes []cluster.Volume
		last    cluster.Backup
		due     bool
		wake    time.Time
	}{
		{"before it is due", "09:59:59", nil, []cluster.Volume{held}, cluster.Backup{}, false, at("10:00:00")},
		{"when it is due", "10:00:00", nil, []cluster.Volume{held}, cluster.Backup{}, true, time.Time{}},
		{"afterwards", "10:00:10", nil, []cluster.Volume{held}, cluster.Backup{Saved: at("10:00:00")}, false, at("11:00:00")},
		{"long missed", "15:30:00", nil, []cluster.Volume{held}, cluster.Backup{Saved: at("10:00:00")}, true, time.Time{}},
		{"long missed, with SkipMissed", "15:40:00", func(b *desired.VolumeBackup) { b.Schedule.SkipMissed = true }, []cluster.Volume{held}, cluster.Backup{Saved: at("10:00:00")}, false, at("16:00:00")},
		{"just missed", "15:20:00", func(b *desired.VolumeBackup) { b.Schedule.SkipMissed = true }, []cluster.Volume{held}, cluster.Backup{Saved: at("10:00:00")}, true, time.Time{}},
		{"delayed by jitter", "10:00:00", func(b *desired.VolumeBackup) { b.Jitter = time.Hour }, []cluster.Volume{held}, cluster.Backup{}, false, at("10:00:00").Add(jitter)},
		{"after a failure", "10:01:30", nil, []cluster.Volume{held}, cluster.Backup{Problem: "x", Ended: at("10:01:00")}, false, at("10:02:00")},
		{"after hours of failures", "15:05:00", nil, []cluster.Volume{held}, cluster.Backup{Problem: "x", Ended: at("15:01:00")}, false, at("15:16:00")},
		{"volume created in the future", "10:01:00", nil, []cluster.Volume{later}, cluster.Backup{}, true, time.Time{}},
		{"last backup dated in the future", "10:01:00", nil, []cluster.Volume{held}, cluster.Backup{Saved: at("14:00:00")}, true, time.Time{}},
		{"volume created in the future, after a backup", "10:01:30", nil, []cluster.Volume{later}, cluster.Backup{Saved: at("10:01:00")}, false, at("11:00:00")},
		{"volume created in the future, after a failure", "10:01:30", nil, []cluster.Volume{later}, cluster.Backup{Problem: "x", Ended: at("10:01:00")}, false, at("10:02:00")},
		{"last failure dated in the future", "10:01:00", nil, []cluster.Volume{held}, cluster.Backup{Problem: "x", Ended: at("14:00:00")}, true, time.Time{}},
		{"live copy on another node", "10:00:00", nil, []cluster.Volume{held, elsewhere}, cluster.Backup{}, false, time.Time{}},
		{"missing volume", "10:00:00", nil, nil, cluster.Backup{}, false, time.Time{}},
	} {
		due, wake := backup.Due(backup.Input{Node: "node-1", Now: at(test.now), View: backedUp(test.change), Volumes: test.volumes, Last: func(cluster.DataName) cluster.Backup { return test.last }})
		if (len(due) == 1) != test.due || !wake.Equal(test.wake) {
			t.Errorf("%s: %d due, wake at %s; want %t, %s", test.name, len(due), wake, test.due, test.wake)
		}
	}
}
