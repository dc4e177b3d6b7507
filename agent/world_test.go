package agent

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/agent/checkout"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/rig/bubble"
)

// world is a cluster of one node in virtual time.
type world struct {
	t       *testing.T
	log     *journal
	engine  *fakeEngine
	gate    *fakeGate
	traffic *fakeTraffic
	state   *fakeState
	keys    *fakeKeys
	files   *fakeFiles
	written *fakeFiles // the last ones of containers
	saved   *fakeLogFiles
	mounted *checkout.Directory
	ready   chan struct{}
	images  Images              // with pulled, of the agents that are started from now on
	pulled  PulledImages        // both nil: they remove none
	archive *fakeArchive        // likewise; nil: there are no backups
	copies  *fakeCopies         // likewise; nil: no volume comes here
	whole   *fakeCluster        // likewise; nil: the node has no part of the cluster's state
	contact *fakeContact        // likewise; nil: nobody knows of one
	wrap    func(Engine) Engine // likewise; nil: the agent uses the fake engine directly
	agent   *Agent              // that was started last
	coming  func(*cluster.ImageBeat)
	// requested verifies tags for the agents that are started from now on; nil refuses all.
	requested func(*cluster.RunRequest) error
	// turnedOff is what the next one is told of the machine's last end.
	turnedOff []string
	kill      func() // the agent that runs, as kill -9 does; nil when none does
}

// inWorld runs a scenario with an agent that is up, and compares what was
// printed with a golden file unless its name is empty.
func inWorld(t *testing.T, name string, scenario func(w *world)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		log := &journal{began: time.Now()}
		ready := make(chan struct{})
		close(ready)
		w := &world{
			t: t, log: log, engine: newFakeEngine(log), gate: newFakeGate(log), traffic: newFakeTraffic(log), ready: ready, keys: &fakeKeys{}, files: &fakeFiles{held: map[string][]SecretFile{}}, written: &fakeFiles{held: map[string][]SecretFile{}},
			mounted: checkout.New(filepath.Join(t.TempDir(), "files")),
			state: &fakeState{log: log, replicas: map[string]cluster.Replica{},
				changed: make(chan struct{}), view: accepted(rev1, shop("1", 3), nil),
				format: cluster.FormatVolumes, volumes: map[string]cluster.Volume{}, told: true},
		}
		w.start()
		synctest.Wait()
		scenario(w)
		w.kill()
		w.engine.mu.Lock()
		doubled := w.engine.doubled
		w.engine.cutStreamsLocked()
		w.engine.mu.Unlock()
		if len(doubled) > 0 {
			t.Errorf("replicas with two containers: %v", doubled)
		}
		if name != "" {
			golden(t, "loop/"+name+".txt", log.String())
		}
	})
}

// start brings up a new process.
func (w *world) start() {
	handle := &fakeHandle{fakeEngine: w.engine, dead: make(chan struct{})}
	deps := Deps{Engine: handle, State: w.state, Views: w.state, Reporter: w.state, Gate: w.gate, Traffic: w.traffic,
		Keys: w.keys, SecretFiles: w.files, Files: w.mounted, LastLines: w.written, Images: w.images, Pulled: w.pulled, TurnedOff: w.turnedOff, Ready: w.ready, Log: slog.New(slog.DiscardHandler), Misbehaviour: w.state.blame, Coming: w.coming, Requested: w.requested}
	if w.saved != nil {
		deps.SavedLogs = w.saved
	}
	if w.archive != nil {
		deps.Archive, deps.Data = w.archive, fakeData{handle, w.archive}
		if w.copies != nil {
			deps.Copies = w.copies
		}
		if w.whole != nil {
			deps.Cluster = w.whole
		}
	}
	if w.wrap != nil {
		deps.Engine = w.wrap(handle)
	}
	if w.contact != nil {
		deps.Contact = w.contact
	}
	a, err := New(deps, DefaultConfig("node-1", testCluster))
	if err != nil {
		w.t.Fatal(err)
	}
	w.agent = a
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	w.kill = func() {
		close(handle.dead)
		cancel()
		if err := <-ended; err != nil {
			w.t.Errorf("the agent ended with %v", err)
		}
		w.log.print("world", "agent killed")
		w.kill = nil
	}
}

// pass lets virtual time go by.
func (w *world) pass(d time.Duration) {
	<-time.After(d) // virtual
	synctest.Wait()
}

// phases renders what the state records of all replicas.
func (w *world) phases() string {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	var out []string
	for _, id := range slices.Sorted(maps.Keys(w.state.replicas)) {
		out = append(out, id+"="+string(w.state.replicas[id].Phase))
	}
	return strings.Join(out, " ")
}

func (w *world) expect(want string) {
	w.t.Helper()
	if got := w.phases(); got != want {
		w.t.Errorf("phases: %s, want %s", got, want)
	}
}
