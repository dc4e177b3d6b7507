package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// eventsOf returns the messages of the recorded events of a type.
func (w *world) eventsOf(kind cluster.EventType) (messages []string) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	for _, e := range w.state.events {
		if e.Type == kind {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

func TestOOMKills(t *testing.T) {
	proc := fstest.MapFS{}
	kills := OOMKills{Proc: proc}
	if kills.Recent(noon) {
		t.Error("a kernel without the count has killed a process")
	}
	for _, step := range []struct {
		at    time.Duration
		count int
		want  bool
	}{{0, 4, false}, {time.Hour, 5, true}, {time.Hour + 50*time.Second, 5, true}, {2 * time.Hour, 5, false}} {
		proc["vmstat"] = &fstest.MapFile{Data: fmt.Appendf(nil, "pgfault 9\noom_kill %d\nnuma_hit 3\n", step.count)}
		if got := kills.Recent(noon.Add(step.at)); got != step.want {
			t.Errorf("%+v: Recent = %t", step, got)
		}
	}
}

// Docker sends no oom event when the whole machine runs out of memory.
func TestKillForTheMachinesMemory(t *testing.T) {
	for _, test := range []struct {
		hasKilled bool
		code      int
		want      cluster.ReplicaReason
	}{{true, 137, cluster.ReplicaOutOfMemory}, {true, 1, ""}, {false, 137, ""}} {
		inWorld(t, "", func(w *world) {
			w.kill()
			w.configure = func(d *Deps) { d.RecentOOMKill = func(time.Time) bool { return test.hasKilled } }
			w.start()
			w.state.assign(assigned("a")...)
			w.advance(2 * time.Second)
			w.engine.manually("exit of", "a", func(c *fakeContainer) { w.engine.dieLocked(c, test.code) })
			w.advance(5 * time.Second)
			crash := strings.Join(w.eventsOf(cluster.EventReplicaCrashed), "\n")
			isOOM := test.want == cluster.ReplicaOutOfMemory
			if r := w.state.get("a"); (r.ReasonCode == cluster.ReplicaOutOfMemory) != isOOM ||
				strings.Contains(crash, "machine's memory") != isOOM {
				t.Errorf("%+v: the code is %q, and the event %q", test, r.ReasonCode, crash)
			}
		})
	}
}

func TestBootIsAnEvent(t *testing.T) {
	const powerLoss = "node node-1 has booted after a power loss or a crash, which stopped 1 container"
	for name, test := range map[string]struct {
		code      int
		turnedOff []string
		want      []string
	}{
		"a power cut": {exitPowerLost, nil, []string{powerLoss}},
		"a reboot": {0, []string{"a-c"},
			[]string{"node node-1 has booted after a shutdown, which stopped 1 container"}},
		"a crash": {1, nil, nil},
	} {
		inWorld(t, "", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(2 * time.Second)
			w.kill()
			w.engine.set("a has ended", func() { w.engine.dieLocked(w.engine.containers["a-c"], test.code) })
			w.turnedOff = test.turnedOff
			w.ready = make(chan struct{})
			w.start()
			w.advance(time.Second)
			close(w.ready) // the state loads after the first listing
			w.advance(time.Minute)
			if got := w.eventsOf(cluster.EventBooted); !slices.Equal(got, test.want) {
				t.Errorf("%s: events = %q, want %q", name, got, test.want)
			}
		})
	}
}

// An engine without live-restore stops its containers some seconds before it exits.
func TestSlowEngineShutdownIsNoDrift(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(2 * time.Second)
		w.engine.set("the engine begins to shut down", func() { w.engine.stopLocked("a-c") })
		w.advance(10 * time.Second)
		w.engine.set("the engine exits", func() {
			w.engine.down = true
			w.engine.cutStreamsLocked()
		})
		w.advance(2 * time.Second)
		w.engine.set("the engine comes up", func() { w.engine.down = false })
		w.advance(5 * time.Second)
		drift := w.eventsOf(cluster.EventDriftCorrected)
		if r := w.state.get("a"); !strings.Contains(r.Reason, "shutdown of Docker") || len(drift) > 0 {
			t.Errorf("the reason is %q, with the drift %q", r.Reason, drift)
		}
	})
}

func TestContainerOfLostMachineIsNoDrift(t *testing.T) {
	for isRecovered, wantDrift := range map[bool]int{true: 0, false: 1} {
		inWorld(t, "", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(2 * time.Second)
			w.kill()
			w.engine.set("the container is gone", func() { w.engine.removeLocked("a-c") })
			w.state.mu.Lock()
			w.state.meta = &cluster.Meta{Recovered: isRecovered, ActionsFrom: w.state.replicas["a"].CreatedAt.Add(time.Hour)}
			w.state.mu.Unlock()
			w.start()
			w.advance(5 * time.Second)
			w.expect("a=Failed")
			if drift := w.eventsOf(cluster.EventDriftCorrected); len(drift) != wantDrift {
				t.Errorf("recovered=%t: the drift is %q", isRecovered, drift)
			}
		})
	}
}
