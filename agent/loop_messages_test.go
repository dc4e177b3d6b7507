package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// idleLoop returns a loop that is not running, so that a test can pass it messages directly.
func idleLoop(t *testing.T) *loop {
	t.Helper()
	a := &Agent{cfg: DefaultConfig("node-1", testCluster), Deps: MemoryDeps()}
	a.Engine, a.Reporter = &fakeHandle{}, &fakeState{}
	a.in, a.data = newInbox(), newDataKeeper(a)
	l := &loop{Agent: a, inspect: newInspector(nil, nil, nil)}
	l.reports = newReporter(nil, a.cfg, a.Log)
	l.exec = newExecutor(a, l.in.put)
	l.reset()
	return l
}

// known formats the loop's known containers.
func (l *loop) known() string {
	var out []string
	for _, id := range slices.Sorted(maps.Keys(l.containers)) {
		out = append(out, fmt.Sprintf("%s=%s", id, l.containers[id].Status))
	}
	return strings.Join(out, " ")
}

// TestReceiveOrder checks that the newest observation wins in any order of arrival, and that
// removed containers do not reappear.
func TestReceiveOrder(t *testing.T) {
	at := func(s int) time.Time { return noon.Add(time.Duration(s) * time.Second) }
	c := func(status engine.Status) *engine.Container {
		c := containerOf(replica("a", cluster.Running))
		c.Status = status
		return &c
	}
	list := func(s int, cs ...*engine.Container) engineListed {
		m := engineListed{at: at(s)}
		for _, c := range cs {
			m.containers = append(m.containers, *c)
		}
		return m
	}
	tests := []struct {
		name     string
		messages []message
		want     string
	}{
		{"listed", []message{list(1, c(engine.StatusRunning))}, "c-a=running"},
		{"newer inspection wins", []message{list(1, c(engine.StatusRunning)), inspected{"c-a", at(2), c(engine.StatusExited)}}, "c-a=exited"},
		{"older inspection loses", []message{list(2, c(engine.StatusExited)), inspected{"c-a", at(1), c(engine.StatusRunning)}}, "c-a=exited"},
		{"older inspection that found nothing loses", []message{list(2, c(engine.StatusRunning)), inspected{"c-a", at(1), nil}}, "c-a=running"},
		{"inspection that found nothing", []message{list(1, c(engine.StatusRunning)), inspected{"c-a", at(2), nil}}, ""},
		{"an older list loses", []message{inspected{"c-a", at(2), c(engine.StatusExited)}, list(1, c(engine.StatusRunning))}, "c-a=exited"},
		{"an older list without it loses", []message{inspected{"c-a", at(2), c(engine.StatusRunning)}, list(1)}, "c-a=running"},
		{"a newer list without it wins", []message{inspected{"c-a", at(1), c(engine.StatusRunning)}, list(2)}, ""},
		{"removed, then an older inspection", []message{
			list(1, c(engine.StatusRunning)), actionResult{gone: "c-a", at: at(3)}, inspected{"c-a", at(2), c(engine.StatusRunning)}}, ""},
		{"removed, then an older list", []message{
			list(1, c(engine.StatusRunning)), actionResult{gone: "c-a", at: at(3)}, list(2, c(engine.StatusRunning))}, ""},
		{"a container of another cluster", []message{
			inspected{"x", at(1), &engine.Container{ID: "x", Labels: map[string]string{engine.LabelCluster: "beef"}}}}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := idleLoop(t)
			for _, m := range tt.messages {
				l.receive(m)
			}
			if got := l.known(); got != tt.want {
				t.Errorf("known: %q, want %q", got, tt.want)
			}
		})
	}
}

// TestLateCreate checks that a container created by a cancelled start is inspected once the start
// has ended.
func TestLateCreate(t *testing.T) {
	l := idleLoop(t)
	l.update("a", func(m *memory) { m.busy = actStart })
	l.receive(engineEvent{engine.Event{Action: engine.ActionCreate, Container: "c-a", Replica: "a", Time: noon}})
	if _, ok := l.inspect.next(); ok {
		t.Error("the container was inspected during the start")
	}
	l.receive(actionResult{action: action{kind: actStart, key: "a"}, err: context.Canceled, cancelled: true})
	if id, ok := l.inspect.next(); !ok || id != "c-a" {
		t.Errorf("inspected %q, want c-a", id)
	}
}

// TestEndDuringAction checks that a container is inspected again if it exits between an action's
// inspection and the action's result.
func TestEndDuringAction(t *testing.T) {
	for _, kind := range []actionKind{actStart, actCheck, actRecheck} {
		l := idleLoop(t)
		running := containerOf(replica("a", cluster.Running))
		l.receive(engineListed{at: noon, containers: []engine.Container{running}})
		l.update("a", func(m *memory) { m.busy = kind })
		l.receive(engineEvent{engine.Event{Action: engine.ActionDie, Container: "c-a", Replica: "a", Time: noon.Add(2 * time.Second)}})
		l.receive(actionResult{action: action{kind: kind, key: "a", container: &running}, at: noon.Add(time.Second), container: &running})
		if id, ok := l.inspect.next(); !ok || id != "c-a" {
			t.Errorf("%s: inspected %q, want c-a", kind, id)
		}
		l.inspect.release("c-a")
		l.update("a", func(m *memory) { m.busy = kind })
		l.receive(actionResult{action: action{kind: kind, key: "a", container: &running}, at: noon.Add(3 * time.Second), container: &running})
		if id, ok := l.inspect.next(); ok {
			t.Errorf("%s: inspected %q again without a new event", kind, id)
		}
	}
}

// TestCancelledByTheEngine checks that an action that the loop did not cancel gets a backoff, even
// if its error is context.Canceled.
func TestCancelledByTheEngine(t *testing.T) {
	for _, givenUp := range []bool{false, true} {
		l := idleLoop(t)
		l.receive(actionResult{action: action{kind: actStart, key: "a"}, err: context.Canceled, cancelled: givenUp})
		if waits := !l.memory["a"].retryAt.IsZero(); waits == givenUp {
			t.Errorf("cancelled: %t, retry scheduled: %t", givenUp, waits)
		}
	}
}

// TestEngineBackRetriesAtOnce checks that backoffs are reset when the engine becomes reachable
// again.
func TestEngineBackRetriesAtOnce(t *testing.T) {
	l := idleLoop(t)
	l.update("a", func(m *memory) { m.failed, m.tries, m.retryAt = actStart, 9, noon.Add(time.Hour) })
	l.receive(engineLost{fmt.Errorf("gone: %w", engine.ErrUnavailable)})
	l.receive(engineListed{at: noon})
	if m := l.memory["a"]; !m.retryAt.IsZero() || m.failed != actStart {
		t.Errorf("retry at %v", m.retryAt)
	}
}

func TestEventSummary(t *testing.T) {
	at := func(s int) time.Time { return noon.Add(time.Duration(s) * time.Second) }
	event := func(s int, a engine.EventAction) engine.Event {
		return engine.Event{Action: a, Container: "c", Time: at(s)}
	}
	die := engine.Event{Action: engine.ActionDie, Container: "c", Time: at(3), ExitCode: 143}
	kill := func(signal int) engine.Event {
		return engine.Event{Action: engine.ActionKill, Container: "c", Time: at(2), Signal: signal}
	}
	tests := []struct {
		name   string
		busy   actionKind
		events []engine.Event
		want   eventSummary
	}{
		{"a crash", "", []engine.Event{die}, eventSummary{diedAt: at(3), dieReceived: true, exitCode: 143}},
		{"docker stop", "", []engine.Event{kill(15), die, event(4, engine.ActionStop)},
			eventSummary{anySignal: at(2), terminatingSignal: at(2), diedAt: at(3), dieReceived: true, exitCode: 143, stopped: true}},
		{"docker kill -s HUP", "", []engine.Event{kill(1)}, eventSummary{anySignal: at(2)}},
		{"docker pause", "", []engine.Event{event(1, engine.ActionPause)}, eventSummary{drift: "the container was paused manually"}},
		{"docker rename", "", []engine.Event{event(1, engine.ActionRename)}, eventSummary{drift: "the container was renamed manually"}},
		{"out of memory", "", []engine.Event{event(1, engine.ActionOOM), die}, eventSummary{oom: true, diedAt: at(3), dieReceived: true, exitCode: 143}},
		{"the agent's own stop is not drift", actRemove, []engine.Event{kill(15), die, event(4, engine.ActionStop)},
			eventSummary{dieReceived: true, exitCode: 143}},
		{"die event of a failed start", actStart, []engine.Event{event(1, engine.ActionCreate), die}, eventSummary{dieReceived: true}},
		{"killed during a start", actStart, []engine.Event{kill(9)},
			eventSummary{anySignal: at(2), terminatingSignal: at(2)}},
		{"irrelevant events", "", []engine.Event{event(5, engine.ActionHealth), event(1, engine.ActionStart)}, eventSummary{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := memory{busy: tt.busy}
			for _, e := range tt.events {
				m.recordEvent(e)
			}
			tt.want.container = "c"
			if diff := cmp.Diff(tt.want, m.events, cmp.AllowUnexported(eventSummary{})); diff != "" {
				t.Errorf("event summary (-want +got):\n%s", diff)
			}
		})
	}
}

func TestBackoff(t *testing.T) {
	c := DefaultConfig("n", "c")
	for tries, want := range map[int]time.Duration{
		1: time.Second, 2: 2 * time.Second, 6: 32 * time.Second, 7: time.Minute, 1000: time.Minute,
	} {
		if got := c.backoff(tries); got != want {
			t.Errorf("after %d attempts: %v, want %v", tries, got, want)
		}
	}
}

func TestConfig(t *testing.T) {
	if err := DefaultConfig("n", "c").Validate(); err != nil {
		t.Error(err)
	}
	for name, spoil := range map[string]func(*Config){
		"no node": func(c *Config) { c.Node = "" }, "no cluster": func(c *Config) { c.Cluster = "" },
		"no workers": func(c *Config) { c.Workers = 0 }, "no patience": func(c *Config) { c.RejectAfter = 0 },
		"no call timeout": func(c *Config) { c.CallTimeout = 0 }, "no pull time": func(c *Config) { c.PullTimeout = 0 },
		"negative delay": func(c *Config) { c.Coalesce = -1 }, "negative transient": func(c *Config) { c.Transient = -1 },
		"BackoffMax below BackoffMin": func(c *Config) { c.BackoffMax = c.BackoffMin - 1 },
	} {
		c := DefaultConfig("n", "c")
		spoil(&c)
		if c.Validate() == nil {
			t.Errorf("Validate accepted a config with %s", name)
		}
	}
	if _, err := New(Deps{}, DefaultConfig("n", "c")); err == nil {
		t.Error("New accepted empty Deps")
	}
}

// TestRefusedNodeStateDoesNotBlockReports checks that replica reports are sent even while the
// cluster refuses the node's status.
func TestRefusedNodeStateDoesNotBlockReports(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.mu.Lock()
		w.state.unknown = true
		w.state.mu.Unlock()
		w.state.assign(assigned("a")...)
		w.advance(20 * time.Second)
		w.expect("a=Running")
		w.state.mu.Lock()
		w.state.unknown = false
		w.state.mu.Unlock()
		w.advance(10 * time.Second)
		if n := w.log.count("node ready=true"); n != 1 {
			t.Errorf("the node's status was accepted %d times, want once", n)
		}
	})
}
