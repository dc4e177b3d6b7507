package agent

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// memoryConfirmations implements ConfirmedCopies.
type memoryConfirmations struct{ volumes map[string]time.Time }

func (m *memoryConfirmations) Load() (map[string]time.Time, error) { return m.volumes, nil }

func (m *memoryConfirmations) Save(volumes map[string]time.Time) error {
	m.volumes = volumes
	return nil
}

// recoverCluster starts a new era.
func (w *world) recoverCluster() {
	w.changeState(func(s *fakeState) { s.extra.recovered = time.Now().Truncate(time.Second) })
	w.advance(time.Minute)
}

// replaceReplica stops a replica, and assigns its successor.
func (w *world) replaceReplica(old, next string) {
	w.state.stop(old)
	w.advance(time.Minute)
	w.state.assign(assigned(next)...)
	w.advance(time.Minute)
}

// wantBlocked checks that a replica waits, and that its reason has the given parts in order.
func (w *world) wantBlocked(id string, parts ...string) {
	w.t.Helper()
	r := w.state.get(id)
	rest, found := r.Reason, true
	for _, part := range parts {
		if _, rest, found = strings.Cut(rest, part); !found {
			break
		}
	}
	if r.Phase.Live() || r.Phase.Final() || !found {
		w.t.Fatalf("the replica is %s with reason %q, want %q", r.Phase, r.Reason, parts)
	}
}

// applyIgnoreLine accepts the x-jaco-ignore-backups line in a message.
func (w *world) applyIgnoreLine(view *verified.View, message string) {
	w.t.Helper()
	match := regexp.MustCompile(`x-jaco-ignore-backups: "([^"]+)"`).FindStringSubmatch(message)
	if match == nil {
		w.t.Fatalf("%q has no x-jaco-ignore-backups line", message)
	}
	at, err := time.Parse("2006-01-02T15:04:05", match[1])
	if err != nil {
		w.t.Fatal(err)
	}
	view.Claim++
	view.Deployments["shop"].Desired.Volumes[0].IgnoreBackups = at
	w.state.accept(view)
	w.advance(time.Minute)
}

func restoreLine(at time.Time) string {
	return `x-jaco-restore: {backup: "` + at.UTC().Format("2006-01-02T15:04:05")
}

func TestOutdatedCopyWaitsAfterRecovery(t *testing.T) {
	for name, later := range map[string]backup.Info{
		"moved":                   {Engine: movedVolume, Generation: 1, Verification: cluster.VerifiedReadBack},
		"verification is pending": {Engine: movedVolume, Generation: 1, Verification: cluster.VerificationPending},
		"verification has failed": {Engine: movedVolume, Generation: 1, Verification: cluster.VerificationFailed},
		"replaced by a restore":   {Engine: latestVolume, Verification: cluster.VerifiedReadBack},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupDetails(t, backedUp(nil), func(w *world) {
				w.store("2 orders", 3*time.Minute, backup.Info{Engine: movedVolume, Verification: cluster.VerifiedReadBack})
				at := w.store("4 orders", time.Minute, later)
				w.recoverCluster()
				w.advance(2 * time.Hour)
				w.expect("a=Running")
				w.expectStored("2 orders:read-back", "4 orders:"+string(later.Verification))

				w.replaceReplica("a", "b")
				if later.Verification == cluster.VerificationFailed {
					w.wantBlocked("b", "is out of date", "x-jaco-ignore-backups", restoreLine(at))
				} else {
					w.wantBlocked("b", "is out of date", restoreLine(at), "x-jaco-ignore-backups")
				}
				w.applyIgnoreLine(backedUp(nil), w.reason("b"))
				w.expect("a=Stopped b=Running")
			})
		})
	}
}

func TestOutdatedCopyNamesTheLaterCopy(t *testing.T) {
	withBackupDetails(t, backedUp(nil), func(w *world) {
		at := w.store("4 orders", time.Minute, backup.Info{Engine: movedVolume, Generation: 1})
		w.recoverCluster()
		w.record(cluster.Volume{Node: "node-2", State: cluster.VolumePresent, VolumeCopy: cluster.VolumeCopy{Generation: 1}})
		w.replaceReplica("a", "b")
		w.wantBlocked("b", "x-jaco-home: node-2", restoreLine(at))
	})
}

func TestOutdatedCopyIsNotMoved(t *testing.T) {
	movedTo := func() *verified.View {
		view := backedUp(nil)
		view.Deployments["shop"].Desired.Volumes[0].Node = "node-2"
		return view
	}
	withBackupDetails(t, movedTo(), func(w *world) {
		w.store("4 orders", time.Minute, backup.Info{Engine: movedVolume, Generation: 1})
		w.recoverCluster()
		away := copying(cluster.CopyRuns, 1)
		away.Node, away.Source = "node-2", "node-1"
		w.record(away)
		serve := func() error {
			return w.agent.ServeVolume(w.t.Context(), "node-2", movedVolume, 1, false, func(string) error { return nil })
		}
		err := serve()
		if err == nil {
			t.Fatal("the outdated copy was served")
		}
		w.expect("a=Running")
		w.applyIgnoreLine(movedTo(), err.Error())
		if err := serve(); err != nil {
			t.Errorf("with the printed line: %v", err)
		}
	})
}

func TestUnconfirmedCopyWaitsForTheTarget(t *testing.T) {
	withBackupDetails(t, backedUp(nil), func(w *world) {
		store := &memoryConfirmations{}
		w.configure = func(d *Deps) { d.ConfirmedCopies = store }
		w.kill()
		w.start()
		w.archive.breaks("main", backup.ErrTargetUnavailable)
		w.recoverCluster()
		w.replaceReplica("a", "b")
		w.wantBlocked("b", "cannot be listed")
		w.archive.breaks("main", nil)
		w.advance(time.Minute)
		w.expect("a=Stopped b=Running")

		w.archive.breaks("main", backup.ErrTargetUnavailable)
		w.kill()
		w.start()
		w.replaceReplica("b", "c")
		w.expect("a=Stopped b=Stopped c=Running")

		w.recoverCluster()
		w.replaceReplica("c", "d")
		w.wantBlocked("d", "cannot be listed")
		w.applyIgnoreLine(backedUp(nil), w.reason("d"))
		w.expect("a=Stopped b=Stopped c=Stopped d=Running")
	})
}

func TestUnconfirmedCopyWaitsForAPassword(t *testing.T) {
	withBackupDetails(t, backedUp(nil), func(w *world) {
		w.archive.set(func() {
			w.archive.locked = []backup.LockedRepository{{Folder: "shop-2", Changed: time.Now().Add(-time.Minute)}}
		})
		w.recoverCluster()
		w.replaceReplica("a", "b")
		w.wantBlocked("b", "previous_passwords")
		w.applyIgnoreLine(backedUp(nil), w.reason("b"))
		w.expect("a=Stopped b=Running")
	})
}

func TestCommandWaitsOnOutdatedCopy(t *testing.T) {
	withBackupDetails(t, backedUp(nil), func(w *world) {
		at := w.store("4 orders", time.Minute, backup.Info{Engine: movedVolume, Generation: 1})
		w.allowCommands()
		w.recoverCluster()
		w.recordTag(1, "exec/shop/web/1", "alice")
		w.state.assign(commandOf("web", "x", 1))
		w.advance(time.Minute)
		w.wantBlocked("x", restoreLine(at))
	})
}

func TestCopyThatMovedAwayAndBack(t *testing.T) {
	for name, partial := range map[string]bool{"complete": false, "interrupted": true} {
		t.Run(name, func(t *testing.T) {
			withBackupDetails(t, backedUp(nil), func(w *world) {
				at := w.store("4 orders", time.Minute, backup.Info{Engine: movedVolume, Generation: 1})
				w.writeMark(movedVolume, engine.CopyMark{Generation: 2, Partial: partial})
				if !partial {
					w.writeSyncMark(movedVolume, time.Now()) // as the first start after the move does
				}
				w.recoverCluster()
				w.replaceReplica("a", "b")
				if partial {
					w.wantBlocked("b", restoreLine(at))
					return
				}
				w.expect("a=Stopped b=Running")
				w.advance(time.Hour)
				if saved := w.savedBackups(); saved[len(saved)-1].Generation != 2 {
					t.Errorf("the newest backup has generation %d, want 2", saved[len(saved)-1].Generation)
				}
			})
		})
	}
}

// TestRecordFromAfterRecovery checks which copies start while the target is unavailable.
func TestRecordFromAfterRecovery(t *testing.T) {
	for origin, starts := range map[cluster.Origin]bool{cluster.OriginEmpty: true, cluster.OriginBackup: true, cluster.OriginMove: true, cluster.OriginFound: false} {
		withBackupDetails(t, backedUp(nil), func(w *world) {
			w.archive.breaks("main", backup.ErrTargetUnavailable)
			w.recoverCluster()
			record := cluster.Volume{Node: "node-1", State: cluster.VolumePresent, CreatedAt: time.Now(), Lineage: cluster.Lineage{Origin: origin}}
			if origin == cluster.OriginMove {
				record.Generation = w.state.Read().Era().FirstGeneration() + 1
			}
			w.record(record)
			w.replaceReplica("a", "b")
			if r := w.state.get("b"); r.Phase.Live() != starts {
				t.Errorf("origin %s: the replica is %s with reason %q", origin, r.Phase, r.Reason)
			}
			w.archive.breaks("main", nil)
			w.advance(time.Minute)
			w.expect("a=Stopped b=Running")
		})
	}
}

func TestFailoverOfOutdatedCopyWaits(t *testing.T) {
	for generation, waits := range map[uint64]bool{2: false, 3: true} {
		withRestore(t, enableFailover, func(w *world) {
			from := w.store("3 orders", 2*time.Hour, backup.Info{Engine: movedVolume, Branch: 7, Generation: 2})
			at := w.store("4 orders", time.Hour, backup.Info{Engine: movedVolume, Branch: 7 + generation - 2, Generation: generation})
			w.recoverCluster()
			w.planFailover(from)
			w.state.assign(assigned("a")...)
			w.advance(time.Minute)
			if waits {
				w.wantWait(movedVolume, restoreLine(at))
			} else {
				w.wantContent(movedVolume, "4 orders")
			}
		})
	}
}
