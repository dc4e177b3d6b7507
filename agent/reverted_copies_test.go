package agent

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// memorySyncMarks implements engine.SyncMarks.
type memorySyncMarks struct {
	mu    sync.Mutex // guards the field below
	marks map[string]time.Time
}

func (m *memorySyncMarks) SyncMark(_ context.Context, name string) (time.Time, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.marks[name], nil
}

func (m *memorySyncMarks) SetSyncMark(_ context.Context, name string, mark time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.marks[name] = mark
	return nil
}

func (w *world) writeSyncMark(engineName string, at time.Time) {
	w.t.Helper()
	if err := w.agent.SyncMarks.SetSyncMark(w.t.Context(), engineName, at); err != nil {
		w.t.Fatal(err)
	}
}

// snapshot returns a function that reverts the marks to their current state.
func (m *memorySyncMarks) snapshot() (revert func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	saved := maps.Clone(m.marks)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.marks = saved
	}
}

func TestRevertedDiskWaits(t *testing.T) {
	for _, recovered := range []bool{false, true} {
		withBackupDetails(t, backedUp(nil), func(w *world) {
			disk := &memorySyncMarks{marks: map[string]time.Time{}}
			w.configure = func(d *Deps) { d.SyncMarks = disk }
			w.kill()
			w.start()
			w.replaceReplica("a", "b")
			revert := disk.snapshot()
			w.advance(time.Hour)
			saved := w.backup().Saved
			w.replaceReplica("b", "c")
			w.expect("a=Stopped b=Stopped c=Running")

			revert()
			if recovered { // from a state that predates the backup
				w.changeState(func(s *fakeState) { clear(s.backups) })
				w.recoverCluster()
			}
			w.replaceReplica("c", "d")
			w.wantBlocked("d", "is older than its backup", restoreLine(saved), "x-jaco-ignore-backups")
			w.applyIgnoreLine(backedUp(nil), w.reason("d"))
			w.expect("a=Stopped b=Stopped c=Stopped d=Running")
		})
	}
}

// TestRevertedClusterWaits reverts the cluster's state together with the disk, so that only the target knows the
// last backup.
func TestRevertedClusterWaits(t *testing.T) {
	reverted := func(t *testing.T, then func(w *world, saved time.Time)) {
		withSyncMarks(t, func(w *world, _ *memorySyncMarks) {
			then(w, w.store("4 orders", 0, backup.Info{Engine: movedVolume, Verification: cluster.VerifiedReadBack}))
		})
	}
	backupFails := func(w *world, saved time.Time) {
		w.advance(time.Hour)
		w.expectStored("4 orders:read-back")
		if problem := w.backup().Problem; !strings.Contains(problem, restoreLine(saved)) {
			w.t.Errorf("the backup's problem is %q", problem)
		}
	}
	t.Run("after a boot", func(t *testing.T) {
		reverted(t, func(w *world, saved time.Time) {
			w.kill()
			w.start()
			w.replaceReplica("b", "c")
			w.wantBlocked("c", "is older than its backup", restoreLine(saved))
			w.applyIgnoreLine(backedUp(nil), w.reason("c"))
			w.expect("a=Stopped b=Stopped c=Running")
		})
	})
	t.Run("with its memory", func(t *testing.T) { reverted(t, backupFails) })
	t.Run("while the target is down", func(t *testing.T) {
		reverted(t, func(w *world, saved time.Time) {
			w.kill()
			w.archive.breaks("main", backup.ErrTargetUnavailable)
			w.start()
			w.replaceReplica("b", "c")
			w.expect("a=Stopped b=Stopped c=Running")
			w.archive.breaks("main", nil)
			w.advance(2 * backup.MinRetryDelay)
			if problem := w.backup().Problem; !strings.Contains(problem, restoreLine(saved)) {
				t.Errorf("the backup's problem is %q", problem)
			}
		})
	})
	t.Run("before x-jaco-backup", func(t *testing.T) {
		reverted(t, func(w *world, _ time.Time) {
			w.kill()
			view, configure := backedUp(nil), w.configure
			view.Deployments["shop"].Desired.Volumes[0].Backup = nil
			w.state.accept(view)
			w.configure = func(d *Deps) {
				configure(d)
				d.Fetch = func(context.Context) { w.state.accept(backedUp(nil)) }
			}
			w.start()
			w.replaceReplica("b", "c")
			w.wantBlocked("c", "is older than its backup")
		})
	})
}

// TestSlowTargetCausesOneBackup reboots a node whose target is too slow for the check before a start.
func TestSlowTargetCausesOneBackup(t *testing.T) {
	withSyncMarks(t, func(w *world, _ *memorySyncMarks) {
		w.kill()
		w.archive.takes = 20 * time.Second
		before := w.archive.serial
		w.start()
		w.replaceReplica("b", "c")
		w.advance(15 * time.Minute)
		w.kill()
		if extra := w.archive.serial - before; extra > 1 {
			t.Errorf("%d backups followed the reboot", extra)
		}
		w.start()
	})
}

// withSyncMarks runs a scenario on a backed-up volume whose replica is b.
func withSyncMarks(t *testing.T, scenario func(w *world, disk *memorySyncMarks)) {
	withBackupDetails(t, backedUp(nil), func(w *world) {
		disk := &memorySyncMarks{marks: map[string]time.Time{}}
		w.configure = func(d *Deps) { d.SyncMarks = disk }
		w.kill()
		w.start()
		w.replaceReplica("a", "b")
		w.advance(time.Minute)
		scenario(w, disk)
	})
}

func TestRevertBeforeKeyRotation(t *testing.T) {
	for _, rotating := range []bool{true, false} {
		withSyncMarks(t, func(w *world, _ *memorySyncMarks) {
			w.kill()
			w.archive.locked = []backup.LockedRepository{{Folder: "shop/data/other", Changed: time.Now().Add(-time.Second)}}
			view := backedUp(nil)
			if rotating {
				view.KeyRequests.Secret = 7
			}
			w.state.accept(view)
			w.start()
			w.replaceReplica("b", "c")
			if rotating {
				w.wantBlocked("c", "from before a key rotation", "previous_passwords")
				view = backedUp(nil) // the rotation has ended
				w.state.accept(view)
				w.advance(2 * time.Minute)
				w.wantBlocked("c", "from before a key rotation")
				w.applyIgnoreLine(view, w.reason("c"))
			}
			w.expect("a=Stopped b=Stopped c=Running")
		})
	}
}

// TestRevertBeforeMoveBack leaves the disk as it was before the volume moved away and back.
func TestRevertBeforeMoveBack(t *testing.T) {
	withSyncMarks(t, func(w *world, _ *memorySyncMarks) {
		w.changeState(func(s *fakeState) {
			v := s.volumes[movedVolume]
			v.Generation, v.Origin, v.AsOf, v.HasData = v.Generation+2, cluster.OriginMove, time.Now(), true
			s.volumes[movedVolume] = v
		})
		w.replaceReplica("b", "c")
		w.wantBlocked("c", "predates its arrival")
		w.applyIgnoreLine(backedUp(nil), w.reason("c"))
		w.expect("a=Stopped b=Stopped c=Running")
	})
}

func TestRevertDuringMoveLeavesNoSource(t *testing.T) {
	withSyncMarks(t, func(w *world, _ *memorySyncMarks) {
		w.changeState(func(s *fakeState) {
			v := s.volumes[movedVolume]
			v.Origin, v.AsOf, v.HasData = cluster.OriginMove, time.Now(), true
			s.volumes[movedVolume] = v
		})
		if err := w.agent.Data.MarkVolume(t.Context(), movedVolume, engine.CopyMark{Partial: true}); err != nil {
			t.Fatal(err)
		}
		if err := w.agent.data.CheckCopy(t.Context(), movedVolume); err == nil || !strings.Contains(err.Error(), "is an incomplete copy") {
			t.Errorf("the check before a move or a backup returned %v", err)
		}
	})
}

func TestBackupsOfOtherCopies(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*fakeState)
		want   string
	}{
		"x-jaco-home selects the reverted copy": {want: "c=Preparing", change: func(s *fakeState) {
			v := s.volumes[movedVolume]
			v.Generation, v.Branch = v.Generation+2, v.Branch+1
			s.volumes[movedVolume] = v
		}},
		"another replica's copy was backed up": {want: "c=Running", change: func(s *fakeState) {
			peer := s.volumes[movedVolume]
			peer.Node, peer.Branch = "node-2", 99
			s.volumes["peer"] = peer
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withSyncMarks(t, func(w *world, _ *memorySyncMarks) {
				w.kill()
				w.store("4 orders", 0, backup.Info{Engine: movedVolume, Branch: 99, Verification: cluster.VerifiedReadBack})
				w.changeState(test.change)
				w.start()
				w.replaceReplica("b", "c")
				w.expect("a=Stopped b=Stopped " + test.want)
			})
		})
	}
}

// TestCrashDuringBackupIsNoRevert keeps the mark that the disk had while the last backup was being saved.
func TestCrashDuringBackupIsNoRevert(t *testing.T) {
	withSyncMarks(t, func(w *world, disk *memorySyncMarks) {
		var crash func()
		w.archive.mu.Lock()
		w.archive.onSave = func() { crash = disk.snapshot() }
		w.archive.mu.Unlock()
		w.advance(time.Hour)
		w.kill()
		crash()
		w.start()
		w.replaceReplica("b", "c")
		w.expect("a=Stopped b=Stopped c=Running")
	})
}

// TestReplacedCopyMakesNoBackup runs a node that has not learned that its volume was replaced.
func TestReplacedCopyMakesNoBackup(t *testing.T) {
	moved := backup.Info{Engine: movedVolume, Generation: 1}
	for name, test := range map[string]struct {
		later       backup.Info
		hasSyncMark bool
		want        string
	}{
		"restored":             {backup.Info{Engine: latestVolume}, true, "another copy has replaced"},
		"moved":                {moved, true, "was later backed up on another node"},
		"moved without a mark": {moved, false, "another copy has replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupDetails(t, keepOne(nil), func(w *world) {
				if !test.hasSyncMark {
					w.writeSyncMark(movedVolume, time.Time{})
				}
				test.later.Verification = cluster.VerifiedReadBack
				w.store("4 orders", 0, test.later)
				w.advance(time.Hour)
				w.expectStored("4 orders:read-back")
				if problem := w.backup().Problem; !strings.Contains(problem, test.want) {
					t.Errorf("the problem is %q", problem)
				}
			})
		})
	}
}

func TestNewVolumeChecksItsPreviousTarget(t *testing.T) {
	view := backedUp(func(b *desired.VolumeBackup) { b.Target = "second" })
	view.Cluster.Backup.Targets = append(view.Cluster.Backup.Targets, desired.BackupTarget{Name: "second", Path: "/second"})
	for _, recovered := range []bool{false, true} {
		withBackupDetails(t, backedUp(nil), func(w *world) {
			w.advance(time.Hour)
			saved := w.backup().Saved
			w.state.accept(view)
			w.advance(0)
			// Do not wake the idle agent: it would record the volume again.
			w.state.mu.Lock()
			if clear(w.state.volumes); recovered {
				clear(w.state.backups)
				w.state.extra.recovered = time.Now()
			}
			w.state.mu.Unlock()
			w.engine.set("the volume is lost", func() { delete(w.engine.volumes, movedVolume) })
			shop, r := view.Deployments["shop"], replica("b", cluster.Assigned)
			start := &protection.Start{Replica: r, Service: &shop.Desired.Services[0], Accepted: shop, View: view}
			why := fmt.Sprint(w.agent.data.PrepareVolumes(w.t.Context(), start, protection.NamedVolumes(testCluster, r, shop, start.Service)))
			if !strings.Contains(why, restoreLine(saved)) || !strings.Contains(why, "from: main") {
				t.Errorf("after a recovery: %t; the objection is %q", recovered, why)
			}
		})
	}
}

// TestRevertedDiskWaitsWhileRenameIsHeld starts a replica of the previous revision, whose volume the newest revision has renamed.
func TestRevertedDiskWaitsWhileRenameIsHeld(t *testing.T) {
	withSyncMarks(t, func(w *world, disk *memorySyncMarks) {
		revert := disk.snapshot()
		w.advance(time.Hour)
		held := backedUp(nil)
		d := shop("2", 1)
		d.Volumes = []desired.Volume{{Name: "files", Backup: held.Deployments["shop"].Desired.Volumes[0].Backup}}
		held.Deployments = accepted(rev2, d, held.Deployments["shop"]).Deployments
		w.state.accept(held)
		revert()
		w.replaceReplica("b", "c")
		w.wantBlocked("c", "is older than its backup")
	})
}
