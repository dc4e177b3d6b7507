package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// fakeLogFiles implements LogFiles in memory.
type fakeLogFiles struct {
	mu     sync.Mutex // guards the fields below
	saved  map[string][]engine.LogLine
	about  map[string]SavedLog
	pruned int
}

var _ LogFiles = (*fakeLogFiles)(nil)

func newFakeLogFiles() *fakeLogFiles {
	return &fakeLogFiles{saved: map[string][]engine.LogLine{}, about: map[string]SavedLog{}}
}

func (f *fakeLogFiles) Since() time.Time { return time.Now().Add(-24 * time.Hour) }

func (f *fakeLogFiles) Save(log SavedLog, read func(func(engine.LogLine) error) error) error {
	var lines []engine.LogLine
	if err := read(func(l engine.LogLine) error { lines = append(lines, l); return nil }); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.saved[log.Container], f.about[log.Container] = lines, log
	return nil
}

func (f *fakeLogFiles) Saved(deployment string) (logs []SavedLog, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, container := range slices.Sorted(maps.Keys(f.about)) {
		if f.about[container].Deployment == deployment {
			logs = append(logs, f.about[container])
		}
	}
	return logs, nil
}

func (f *fakeLogFiles) Read(_ context.Context, container string, since time.Time, line func(engine.LogLine) error) error {
	f.mu.Lock()
	lines, there := f.saved[container]
	f.mu.Unlock()
	if !there {
		return engine.ErrNotFound
	}
	for _, l := range lines {
		if !l.Time.Before(since) {
			if err := line(l); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *fakeLogFiles) Prune() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pruned++
	return nil
}

// saveLogs restarts the agent with log saving enabled.
func (w *world) saveLogs() {
	w.kill()
	w.saved = newFakeLogFiles()
	w.start()
}

// texts returns a container's saved lines, joined with "|".
func (f *fakeLogFiles) texts(container string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var texts []string
	for _, l := range f.saved[container] {
		texts = append(texts, l.Text)
	}
	return strings.Join(texts, "|")
}

// TestLogsAreSaved checks that the logs of stopped and crashed containers are saved on removal, and
// can be read by replica.
func TestLogsAreSaved(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.saveLogs()
		w.engine.set("all write", func() {
			for _, id := range []string{"a", "b"} {
				w.engine.logs[id] = []engine.LogLine{{Text: id + " begins", Time: time.Now()}, {Text: id + " ends", Time: time.Now().Add(time.Minute)}}
			}
		})
		w.state.assign(assigned("a", "b")...)
		w.advance(time.Second)
		w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 2) })
		w.advance(time.Second)
		gone := w.state.get("b")
		w.state.stop("b")
		w.advance(30 * time.Second)
		w.expect("a=Failed b=Stopped")
		for _, id := range []string{"a", "b"} {
			if got, want := w.saved.texts(id+"-c"), id+" begins|"+id+" ends"; got != want {
				t.Errorf("saved log of %s is %q, want %q", id, got, want)
			}
		}
		if about := w.saved.about["b-c"]; about.Deployment != "shop" || about.Service != "web" || about.Slot != gone.Slot || about.Replica != "b" {
			t.Errorf("metadata of b's saved log: %+v", about)
		}
		if got := w.lines("b", engine.LogOptions{Tail: 1}); got != "b ends" {
			t.Errorf("the last line of b is %q", got)
		}
		if w.saved.pruned == 0 {
			t.Error("expired logs were never pruned")
		}
	})
}

// TestDamagedLog checks that only a running replica gets the advice to restart, and that the readable lines are saved.
func TestDamagedLog(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.saveLogs()
		w.engine.set("the last record is incomplete", func() {
			w.engine.logs["a"] = []engine.LogLine{{Text: "no space left on device", Time: time.Now()}}
			w.engine.logsDamaged = true
		})
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		running := w.state.get("a")
		ended, job := running, running
		ended.Phase = cluster.Failed
		job.Due = time.Now()
		for _, test := range []struct {
			replica     cluster.Replica
			wantRestart bool
		}{{running, true}, {ended, false}, {job, false}} {
			err := w.agent.Logs(w.t.Context(), test.replica, engine.LogOptions{}, func(engine.LogLine) error { return nil })
			if !errors.Is(err, engine.ErrLogDamaged) || strings.Contains(err.Error(), "shop/web --restart") != test.wantRestart {
				t.Errorf("the error for %+v is %v", test.replica, err)
			}
		}

		w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
		w.advance(time.Second)
		if got := w.saved.texts("a-c"); got != "no space left on device" {
			t.Errorf("the saved log is %q", got)
		}
	})
}

// TestRemovalDoesNotWaitForLogs checks that a replica stops even if reading its log fails or hangs.
func TestRemovalDoesNotWaitForLogs(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.saveLogs()
		w.state.assign(assigned("a", "b")...)
		w.advance(time.Second)
		w.engine.set("logs hang or fail", func() {
			w.engine.stuck["logs a-c"] = true
			w.engine.faults["logs"] = []error{errors.New("configured logging driver does not support reading")}
		})
		w.state.stop("b")
		w.advance(2 * time.Second)
		w.state.stop("a")
		w.advance(saveTailTimeout + 2*time.Second)
		w.expect("a=Stopped b=Stopped")
		if len(w.saved.saved) != 0 {
			t.Errorf("unexpected saved logs: %v", w.saved.saved)
		}
	})
}

// longLog is the number of lines that writeLongLogs gives each replica. The engine takes 5 s to
// send them.
const longLog = 20 * saveTail

func (w *world) writeLongLogs(ids ...string) {
	lines := make([]engine.LogLine, longLog)
	for i := range lines {
		lines[i] = engine.LogLine{Text: strconv.Itoa(i + 1), Time: time.Now().Add(time.Duration(i))}
	}
	w.engine.set("all write much", func() {
		w.engine.logPace = 5 * time.Second / longLog
		for _, id := range ids {
			w.engine.logs[id] = lines
		}
	})
}

// expectSaved checks that exactly the last n lines of a long log were saved.
func (w *world) expectSaved(id string, n int) {
	w.t.Helper()
	got := strings.Split(w.saved.texts(id+"-c"), "|")
	if len(got) != n || got[n-1] != strconv.Itoa(longLog) {
		w.t.Errorf("log of %s has %d lines up to %q, want the last %d", id, len(got), got[len(got)-1], n)
	}
}

func (w *world) expectNoContainers() {
	w.t.Helper()
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	if n := len(w.engine.containers); n > 0 {
		w.t.Errorf("%d containers were not removed", n)
	}
}

// TestLongLogsDoNotDelayRemoval checks that long logs do not delay the removal of any container,
// because the next container on a volume waits for that removal.
func TestLongLogsDoNotDelayRemoval(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.saveLogs()
		ids := []string{"a", "b", "c", "d", "e", "f"} // more than maxConcurrentSaves
		w.state.accept(accepted(rev1, shop("1", len(ids)), nil))
		w.writeLongLogs(ids...)
		w.state.assign(assigned(ids...)...)
		w.advance(5 * time.Second)
		w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 2) })
		for _, id := range ids[1:] {
			w.state.stop(id)
		}
		w.advance(1500 * time.Millisecond)
		w.expect("a=Failed b=Stopped c=Stopped d=Stopped e=Stopped f=Stopped")
		w.expectNoContainers()
		for _, id := range ids {
			w.expectSaved(id, saveTail)
		}
		w.advance(saveTimeout)
		for _, id := range ids {
			w.expectSaved(id, longLog)
		}
	})
}

// TestEndOfLongLogStays checks that an interrupted read of a long log does not replace the saved
// tail.
func TestEndOfLongLogStays(t *testing.T) {
	for name, interrupt := range map[string]func(*world){
		"engine ends the stream at the removal": func(w *world) {
			w.engine.set("logs are cut", func() { w.engine.logsCut = true })
			w.state.stop("a")
		},
		"agent exits": func(w *world) {
			w.state.stop("a")
			w.advance(2 * time.Second)
			w.kill()
			w.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.saveLogs()
				w.writeLongLogs("a")
				w.state.assign(assigned("a")...)
				w.advance(time.Second)
				interrupt(w)
				w.advance(saveTimeout)
				w.expect("a=Stopped")
				w.expectSaved("a", saveTail)
			})
		})
	}
}
