package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// TestStopAll simulates a reboot. Containers that the shutdown stopped must not count as
// successful, even with exit code 0.
func TestStopAll(t *testing.T) {
	inWorld(t, "", func(w *world) {
		for i, id := range []string{"a", "b", "c"} {
			r := replica(id, cluster.Assigned)
			r.Slot = i + 1
			w.state.assign(r)
		}
		w.advance(2 * time.Second)
		w.engine.set("c has ended", func() { w.engine.dieLocked(w.engine.containers["c-c"], 1) })
		w.kill()

		var stopped []string
		began := time.Now()
		eng := &fakeHandle{fakeEngine: w.engine, dead: make(chan struct{})}
		w.engine.set("containers take 5 s to end", func() { w.engine.grace = 5 * time.Second })
		err := StopAll(w.t.Context(), eng, func(ids []string, longest time.Duration) {
			stopped = ids
			if longest < 10*time.Second || longest > time.Minute {
				t.Errorf("maximum duration is %s with a grace period of 10 s", longest)
			}
		})
		if took := time.Since(began); err != nil || took > 6*time.Second || !slices.Equal(stopped, []string{"a-c", "b-c"}) {
			t.Fatalf("%v: %v after %s", err, stopped, took)
		}
		w.engine.set("both ended well", func() {
			for _, c := range w.engine.containers {
				if c.Status == engine.StatusRunning {
					t.Errorf("container %s is still running", c.ID)
				}
				c.ExitCode = 0
			}
		})

		w.turnedOff = stopped
		w.start()
		w.advance(2 * time.Second)
		got := ""
		for _, id := range []string{"a", "b", "c"} {
			r := w.state.get(id)
			got += fmt.Sprintf("%s %s %d %s\n", id, r.Phase, r.ExitCode, r.Reason)
		}
		const with = "stopped by a shutdown of Docker or the machine, exited with code 0\n"
		if got != "a Failed 137 "+with+"b Failed 137 "+with+"c Failed 0 exited with code 0\n" {
			t.Errorf("after the boot:\n%s", got)
		}
	})
}

// TestRebootedNodeNamesEndedReplicas covers the time in which a node is Ready again, but has not caught up with the log.
func TestRebootedNodeNamesEndedReplicas(t *testing.T) {
	inWorld(t, "", func(w *world) {
		for i, id := range []string{"a", "b"} {
			r := replica(id, cluster.Assigned)
			r.Slot = i + 1
			w.state.assign(r)
		}
		w.advance(2 * time.Second)
		w.kill()
		w.engine.set("a has ended", func() { w.engine.dieLocked(w.engine.containers["a-c"], 137) })
		w.ready = make(chan struct{})
		w.start()
		w.advance(time.Second)
		if got := w.agent.Unreported(); !slices.Equal(got, []string{"a"}) {
			t.Errorf("before the report, the unreported replicas are %q, want a", got)
		}
		close(w.ready)
		w.advance(2 * time.Second)
		if got := w.agent.Unreported(); len(got) > 0 || w.state.get("a").Phase != cluster.Failed {
			t.Errorf("after the report, the unreported replicas are %q, and the phases are %s", got, w.phases())
		}
	})
}
