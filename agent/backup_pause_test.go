package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

func TestPauseIsBounded(t *testing.T) {
	busy := backup.Changes{Any: true}
	large := backup.Changes{Any: true, Copied: 1 << 30}
	const remedy = "over 5s; in x-jaco-backup, add a dump, or set pause: true"
	for name, test := range map[string]struct {
		changes         backup.Changes
		running, paused time.Duration // how long a capture takes
		isAccepted      bool          // the file has pause: true

		drafts    int
		wantPause time.Duration // the longest
		problem   string
	}{
		"idle files":   {running: time.Second, drafts: 1},
		"busy files":   {changes: busy, paused: time.Second, drafts: 1, wantPause: time.Second},
		"many changes": {changes: large, paused: time.Second, drafts: 3, wantPause: time.Second},
		"too slow in the rehearsal": {
			changes: busy, running: time.Minute, paused: time.Minute, drafts: 1, problem: remedy,
		},
		"too slow in the pause": {
			changes: busy, paused: time.Minute, drafts: 1, wantPause: 5 * time.Second, problem: remedy,
		},
		"the remedy": {
			changes: busy, running: time.Minute, paused: time.Minute, isAccepted: true,
			drafts: 1, wantPause: time.Minute,
		},
	} {
		t.Run(name, func(t *testing.T) {
			view := backedUp(func(b *desired.VolumeBackup) {
				b.Pause = true
				b.HasMethod = test.isAccepted
			})
			withBackups(t, view, func(w *world) {
				w.archive.set(func() {
					w.archive.takes = 20 * time.Second // a slow target must not extend the pause
					w.archive.capture = func(isPaused bool) (backup.Changes, time.Duration) {
						if isPaused {
							return test.changes, test.paused
						}
						return test.changes, test.running
					}
				})
				paused := w.untilBackupEnds()
				b := w.backup()
				isRight := b.Saved.IsZero() == (test.problem != "") && strings.Contains(b.Problem, test.problem)
				if !isRight || w.archive.drafts != test.drafts || (paused-test.wantPause).Abs() > pausePollInterval {
					t.Errorf("%d drafts and a pause of %s, want %d and %s; record %+v",
						w.archive.drafts, paused, test.drafts, test.wantPause, b)
				}
				w.advance(10 * time.Second)
				w.expect("a=Running")
			})
		})
	}
}

const pausePollInterval = 250 * time.Millisecond

// untilBackupEnds waits for the result of the next backup, and returns how long replica a was paused.
func (w *world) untilBackupEnds() (paused time.Duration) {
	for end := time.Now().Add(2 * time.Hour); w.backup().Ended.IsZero() && time.Now().Before(end); {
		w.advance(pausePollInterval)
		w.archive.set(func() {
			if w.archive.paused["a"] {
				paused += pausePollInterval
			}
		})
	}
	return paused
}

// TestPauseIsRepeatedAfterAWrite unpauses the writer in the middle of the first pause.
func TestPauseIsRepeatedAfterAWrite(t *testing.T) {
	withBackups(t, backedUp(func(b *desired.VolumeBackup) { b.Pause = true }), func(w *world) {
		isFirst := true
		w.archive.set(func() {
			w.archive.capture = func(isPaused bool) (backup.Changes, time.Duration) {
				if isPaused && isFirst {
					isFirst = false
					w.engine.manually("unpauses", "a", func(c *fakeContainer) { c.Status = engine.StatusRunning })
					w.archive.write("jaco_shop_data", "4 orders")
				}
				return backup.Changes{Any: true}, 0
			}
		})
		w.advance(61 * time.Minute)
		w.expectStored("4 orders:read-back")
		w.expect("a=Running")
	})
}
