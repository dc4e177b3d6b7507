package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// fakeCopies simulates copy passes, which take time but transfer nothing.
type fakeCopies struct {
	mu     sync.Mutex // guards the fields below
	fault  error
	takes  time.Duration
	passes []string // "last" or "while it runs"
}

func (f *fakeCopies) NewCopier(string, string, string) protection.Copier { return f }

func (*fakeCopies) CopyDirectory(context.Context, string, string) error { return errors.ErrUnsupported }

func (f *fakeCopies) Pass(ctx context.Context, _ uint64, last bool, told func(done, all int64)) (int64, error) {
	f.mu.Lock()
	takes, fault, what := f.takes, f.fault, "while it runs"
	if last {
		what = "last"
	}
	f.passes = append(f.passes, what)
	f.mu.Unlock()
	told(50, 100)
	if !wait.Sleep(ctx, takes) {
		return 0, ctx.Err()
	}
	return 100, fault
}

func (f *fakeCopies) set(takes time.Duration, fault error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.takes, f.fault = takes, fault
}

// Copy applies a copy report as the real state machine does.
func (s *fakeState) Copy(_ context.Context, r *cluster.ReportCopy) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.faultLocked(); err != nil {
		return err
	}
	v, known := s.volumes[r.DockerName]
	if !known || !v.IsFollowing() || v.Generation != r.Generation || r.Step == cluster.CopyWhole && v.Step != cluster.CopyLast {
		return cluster.ErrConflict
	}
	s.log.print("state", fmt.Sprintf("copy %d of %s: step %q, %d of %d %q", r.Generation, r.DockerName, r.Step, r.Copied, r.Size, r.Problem))
	if v.Step != r.Step {
		v.Step, v.SteppedAt = r.Step, time.Now()
	}
	v.Copied, v.Size, v.Problem = r.Copied, r.Size, r.Problem
	s.volumes[r.DockerName] = v
	s.changedLocked()
	return nil
}

// shopOn returns a view of shop that places its volume on node.
func shopOn(node string) *verified.View {
	d := onData("web")
	d.Volumes = []desired.Volume{{Name: "data", Node: node}}
	return accepted(rev1, d, nil)
}

const movedVolume = "jaco_shop_data"

func (w *world) record(v cluster.Volume) {
	v.DockerName, v.Deployment, v.Name, v.Service, v.Slot = movedVolume, "shop", "data", "web", 1
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.state.volumes[strings.TrimSuffix(movedVolume+"@"+v.Node, "@node-1")] = v // another node's record gets its own key
	w.state.changedLocked()
}

func (w *world) recorded() cluster.Volume {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	return w.state.volumes[movedVolume]
}

func withCopies(t *testing.T, node string, scenario func(*world)) {
	t.Helper()
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive, w.copies = newFakeArchive(), &fakeCopies{takes: time.Second}
		w.state.accept(shopOn(node))
		w.start()
		scenario(w)
	})
}

func copying(step cluster.CopyStep, generation uint64) cluster.Volume {
	return cluster.Volume{Node: "node-1", State: cluster.VolumeCopying, VolumeCopy: cluster.VolumeCopy{Generation: generation, Source: "node-2", Step: step, SteppedAt: time.Now()}}
}

// TestIncomingCopy checks that no replica starts on a volume until its copy is complete.
func TestIncomingCopy(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.copies.set(20*time.Second, nil)
		w.record(copying(cluster.CopyRuns, 7))
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(15 * time.Second)
		if v := w.recorded(); v.Step != cluster.CopyRuns || v.Copied != 50 || v.Size != 100 {
			t.Errorf("record during the first pass: %+v", v)
		}
		w.copies.set(time.Second, nil)
		w.advance(time.Minute)
		if v := w.recorded(); v.Step != cluster.CopyReady {
			t.Errorf("after the second pass: %+v", v)
		}
		if r := w.state.get("a"); r.Phase != cluster.Preparing || !strings.Contains(r.Reason, "is not the live copy for") {
			t.Errorf("on an incomplete copy, the replica is %s with reason %q", r.Phase, r.Reason)
		}
		w.record(copying(cluster.CopyLast, 7))
		w.advance(2 * time.Second)
		if v := w.recorded(); v.Step != cluster.CopyWhole || w.copies.passes[len(w.copies.passes)-1] != "last" {
			t.Errorf("after the last pass: %+v", v)
		}
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePresent, HasData: true, VolumeCopy: cluster.VolumeCopy{Generation: 7}})
		w.advance(time.Minute)
		w.expect("a=Running")
		if mark := w.engine.volumes[movedVolume].Mark; mark != (engine.CopyMark{Generation: 7}) {
			t.Errorf("unexpected mark %+v", mark)
		}
	})
}

func TestCopyAfterRename(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.changeState(func(s *fakeState) {
			target := copying(cluster.CopyRuns, 7)
			target.DockerName, target.Deployment, target.Name, target.Service, target.Slot = movedVolume, "former", "data", "web", 1
			s.volumes[movedVolume] = target
		})
		w.advance(time.Minute)
		if v := w.recorded(); v.Step != cluster.CopyReady {
			t.Errorf("the record is %+v", v)
		}
	})
}

// TestCopyIsNotMissed checks that a copy that completes before the next volume listing is not
// reported as missing.
func TestCopyIsNotMissed(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.advance(time.Second) // the first listing is done
		w.record(copying(cluster.CopyLast, 7))
		w.advance(2 * time.Second)
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePresent, HasData: true, VolumeCopy: cluster.VolumeCopy{Generation: 7}})
		w.advance(time.Minute)
		if v := w.recorded(); v.State != cluster.VolumePresent {
			t.Errorf("the volume is %s, want held", v.State)
		}
	})
}

// TestUnmarkedCopyIsPartial cancels a move after its volume was created but before it was marked.
// The volume must be reported as a partial copy.
func TestUnmarkedCopyIsPartial(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.advance(time.Second)
		w.engine.set("answers travel slowly", func() { w.engine.lag["ensure-volume"] = 5 * time.Second })
		w.record(copying(cluster.CopyRuns, 7))
		w.advance(time.Second)
		w.state.mu.Lock()
		delete(w.state.volumes, movedVolume)
		w.state.changedLocked()
		w.state.mu.Unlock()
		w.advance(time.Minute)
		if v := w.recorded(); v.State != cluster.VolumeCopying {
			t.Errorf("the volume is %s, want copying", cmp.Or(v.State, "not known"))
		}
	})
}

// TestNoStartOnIncompleteCopy checks that no replica starts on an incomplete copy, even if the
// leader records it as complete.
func TestNoStartOnIncompleteCopy(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.record(copying(cluster.CopyRuns, 7))
		w.advance(5 * time.Second)
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePresent, HasData: true, VolumeCopy: cluster.VolumeCopy{Generation: 7}})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Minute)
		if r := w.state.get("a"); r.Phase != cluster.Preparing || !strings.Contains(r.Reason, "is an incomplete copy") {
			t.Errorf("the replica is %s with reason %q, want it to wait", r.Phase, r.Reason)
		}
	})
}

// TestFailedCopyIsRetried checks that a failed pass is reported and retried.
func TestFailedCopyIsRetried(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.copies.set(time.Second, errors.New("the disk has no room for the copy"))
		w.record(copying(cluster.CopyLast, 7))
		w.advance(2 * time.Second)
		if v := w.recorded(); v.Step != cluster.CopyRuns || !strings.Contains(v.Problem, "no room") {
			t.Errorf("after a failure: %+v", v)
		}
		w.copies.set(time.Second, nil)
		w.advance(2 * time.Minute)
		if v := w.recorded(); v.Step != cluster.CopyReady || v.Problem != "" {
			t.Errorf("after the retry: %+v", v)
		}
	})
}

// TestCommitEndsCopyBackoff checks that a failed copy is retried as soon as a commit arrives, which may be its remedy.
func TestCommitEndsCopyBackoff(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.copies.set(time.Second, errors.New("the copy may be out of date"))
		w.record(copying(cluster.CopyRuns, 7))
		w.advance(10 * time.Minute)
		w.copies.set(time.Second, nil)
		w.state.accept(shopOn("node-1"))
		w.advance(3 * time.Second)
		if v := w.recorded(); v.Step != cluster.CopyReady {
			t.Errorf("after the commit: %+v", v)
		}
	})
}

// TestServeVolume checks that a volume is served only to the node that an accepted revision
// names, and that the final pass waits for writers to end.
func TestServeVolume(t *testing.T) {
	withCopies(t, "node-2", func(w *world) {
		give := func(node string, generation uint64, last bool) (given bool, err error) {
			err = w.agent.ServeVolume(w.t.Context(), node, movedVolume, generation, last, func(string) error {
				given = true
				w.advance(20 * time.Second)
				return nil
			})
			return given, err
		}
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Second)
		w.expect("a=Running")
		if _, err := give("node-3", 7, false); !errors.Is(err, protection.ErrMoveNotAccepted) {
			t.Errorf("request from a node that no revision names: %v, want protection.ErrMoveNotAccepted", err)
		}
		away := copying(cluster.CopyRuns, 7)
		away.Node, away.Source = "node-3", "node-1"
		w.record(away)
		if given, err := give("node-3", 7, false); given || !errors.Is(err, protection.ErrMoveNotAccepted) {
			t.Errorf("with only the leader's record: served %t, error %v; want a refusal", given, err)
		}
		w.state.mu.Lock()
		delete(w.state.volumes, movedVolume+"@node-3")
		w.state.mu.Unlock()
		away.Node = "node-2"
		w.record(away)
		if given, err := give("node-2", 7, false); err != nil || !given {
			t.Errorf("while the service runs: served %t, error %v", given, err)
		}
		if given, err := give("node-2", 7, true); err == nil || given {
			t.Error("the final pass was served before the service was asked to stop")
		}
		away.Step = cluster.CopyLast
		w.record(away)
		stopped := time.AfterFunc(10*time.Second, func() { w.state.stop("a") })
		defer stopped.Stop()
		began := time.Now()
		w.state.assign(assignmentOf("web", "b", 1)) // an honest leader would not assign this now
		if given, err := give("node-2", 7, true); err != nil || !given || time.Since(began) < 30*time.Second {
			t.Errorf("final pass: served %t after %s, error %v", given, time.Since(began), err)
		}
		w.advance(time.Minute)
		if r := w.state.get("b"); r.Phase.Live() || !strings.Contains(r.Reason, "is being moved to node node-2") {
			t.Errorf("a new replica during the move is %s with reason %q", r.Phase, r.Reason)
		}
		w.expectSingleWriter()
	})
}

// TestFinalPassWaitsForACancelledStart stops a replica while the engine is starting its container. The engine
// completes that start although the agent has cancelled the request, so the container can still write.
func TestFinalPassWaitsForACancelledStart(t *testing.T) {
	withCopies(t, "node-2", func(w *world) {
		w.engine.set("the engine is slow", func() {
			w.engine.startDelay = 4 * time.Second
			w.engine.faults["remove"] = []error{engine.ErrConflict, engine.ErrConflict} // as for a container that starts
		})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Second)
		w.expectContainers("a")

		away := copying(cluster.CopyLast, 7)
		away.Node, away.Source = "node-2", "node-1"
		w.record(away)
		w.state.stop("a")
		err := w.agent.ServeVolume(w.t.Context(), "node-2", movedVolume, 7, true, func(string) error {
			w.expectContainers()
			return nil
		})
		if err != nil {
			t.Errorf("final pass: %v", err)
		}
		w.advance(time.Minute)
	})
}
