package agent

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// composeEngine has the containers of the Compose project "shop", and possibly its cutover volume.
type composeEngine struct {
	engine.Engine
	states []engine.Status
	marked bool
}

func (e *composeEngine) ListAll(context.Context) (all []engine.Container, _ error) {
	for _, state := range e.states {
		all = append(all, engine.Container{Status: state, Labels: map[string]string{"com.docker.compose.project": "shop"}})
	}
	other := engine.Container{Status: engine.StatusRunning, Labels: map[string]string{"com.docker.compose.project": "blog"}}
	return slices.Insert(all, 0, other), nil
}

func (e *composeEngine) FindVolume(_ context.Context, name string) error {
	if e.marked && name == cluster.CutoverVolume("shop") {
		return nil
	}
	return engine.ErrNotFound
}

func TestCutoverGate(t *testing.T) {
	running, stopped := []engine.Status{engine.StatusExited, engine.StatusRunning}, []engine.Status{engine.StatusExited}
	store := &memoryProjects{}
	for _, step := range []struct {
		name   string
		engine composeEngine
		open   bool
	}{
		{"another node", composeEngine{}, true},
		{"before the cutover", composeEngine{states: running}, false},
		{"docker compose stop", composeEngine{states: stopped}, false},
		{"docker compose down", composeEngine{}, false},
		{"a container that the cutover did not stop", composeEngine{states: running, marked: true}, false},
		{"during the check", composeEngine{states: stopped, marked: true}, true},
		{"undone", composeEngine{states: stopped}, false},
		{"during the second check", composeEngine{states: stopped, marked: true}, true},
		{"finished", composeEngine{}, true},
	} {
		gate := &cutoverGate{store: store} // the node reboots before each step
		remedy, err := gate.remedy(t.Context(), &step.engine, "shop")
		if err != nil || (remedy == "") != step.open {
			t.Errorf("%s: got the remedy %q and the error %v, want open=%t", step.name, remedy, err, step.open)
		}
	}
}

func TestSlowStartDoesNotAskForTheCutoverAgain(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.kill()
		w.configure = func(d *Deps) { d.AwaitedProjects = &memoryProjects{names: []string{"old"}} }
		w.start()
		d := shop("1", 1)
		d.Replaces = "old"
		w.state.accept(accepted(rev1, d, nil))
		w.state.assign(assigned("a")...)
		asksForCutover := func() bool { return strings.Contains(w.state.get("a").Reason, "cutover.sh") }
		if w.advance(10 * time.Second); !asksForCutover() {
			t.Errorf("before the cutover, the reason is %q", w.state.get("a").Reason)
		}

		w.engine.set("the cutover", func() {
			w.engine.volumes[cluster.CutoverVolume("old")] = engine.Volume{}
			w.engine.lag["create"], w.engine.lag["start"] = 5*time.Second, 5*time.Second
		})
		for range 10 {
			if w.advance(2 * time.Second); asksForCutover() {
				t.Errorf("the replica is %s, and still asks for the cutover", w.state.get("a").Phase)
			}
		}
		w.expect("a=Running")
	})
}

// memoryProjects implements AwaitedProjects.
type memoryProjects struct{ names []string }

func (m *memoryProjects) Load() ([]string, error) { return m.names, nil }

func (m *memoryProjects) Save(names []string) error {
	m.names = names
	return nil
}
