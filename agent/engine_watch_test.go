package agent

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestRemovalFails covers a manual removal that the engine fails to complete. There is no event for
// that, so only a repeated inspection detects it.
func TestRemovalFails(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		inWorld(t, "", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.engine.manually("docker rm -f", "a", func(c *fakeContainer) {
				w.engine.dieLocked(c, 137)
				c.Status = engine.StatusRemoving
			})
			if restarted {
				w.kill()
				w.start()
			}
			w.advance(5 * time.Second)
			w.expect("a=Running")
			w.engine.manually("its device is busy", "a", func(c *fakeContainer) { c.Status = engine.StatusExited })
			w.advance(5 * time.Second)
			w.expect("a=Failed")
		})
	}
}

// TestInspectionAfterStart checks that a replica reaches the right phase even if the inspection
// after its start fails or is slow.
func TestInspectionAfterStart(t *testing.T) {
	broken := fmt.Errorf("EOF: %w", engine.ErrUnavailable)
	t.Run("connections break", func(t *testing.T) {
		inWorld(t, "", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(100 * time.Millisecond)
			w.engine.set("connections break", func() { w.engine.faults["inspect"] = []error{broken, broken, broken} })
			w.state.stop("a")
			w.advance(10 * time.Second)
			w.expect("a=Stopped")
		})
	})
	t.Run("inspections fail for a while", func(t *testing.T) {
		inWorld(t, "", func(w *world) {
			w.engine.set("looks fail", func() {
				w.engine.faults["inspect"] = slices.Repeat([]error{errors.New("the engine has a bad day")}, 4)
			})
			w.state.assign(assigned("a")...)
			w.advance(20 * time.Second)
			w.expect("a=Running")
			if n := w.engine.began["a"]; n != 1 {
				t.Errorf("the container was started %d times, want 1", n)
			}
		})
	})
	t.Run("start succeeds after its response was lost", func(t *testing.T) {
		inWorld(t, "", func(w *world) {
			w.engine.set("the answer to the start is lost", func() { w.engine.faults["start"] = []error{broken} })
			w.state.assign(assigned("a")...)
			for w.log.count("engine  start a-c") == 0 {
				w.advance(10 * time.Millisecond)
			}
			w.engine.set("answers travel slowly", func() { w.engine.lag["inspect"] = time.Second })
			for seen := w.log.count("engine  inspect"); w.log.count("engine  inspect") == seen; {
				w.advance(10 * time.Millisecond)
			}
			w.engine.manually("the start comes through", "a", func(c *fakeContainer) {
				if err := w.engine.startLocked(c.ID); err != nil {
					t.Error(err)
				}
			})
			w.advance(10 * time.Second)
			w.expect("a=Running")
			if n := w.engine.began["a"]; n != 1 {
				t.Errorf("the container was started %d times, want 1", n)
			}
		})
	})
	t.Run("container is removed before the inspection returns", func(t *testing.T) {
		inWorld(t, "", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(10 * time.Millisecond)
			w.gate.set("closes after all", func() { w.gate.closed["jaco_shop_default"] = "its firewall is being made" })
			w.engine.set("answers travel slowly", func() { w.engine.lag["inspect"] = time.Second })
			w.advance(time.Second) // created, but not started
			w.state.stop("a")
			w.advance(100 * time.Millisecond)
			w.engine.manually("docker rm", "a", func(c *fakeContainer) { w.engine.removeLocked(c.ID) })
			w.advance(10 * time.Second)
			w.expect("a=Stopped")
		})
	})
}

// TestEngineHangs checks that an exit during an engine hang is detected soon after the hang ends.
func TestEngineHangs(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(5 * time.Second)
		w.engine.set("it hangs", func() { w.engine.stuck["inspect a-c"] = true })
		w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
		w.advance(12 * time.Second)
		w.engine.set("it answers again", func() { delete(w.engine.stuck, "inspect a-c") })
		w.advance(5 * time.Second)
		w.expect("a=Failed")
	})
}

// TestSlowVolumes checks that a slow volume listing neither delays container events nor overwrites
// newer volume events.
func TestSlowVolumes(t *testing.T) {
	inWorld(t, "", func(w *world) {
		old := engine.Volume{Name: "jaco_shop_old", Labels: map[string]string{engine.LabelCluster: testCluster, engine.LabelDeployment: "shop", engine.LabelVolume: "old"}}
		w.state.assign(assigned("a")...)
		w.engine.volume(engine.ActionCreate, old)
		w.advance(time.Second)
		w.engine.set("a plugin is slow", func() { w.engine.lag["list-volumes"] = 20 * time.Second })
		for range 3 {
			w.engine.volume(engine.ActionCreate, engine.Volume{Name: "other"})
		}
		w.advance(time.Second)
		w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
		w.engine.volume(engine.ActionDestroy, old)
		w.advance(time.Second)
		w.expect("a=Failed")
		w.advance(time.Minute)
		if got := w.state.volumes[old.Name].State; got != cluster.VolumeMissing {
			t.Errorf("the removed volume is %s, want missing", got)
		}
		if n := w.log.count("state   volumes"); n != 2 {
			t.Errorf("%d volume reports, want one for its creation and one for its removal", n)
		}
	})
}

// TestReplicaSurvivesEngineHang checks that a replica survives a
// temporary engine hang, and starts exactly once.
func TestReplicaSurvivesEngineHang(t *testing.T) {
	for _, op := range []string{"create", "start"} {
		for _, condition := range []desired.RestartCondition{desired.RestartAny, desired.RestartNone} {
			t.Run(fmt.Sprintf("%s, restart %s", op, condition), func(t *testing.T) {
				inWorld(t, "", func(w *world) {
					d := shop("1", 3)
					d.Services[0].Restart.Condition = condition
					w.state.accept(accepted(rev1, d, nil))
					call := map[string]string{"create": "create " + engine.ContainerName(assigned("a")[0]), "start": "start a-c"}[op]
					w.engine.set(op+" hangs", func() { w.engine.stuck[call] = true })
					w.state.assign(assigned("a")...)
					w.advance(40 * time.Second)
					if why := w.state.get("a").Reason; !strings.Contains(why, "Docker Engine did not respond within 30s") {
						t.Errorf("reason while the engine hangs: %q", why)
					}
					w.engine.set("it answers again", func() { delete(w.engine.stuck, call) })
					w.advance(time.Minute + slowEngineGrace)
					w.expect("a=Running")
					if begun := w.log.count("start a-c"); begun != 1 {
						t.Errorf("the container was started %d times, want 1:\n%s", begun, w.log)
					}
				})
			})
		}
	}
}

func TestSlowStartIsNoFailure(t *testing.T) {
	for _, op := range []string{"create", "start"} {
		inWorld(t, "", func(w *world) {
			w.state.accept(accepted(rev1, shop("1", 3), nil))
			w.engine.set(op+" is slow", func() { w.engine.lag[op] = 35 * time.Second })
			w.state.assign(assigned("a")...)
			w.advance(3 * time.Minute)
			if w.expect("a=Running"); w.engine.began["a"] != 1 {
				t.Errorf("with a slow %s, the container started %d times:\n%s", op, w.engine.began["a"], w.log)
			}
		})
	}
}
