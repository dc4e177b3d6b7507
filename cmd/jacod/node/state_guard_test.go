package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/agenttest"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/cmd/jacod/node/edgefeed"
	"github.com/jaco-sh/jaco/signing"
)

// oneContainer is an engine with one running container. It counts the calls that stop or remove it.
type oneContainer struct {
	engine.Engine
	container engine.Container
	ended     atomic.Int32
}

func (e *oneContainer) Info(context.Context) (engine.Info, error) { return engine.Info{}, nil }
func (e *oneContainer) Events(context.Context) (<-chan engine.Event, <-chan error) {
	return make(chan engine.Event), make(chan error)
}
func (e *oneContainer) List(context.Context) ([]engine.Container, error) {
	return []engine.Container{e.container}, nil
}
func (e *oneContainer) ListAll(ctx context.Context) ([]engine.Container, error) { return e.List(ctx) }
func (e *oneContainer) ListVolumes(context.Context) ([]engine.Volume, error)    { return nil, nil }
func (e *oneContainer) Inspect(context.Context, string) (engine.Container, error) {
	return e.container, nil
}
func (e *oneContainer) Stop(context.Context, string) error {
	e.ended.Add(1)
	return nil
}
func (e *oneContainer) Remove(context.Context, string) error {
	e.ended.Add(1)
	return nil
}
func (e *oneContainer) Destroy(context.Context, string) error {
	e.ended.Add(1)
	return nil
}

// stubAgentDeps stubs the agent's other dependencies.
type stubAgentDeps struct {
	agent.Gate
	agent.Keys
}

func (stubAgentDeps) Report(context.Context, *cluster.ReportReplicas) error           { return nil }
func (stubAgentDeps) Record(context.Context, []cluster.Event) error                   { return nil }
func (stubAgentDeps) Volumes(context.Context, *cluster.ReportVolumes) error           { return nil }
func (stubAgentDeps) Backup(context.Context, *cluster.ReportBackup) error             { return nil }
func (stubAgentDeps) Copy(context.Context, *cluster.ReportCopy) error                 { return nil }
func (stubAgentDeps) BackupList(context.Context, *cluster.ReportBackupList) error     { return nil }
func (stubAgentDeps) BackupChoice(context.Context, *cluster.ReportBackupChoice) error { return nil }
func (stubAgentDeps) BackupResult(context.Context, *cluster.ReportBackupResult) error { return nil }

func (stubAgentDeps) Fencing(context.Context, *cluster.ReportFencing) error  { return nil }
func (stubAgentDeps) NodeState(context.Context, agent.NodeStatus) error      { return nil }
func (stubAgentDeps) Release(context.Context, liveness.ReleaseRequest) error { return nil }

// emptyViews provides a view without deployments.
type emptyViews struct{}

func (emptyViews) View() *verified.View {
	return &verified.View{Deployments: map[string]*verified.Accepted{}}
}
func (emptyViews) Changed() <-chan struct{} { return nil }

// guardRig is a node whose agent runs on a real state.
type guardRig struct {
	t       *testing.T
	member  *member
	engine  *oneContainer
	replica cluster.Replica
	index   uint64
	halted  atomic.Pointer[error]
	foreign atomic.Pointer[error]
}

func newGuardRig(t *testing.T) *guardRig {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	m := &member{state: state, catchUp: newCatchUp(), roster: new(roster), heartbeats: new(heartbeatSender)}
	r := &guardRig{t: t, member: m}
	told := func(p *atomic.Pointer[error]) error {
		if err := p.Load(); err != nil {
			return *err
		}
		return nil
	}
	r.member.guard = &stateGuard{
		state: state, views: emptyViews{}, halted: func() error { return told(&r.halted) },
		follows: func(s *cluster.Snapshot) error {
			if s.Meta() == nil {
				return errors.New("empty")
			}
			return told(&r.foreign)
		},
	}
	id := cluster.ReplicaID("0123456789abcdef", "shop", "web", 1, 1)
	r.replica = cluster.Replica{
		ID: id, Deployment: "shop", Service: "web", Slot: 1, Node: "n1", Phase: cluster.Assigned, Revision: signing.Hash{1}, SpecHash: "spec",
	}
	r.engine = &oneContainer{container: engine.Container{
		ID: "c1", Name: engine.ContainerName(r.replica), Status: engine.StatusRunning, Health: engine.HealthNone, Labels: map[string]string{
			engine.LabelCluster: "0123456789abcdef", engine.LabelReplica: id, engine.LabelDeployment: "shop", engine.LabelService: "web", engine.LabelSpec: "spec",
		},
	}}
	return r
}

// atNewestFormat returns the commands, and raises the log format after the command that creates the cluster.
func atNewestFormat(commands []cluster.Command) []cluster.Command {
	if len(commands) == 0 || commands[0].Kind() != cluster.KindInitCluster {
		return commands
	}
	return slices.Insert(commands, 1, cluster.Command(&cluster.SetFormat{Format: cluster.FormatNewest}))
}

// apply applies commands as consecutive log entries.
func (r *guardRig) apply(commands ...cluster.Command) {
	r.t.Helper()
	for _, command := range atNewestFormat(commands) {
		r.index++
		r.member.state.Apply(r.index, encoded(r.t, command))
	}
}

func encoded(t *testing.T, command cluster.Command) []byte {
	t.Helper()
	return encodedAt(t, noTime.AddDate(2026, 0, 0), command)
}

func encodedAt(t *testing.T, at time.Time, command cluster.Command) []byte {
	t.Helper()
	data, err := cluster.Encode(cluster.Entry{Time: at, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
	check(t, err)
	return data
}

func guardGenesis() *cluster.InitCluster {
	return &cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "test", CA: []byte("x"), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"}},
		Node: cluster.Node{Name: "n1", Address: "a:7000", State: cluster.NodeReady},
	}
}

func (r *guardRig) assign() *cluster.ApplyPlan {
	return &cluster.ApplyPlan{Create: []cluster.Replica{r.replica}}
}

// run starts the agent and catchUp.run, and returns a function that stops both.
func (r *guardRig) run() (stop func()) {
	r.t.Helper()
	m, q := r.member, stubAgentDeps{}
	deps := agenttest.Deps()
	deps.Engine, deps.Ready = r.engine, m.catchUp.current
	deps.State, deps.Views, deps.Reporter = agentState{m.guard}, guardedViews{m.guard}, q
	deps.Gate, deps.Traffic, deps.Keys = q, q, q
	a, err := agent.New(deps, agent.DefaultConfig("n1", "0123456789abcdef"))
	check(r.t, err)
	ctx, cancel := context.WithCancel(r.t.Context())
	ended := make(chan error, 2)
	go func() { ended <- m.catchUp.run(ctx, m.guard) }()
	go func() { ended <- a.Run(ctx) }()
	return func() {
		cancel()
		check(r.t, errors.Join(<-ended, <-ended))
	}
}

// replace replaces the node's state, as a snapshot from the leader does.
func (r *guardRig) replace(commands ...cluster.Command) {
	r.t.Helper()
	other := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	for i, command := range atNewestFormat(commands) {
		check(r.t, other.Apply(uint64(i+1), encoded(r.t, command)).Err)
	}
	var saved bytes.Buffer
	check(r.t, errors.Join(other.Save(&saved), r.member.state.Load(&saved)))
}

// TestBadStateStopsNoContainer covers every way in which the agent can get a state that does not
// list its running container. Only a good state may make the agent stop the container.
func TestBadStateStopsNoContainer(t *testing.T) {
	broken := errors.New("broken")
	event := func() cluster.Command {
		return &cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventInvalid, Node: "n1", Message: "x"}}}
	}
	for _, test := range []struct {
		name  string
		begin func(*guardRig) // before the agent runs
		then  func(*guardRig) // an hour later
		ends  bool
	}{
		{"a sound state without the replica", func(r *guardRig) {
			r.apply(guardGenesis())
			r.member.catchUp.setTarget(2)
		}, nil, true},
		{"half of the log could be read", func(r *guardRig) {
			r.halted.Store(&broken)
			r.apply(guardGenesis())
			r.member.catchUp.setTarget(2)
		}, nil, false},
		{"the log is empty", func(r *guardRig) { r.member.catchUp.setTarget(0) }, nil, false},
		{"the state is another cluster's", func(r *guardRig) {
			r.foreign.Store(&broken)
			r.apply(guardGenesis())
			r.member.catchUp.setTarget(2)
		}, nil, false},
		{"the log has not come whole", func(r *guardRig) {
			r.apply(guardGenesis())
			r.member.catchUp.setTarget(3)
		}, nil, false},
		{"the log has an old format", func(r *guardRig) {
			r.member.state.Apply(1, encoded(r.t, guardGenesis()))
			r.member.catchUp.setTarget(1)
		}, nil, false},
		{"no leader was heard", func(r *guardRig) { r.apply(guardGenesis()) }, nil, false},
		{"it halts while it runs", func(r *guardRig) {
			r.apply(guardGenesis(), r.assign())
			r.member.catchUp.setTarget(3)
		}, func(r *guardRig) {
			r.halted.Store(&broken)
			r.replace(guardGenesis(), event(), event(), event())
		}, false},
		{"another cluster's state comes while it runs", func(r *guardRig) {
			r.apply(guardGenesis(), r.assign())
			r.member.catchUp.setTarget(3)
		}, func(r *guardRig) {
			r.foreign.Store(&broken)
			r.replace(guardGenesis(), event(), event(), event())
		}, false},
		{"the state goes back and comes again", func(r *guardRig) {
			r.apply(guardGenesis(), r.assign())
			r.member.catchUp.setTarget(3)
		}, func(r *guardRig) {
			r.replace(guardGenesis())
			wait.Sleep(r.t.Context(), edgestate.RestoredAfter/2)
			r.index = 2
			r.apply(r.assign())
		}, false},
		{"the cluster was restored", func(r *guardRig) {
			r.apply(guardGenesis(), r.assign())
			r.member.catchUp.setTarget(3)
		}, func(r *guardRig) { r.replace(guardGenesis()) }, true},
		{"a newer state without the replica comes while it runs", func(r *guardRig) {
			r.apply(guardGenesis(), r.assign())
			r.member.catchUp.setTarget(3)
		}, func(r *guardRig) { r.replace(guardGenesis(), event(), event(), event()) }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newGuardRig(t)
				test.begin(r)
				stop := r.run()
				wait.Sleep(t.Context(), time.Hour)
				if test.then != nil {
					if n := r.engine.ended.Load(); n != 0 {
						t.Fatalf("the container was stopped %d times although the state assigns it", n)
					}
					test.then(r)
					wait.Sleep(t.Context(), time.Hour)
				}
				stop()
				if ended := r.engine.ended.Load() > 0; ended != test.ends {
					t.Errorf("container stopped: %v, want %v", ended, test.ends)
				}
			})
		})
	}
}

// TestBadStateIsNotSentToEdge checks that a bad state is not sent to the edge.
func TestBadStateIsNotSentToEdge(t *testing.T) {
	r := newGuardRig(t)
	m := r.member
	m.clock, m.logger, m.info.Node = time.Now, slog.New(slog.DiscardHandler), "n1"
	broken := errors.New("broken")
	r.halted.Store(&broken)
	r.apply(guardGenesis())
	if state, known := m.feedDeps().Build(nil, nil); known {
		t.Errorf("built an edge state from a halted state: %+v", state)
	}
}

// quietEdge sends one empty report, and discards the states that it receives.
type quietEdge struct {
	ctx      context.Context
	reported bool
}

func (*quietEdge) Send(*edgestate.State) error { return nil }
func (*quietEdge) Close() error                { return nil }
func (e *quietEdge) Recv() (*edgestate.Report, error) {
	if e.reported {
		<-e.ctx.Done()
	}
	e.reported = true
	return new(edgestate.Report), e.ctx.Err()
}

// TestEdgeFollowsRestoredCluster checks that the edge gets an older state once that is accepted,
// even without new log entries.
func TestEdgeFollowsRestoredCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newGuardRig(t)
		m := r.member
		m.clock, m.logger, m.info.Node = time.Now, slog.New(slog.DiscardHandler), "n1"
		m.addresses = address.NewKeeper(address.Deps{Node: m.info.Node, Saved: m.roster.saved.Load})
		close(m.catchUp.forEdge)
		deps := m.feedDeps()
		deps.Dial = func(ctx context.Context, _ string) (edgefeed.Stream, error) { return &quietEdge{ctx: ctx}, nil }
		var built atomic.Uint64
		build := deps.Build
		deps.Build = func(overlay []cluster.ReplicaReport, before *edgestate.State) (edgestate.State, bool) {
			state, known := build(overlay, before)
			if known {
				built.Store(state.Index)
			}
			return state, known
		}
		r.apply(guardGenesis(), r.assign())
		m.guard.read() // the agent acts on it
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- edgefeed.New(deps).Run(ctx) }()
		wantLook := func(after time.Duration, index uint64) {
			t.Helper()
			wait.Sleep(t.Context(), after)
			if at := built.Load(); at != index {
				t.Errorf("the edge follows the state of entry %d, want %d", at, index)
			}
		}
		wantLook(time.Second, 3)
		r.replace(guardGenesis())
		wantLook(edgestate.RestoredAfter/2, 3)
		wantLook(edgestate.RestoredAfter, 2)
		cancel()
		check(t, <-ended)
	})
}
