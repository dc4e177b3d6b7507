package agent

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/agent/checkout"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// world is a one-node test cluster in virtual time. Changes to its optional dependencies take
// effect at the next start.
type world struct {
	t            *testing.T
	log          *journal
	engine       *fakeEngine
	gate         *fakeGate
	traffic      *fakeTraffic
	state        *fakeState
	keys         *fakeKeys
	files        *fakeFiles
	lastLines    *fakeFiles // the last lines of containers
	saved        *fakeLogFiles
	mounted      *checkout.Directory
	ready        chan struct{}
	images       engine.Images                     // optional
	pulled       images.PulledImages               // optional
	archive      *fakeArchive                      // optional
	copies       *fakeCopies                       // optional
	clusterState *fakeCluster                      // optional
	contact      *fakeContact                      // optional
	host         engine.HostPaths                  // optional
	wrap         func(engine.Engine) engine.Engine // optional; wraps the fake engine
	agent        *Agent                            // the most recently started agent
	coming       func(*liveness.PrefetchStatus)
	// requested verifies tags. If it is nil, all tags are refused.
	requested func(*cluster.TagRequest) error
	// configure, if set, changes the dependencies of the next agent.
	configure func(*Deps)
	// turnedOff is passed to the next agent as Deps.StoppedAtShutdown.
	turnedOff []string
	kill      func() // kills the running agent, like kill -9; nil if none is running
}

// inWorld runs a scenario with a running agent. Unless name is empty, it compares the journal with
// the golden file of that name.
func inWorld(t *testing.T, name string, scenario func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log := &journal{began: time.Now()}
		ready := make(chan struct{})
		close(ready)
		w := &world{
			t: t, log: log, engine: newFakeEngine(log), gate: newFakeGate(log), traffic: newFakeTraffic(log), ready: ready, keys: &fakeKeys{}, files: &fakeFiles{held: map[string][]SecretFile{}}, lastLines: &fakeFiles{held: map[string][]SecretFile{}},
			mounted: checkout.New(filepath.Join(t.TempDir(), "files")),
			state: &fakeState{log: log, replicas: map[string]cluster.Replica{},
				changed: make(chan struct{}), view: accepted(rev1, shop("1", 3), nil),
				volumes: map[string]cluster.Volume{}, told: true},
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
		w.advance(time.Second) // ends the engine calls that were in flight at the kill
	})
}

// newDeps returns the dependencies of a new agent. The world's optional values replace those of MemoryDeps.
func (w *world) newDeps(handle *fakeHandle) Deps {
	deps := MemoryDeps()
	deps.Engine, deps.Ready = handle, w.ready
	deps.State, deps.Views, deps.Reporter = w.state, w.state, w.state
	deps.Gate, deps.Traffic, deps.Keys = w.gate, w.traffic, w.keys
	deps.SecretFiles, deps.Files, deps.LastLines = w.files, w.mounted, w.lastLines
	deps.StoppedAtShutdown = func() []string { return w.turnedOff }
	deps.Misbehaviour = w.state.blame
	if w.images != nil {
		deps.Images, deps.Pulled = w.images, w.pulled
	}
	if w.coming != nil {
		deps.ReportPrefetch = w.coming
	}
	if w.requested != nil {
		deps.VerifyTag = w.requested
	}
	deps.SavedLogs = discardedLogs{deps.SavedLogs}
	if w.saved != nil {
		deps.SavedLogs = w.saved
	}
	if w.archive != nil {
		data := fakeData{handle, w.archive}
		deps.Archive, deps.Data, deps.Inspector = w.archive, data, data
	}
	if w.copies != nil {
		deps.Copies = w.copies
	}
	if w.clusterState != nil {
		deps.Cluster = w.clusterState
	}
	if w.wrap != nil {
		deps.Engine = w.wrap(handle)
	}
	if w.host != nil {
		deps.HostPaths = w.host
	}
	if w.contact != nil {
		deps.Contact = w.contact
	}
	return deps
}

// start starts a new agent, as a new process would.
func (w *world) start() {
	handle := &fakeHandle{fakeEngine: w.engine, dead: make(chan struct{})}
	deps := w.newDeps(handle)
	if w.configure != nil {
		w.configure(&deps)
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

// advance advances virtual time.
func (w *world) advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// phases formats the recorded phases of all replicas.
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

// emptyHost has the host paths of MemoryDeps. Fakes embed it, and replace one method.
type emptyHost struct{}

func (emptyHost) CheckSources(context.Context, engine.ContainerSpec) error { return nil }
func (emptyHost) FindPath(context.Context, string) error                   { return nil }
func (emptyHost) InspectPath(context.Context, string) cluster.PathContent  { return cluster.PathEmpty }

// discardedLogs saves no log, so that the log of a removed container comes from its last lines.
type discardedLogs struct{ LogFiles }

func (discardedLogs) Save(SavedLog, func(func(engine.LogLine) error) error) error { return nil }
