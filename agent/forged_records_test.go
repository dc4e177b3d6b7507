package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// These tests give the agent records that no honest leader writes. No data may be lost or exposed.

// forgetRecord drops the record of a volume, and all later reports of volumes.
func (w *world) forgetRecord(engineName string) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	delete(w.state.volumes, engineName)
	w.state.dropsVolumeReports = true
}

// writeMark replaces the mark of an existing volume.
func (w *world) writeMark(engineName string, mark engine.CopyMark) {
	w.t.Helper()
	if err := w.agent.Data.MarkVolume(w.t.Context(), engineName, mark); err != nil {
		w.t.Fatal(err)
	}
}

// runOnce starts and stops a replica of the service that mounts the volume.
func (w *world) runOnce(id string) {
	w.t.Helper()
	w.state.assign(assignmentOf("web", id, 1))
	w.advance(5 * time.Second)
	if r := w.state.get(id); r.Phase != cluster.Running {
		w.t.Fatalf("replica %s is %s: %s", id, r.Phase, r.Reason)
	}
	w.state.stop(id)
	w.advance(time.Minute)
}

// TestStartClearsMarkWithoutRecord hides the record while a replica starts, so that a mark which
// allows overwriting might outlast the replica's writes.
func TestStartClearsMarkWithoutRecord(t *testing.T) {
	for name, mark := range map[string]engine.CopyMark{"handed on": {MovedAway: true}, "unused": {Restored: true, Unused: true}} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, "node-1", func(w *world) {
				w.runOnce("a")
				w.writeMark(movedVolume, mark)
				w.forgetRecord(movedVolume)
				w.runOnce("b")
				w.record(copying(cluster.CopyRuns, 99))
				w.advance(time.Minute)
				if _, exists := w.content(movedVolume); !exists || len(w.copies.passes) > 0 {
					t.Errorf("the volume exists: %t; %d passes overwrote it", exists, len(w.copies.passes))
				}
			})
		})
	}
}

func TestNoStartOnIncompleteCopyOfGenerationZero(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.record(copying(cluster.CopyRuns, 0))
		w.advance(5 * time.Second)
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePresent, HasData: true})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Minute)
		if r := w.state.get("a"); r.Phase != cluster.Preparing || !strings.Contains(r.Reason, "is an incomplete copy") {
			t.Errorf("the replica is %s: %q", r.Phase, r.Reason)
		}
	})
}

// TestMarkIsCheckedAtContainerStart changes the mark after the volumes were prepared, as a pass of
// a move does that begins while the container is being created.
func TestMarkIsCheckedAtContainerStart(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.runOnce("a")
		w.engine.set("creation is slow", func() { w.engine.lag["create"] = 5 * time.Second })
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(2 * time.Second)
		w.writeMark(movedVolume, engine.CopyMark{Generation: 9, Partial: true})
		w.advance(time.Minute)
		if r := w.state.get("b"); r.Phase.Live() {
			t.Errorf("a replica is %s on an incomplete copy", r.Phase)
		}
	})
}

// TestGiveUpDoesNotCoverLaterWrites replays a Give-Up after the volume was used again.
func TestGiveUpDoesNotCoverLaterWrites(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		view := shopOn("node-1")
		view.GiveUps = []verified.GiveUp{{Node: "node-1", Volume: movedVolume, Commit: rev1}}
		w.state.accept(view)
		w.runOnce("a")
		w.record(copying(cluster.CopyRuns, 99))
		w.advance(time.Minute)
		if len(w.copies.passes) > 0 {
			w.t.Fatal("an old Give-Up let a move overwrite the volume")
		}
		view = shopOn("node-1")
		view.GiveUps = []verified.GiveUp{{Node: "node-1", Volume: movedVolume, Commit: rev2}}
		w.state.accept(view)
		w.advance(2 * time.Minute)
		if len(w.copies.passes) == 0 {
			t.Error("a new Give-Up does not let a move overwrite the volume")
		}
	})
}

func TestFailedFinalPassDoesNotHandOn(t *testing.T) {
	withCopies(t, "node-2", func(w *world) {
		w.runOnce("a")
		away := copying(cluster.CopyLast, 7)
		away.Node, away.Source = "node-2", "node-1"
		w.record(away)
		for _, fault := range []error{engine.ErrUnavailable, nil} {
			err := w.agent.ServeVolume(w.t.Context(), "node-2", movedVolume, 7, true, func(string) error { return fault })
			if mark := w.mark(movedVolume); err != fault || mark.MovedAway != (fault == nil) {
				t.Errorf("after a pass that returned %v: error %v, mark %+v", fault, err, mark)
			}
		}
	})
}

// TestRecordCannotMountAnotherVolume records another deployment's volume as a slot's unnamed
// volume.
func TestRecordCannotMountAnotherVolume(t *testing.T) {
	for _, victim := range []string{"jaco_bank_data", engineNamed} {
		inWorld(t, "", func(w *world) {
			w.kill()
			d := shop("1", 1)
			d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Target: "/cache"}}
			w.state.accept(accepted(rev1, d, nil))
			w.engine.volume(engine.ActionCreate, engine.Volume{Name: victim})
			w.engine.runs("bank", labelsOf(testCluster, "bank", "gone"), engine.Mount{Volume: victim, Target: "/data", Writable: true})
			w.start()
			w.advance(time.Minute)
			w.state.mu.Lock()
			w.state.volumes[victim] = cluster.Volume{
				Node: "node-1", DockerName: victim, Deployment: "shop", Service: "web", Slot: 1, Target: "/cache", State: cluster.VolumePresent,
			}
			w.state.mu.Unlock()
			w.state.assign(assignmentOf("web", "a", 1))
			w.advance(time.Minute)
			w.expect("a=Running")
			for _, c := range w.engine.containers {
				if c.Labels[engine.LabelReplica] == "a" && c.WritesTo(victim) {
					t.Errorf("the replica mounts %s", victim)
				}
			}
		})
	}
}

// forgeBackupRecord writes a backup record as the leader can.
func (w *world) forgeBackupRecord(b cluster.Backup) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	if w.state.backups == nil {
		w.state.backups = map[cluster.DataName]cluster.Backup{}
	}
	w.state.backups[cluster.DataName{Deployment: b.Deployment, Volume: b.Volume}] = b
	w.state.changedLocked()
}

// TestRecordCannotAdoptOtherBackups claims that a removed deployment was an earlier name of the
// volume.
func TestRecordCannotAdoptOtherBackups(t *testing.T) {
	bank := cluster.DataName{Deployment: "bank", Volume: "data"}
	t.Run("retention", func(t *testing.T) {
		withBackupDetails(t, keepOne(nil), func(w *world) {
			w.store("accounts", time.Hour, backup.Info{Name: bank, Engine: "jaco_bank_data", Verification: cluster.VerifiedReadBack})
			w.forgeBackupRecord(cluster.Backup{Deployment: "bank", Volume: "data", DockerName: "jaco_shop_data"})
			w.advance(time.Hour)
			w.expectStored("accounts:read-back", "3 orders:read-back")
		})
	})
	t.Run("restore", func(t *testing.T) {
		withRestore(t, restoresLatest, func(w *world) {
			w.store("3 orders", 2*time.Hour, backup.Info{})
			w.store("accounts", time.Hour, backup.Info{Name: bank})
			w.forgeBackupRecord(cluster.Backup{Deployment: "bank", Volume: "data", DockerName: "jaco_shop_data"})
			w.plan(latestVolume)
			w.state.assign(assigned("a")...)
			w.advance(time.Minute)
			w.wantContent(latestVolume, "3 orders")
		})
	})
}

// TestRecordCannotExpireBackups claims that backups which keep still covers failed verification.
func TestRecordCannotExpireBackups(t *testing.T) {
	for name, engineName := range map[string]string{"of this release": "jaco_shop_data", "of an earlier release": ""} {
		t.Run(name, func(t *testing.T) {
			withBackupDetails(t, backedUp(func(b *desired.VolumeBackup) { b.Keep.Last = 10 }), func(w *world) {
				at := w.store("yesterday", 24*time.Hour, backup.Info{Engine: engineName})
				w.forgeBackupRecord(cluster.Backup{
					Deployment: "shop", Volume: "data", Began: time.Now(), Saved: time.Now(),
					Entries: []cluster.BackupEntry{{At: at, Verification: cluster.VerificationFailed}},
				})
				w.advance(5 * time.Hour)
				w.archive.set(func() {
					if saved := w.archive.saved["main"]; len(saved) != 6 || !slices.ContainsFunc(saved, func(b fakeBackup) bool { return b.At.Equal(at) }) {
						t.Errorf("the repository has %+v, want yesterday's backup and five more", saved)
					}
				})
			})
		})
	}
}

// TestRecordCannotRepeatBackups keeps claiming that a backup is overdue, so that new backups would
// push the older ones out of keep.last.
func TestRecordCannotRepeatBackups(t *testing.T) {
	withBackupDetails(t, backedUp(nil), func(w *world) {
		w.advance(time.Hour)
		w.archive.write("jaco_shop_data", "damaged")
		for range 3 {
			w.forgeBackupRecord(cluster.Backup{Deployment: "shop", Volume: "data", Began: time.Now(), Saved: time.Now().Add(-24 * time.Hour)})
			w.advance(time.Minute)
		}
		w.expectStored("3 orders:read-back")
	})
}

// TestRecordCannotRequestRestore plans a restore of a volume for which no file has x-jaco-restore,
// x-jaco-failover or even x-jaco-backup.
func TestRecordCannotRequestRestore(t *testing.T) {
	withRestore(t, func(v *desired.Volume) { v.Backup = nil }, func(w *world) {
		at := w.store("planted", time.Hour, backup.Info{})
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePlanned, VolumeCopy: cluster.VolumeCopy{Generation: 1, Restored: at}})
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.expect("a=Failed")
		w.wantNoVolume(movedVolume)
	})
}

// TestRestorePrefersOwnCluster shares a target with a cluster whose backup of the same name is
// newer.
func TestRestorePrefersOwnCluster(t *testing.T) {
	withRestore(t, restoresLatest, func(w *world) {
		w.store("production", 2*time.Hour, backup.Info{})
		w.store("staging", time.Hour, backup.Info{Cluster: "staging"})
		w.plan(latestVolume)
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantContent(latestVolume, "production")
	})
}
