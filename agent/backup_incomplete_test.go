package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
)

func TestBackupWithUnlistedRepository(t *testing.T) {
	withBackups(t, backedUp(nil), func(w *world) {
		w.store("old", 48*time.Hour, backup.Info{})
		w.archive.mu.Lock()
		w.archive.unlisted = "old"
		w.archive.mu.Unlock()
		w.advance(25 * time.Hour)
		if b := w.backup(); b.Problem != "" || b.Proved.IsZero() || b.Warning(cluster.BackupOlderUnlisted) == nil {
			t.Errorf("got %+v, want a verified backup with a warning", b)
		}
	})
}

// TestRestoreWithUnlistedRepository checks that a restore never takes another backup in place of
// one that cannot be listed.
func TestRestoreWithUnlistedRepository(t *testing.T) {
	for unlisted, want := range map[string]string{"older": "planned", "planned": ""} {
		withRestore(t, enableFailover, func(w *world) {
			w.store("older", 2*time.Hour, backup.Info{Branch: 7})
			planned := w.store("planned", time.Hour, backup.Info{Branch: 7})
			w.archive.unlisted = unlisted
			w.planFailover(planned)
			w.state.assign(assigned("a")...)
			w.advance(time.Minute)
			if got, _ := w.content(movedVolume); got != want {
				t.Errorf("failover with %q unlisted: restored %q, want %q", unlisted, got, want)
			}
		})
	}
	withRestore(t, restoresLatest, func(w *world) {
		w.store("older", 2*time.Hour, backup.Info{})
		w.store("newest", time.Hour, backup.Info{})
		w.archive.unlisted = "newest"
		w.plan(latestVolume)
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantNoVolume(latestVolume)
	})
}
