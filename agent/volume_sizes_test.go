package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// sizedEngine reports one size for every volume, and counts the measurements.
type sizedEngine struct {
	engine.Engine
	takes       time.Duration
	size, calls atomic.Int64
	isEmpty     atomic.Bool
}

func (e *sizedEngine) VolumeSize(ctx context.Context, _ string) (int64, error) {
	e.calls.Add(1)
	wait.Sleep(ctx, e.takes)
	return e.size.Load(), ctx.Err()
}

func (e *sizedEngine) IsVolumeEmpty(context.Context, string) (bool, error) {
	return e.isEmpty.Load(), nil
}

// startOnVolume starts a replica on an empty volume that engine measures.
func (w *world) startOnVolume(eng *sizedEngine) {
	eng.size.Store(4 << 10)
	w.kill()
	w.wrap = func(e engine.Engine) engine.Engine { eng.Engine = e; return eng }
	w.start()
	w.state.accept(accepted(rev1, onData("web"), nil))
	w.state.assign(assignmentOf("web", "a", 1))
}

func (w *world) recordedSize() int64 {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	return w.state.volumes["jaco_shop_data"].Size
}

func TestVolumeSizeFollowsGrowth(t *testing.T) {
	inWorld(t, "", func(w *world) {
		eng := &sizedEngine{}
		w.startOnVolume(eng)
		w.advance(25 * time.Second)
		for _, step := range []struct {
			what       string
			size, want int64
			within     time.Duration
		}{
			{"the database is initialized", 39 << 20, 39 << 20, 35 * time.Second},
			{"a small change is not logged", 41 << 20, 39 << 20, 24 * time.Hour},
			{"it grows after an idle day", 1 << 30, 1 << 30, idleMeasureInterval},
			{"it keeps growing", 2 << 30, 2 << 30, idleMeasureInterval},
		} {
			eng.size.Store(step.size)
			w.advance(step.within)
			if got := w.recordedSize(); got != step.want {
				t.Errorf("%s: size %d, want %d", step.what, got, step.want)
			}
		}

		w.state.stop("a")
		w.advance(time.Minute)
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(25 * time.Second)
		eng.size.Store(4 << 30)
		w.advance(35 * time.Second)
		if got := w.recordedSize(); got != 4<<30 {
			t.Errorf("a minute after the replica was replaced: size %d", got)
		}
	})
}

func TestEmptyVolumeIsReported(t *testing.T) {
	inWorld(t, "", func(w *world) {
		eng := &sizedEngine{}
		eng.isEmpty.Store(true)
		w.startOnVolume(eng)
		for _, want := range []bool{true, false} {
			w.advance(2 * time.Hour)
			eng.isEmpty.Store(want)
			w.advance(emptyMeasureInterval + time.Second)
			w.changeState(func(s *fakeState) {
				if got := s.volumes["jaco_shop_data"].Empty; got != want {
					t.Errorf("the record has Empty = %t, want %t", got, want)
				}
			})
		}
	})
}

func TestEmptyVolumeIsMeasuredAfterItsWriterStops(t *testing.T) {
	inWorld(t, "", func(w *world) {
		eng := &sizedEngine{}
		eng.isEmpty.Store(true)
		w.startOnVolume(eng)
		w.advance(2 * time.Hour)
		for calls := eng.calls.Load(); eng.calls.Load() == calls; {
			w.advance(time.Second)
		}
		eng.isEmpty.Store(false)
		w.state.stop("a")
		w.advance(emptyMeasureInterval / 2)
		w.changeState(func(s *fakeState) {
			if s.volumes["jaco_shop_data"].Empty {
				t.Error("the volume is still reported as empty")
			}
		})
	})
}

func TestIdleVolumeIsRarelyMeasured(t *testing.T) {
	inWorld(t, "", func(w *world) {
		eng := &sizedEngine{}
		w.startOnVolume(eng)
		w.advance(2 * time.Hour)
		eng.calls.Store(0)
		w.advance(10 * time.Hour)
		if n := eng.calls.Load(); n > 10 {
			t.Errorf("%d measurements in 10 idle hours", n)
		}
		w.state.stop("a")
		w.advance(2 * time.Hour)
		eng.calls.Store(0)
		w.advance(10 * time.Hour)
		if n := eng.calls.Load(); n > 0 {
			t.Errorf("%d measurements of a volume without a writer", n)
		}
	})
}

func TestLargeVolumeIsRarelyMeasured(t *testing.T) {
	inWorld(t, "", func(w *world) {
		eng := &sizedEngine{takes: 30 * time.Second}
		w.startOnVolume(eng)
		w.advance(10 * time.Minute)
		if n := eng.calls.Load(); n != 1 {
			t.Errorf("%d measurements of 30s each in 10 minutes, want 1", n)
		}
	})
}
