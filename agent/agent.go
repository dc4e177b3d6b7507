package agent

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/signing"
)

// State is the replicated state. It is safe for concurrent use.
type State interface {
	// Read returns a snapshot of the current state.
	Read() Snapshot
	// Changed returns a channel that is closed at the next state change. Call it before Read, so
	// that no change is missed.
	Changed() <-chan struct{}
}

// Snapshot is the part of a state snapshot that the agent reads. The caller owns the returned
// slices.
type Snapshot interface {
	protection.Snapshot
	// Index returns the raft index of the last applied entry.
	Index() uint64
	// Nodes lists the cluster's members.
	Nodes() []cluster.Node
	// MovesTo lists the services that have a replica moving to a node.
	MovesTo(node string) []cluster.Service
	// DeploymentStatusesVersion identifies the result of DeploymentStatuses. Zero means unknown.
	DeploymentStatusesVersion() cluster.Version
	// HasInventory reports whether a node has reported its complete volume inventory.
	HasInventory(node string) bool
	// VolumesVersion identifies the result of Volumes. Zero means unknown.
	VolumesVersion() cluster.Version
	// HostPathsVersion identifies the result of HostPaths.
	HostPathsVersion() cluster.Version
	// Meta returns the cluster's identity, or nil if it is not initialized.
	Meta() *cluster.Meta
	// HadCommit reports whether the raft log has ever contained a commit.
	HadCommit(id signing.Hash) (bool, error)
	// TagRequest returns the run or backup tag with the given ID.
	TagRequest(id cluster.RunID) (cluster.TagRequest, bool)
}

var _ Snapshot = (*cluster.Snapshot)(nil)

// Views provides the desired state that this node has verified, which is the only source of
// container specs. It is safe for concurrent use.
type Views interface {
	// View returns the desired state that this node last verified, or nil before the first
	// verification.
	View() *verified.View
	// Changed returns a channel that is closed at the next view change. Call it before View, so
	// that no change is missed.
	Changed() <-chan struct{}
}

// Reporter sends the agent's reports to the cluster. Each call blocks until its log entry is
// committed or refused. The agent retries failed calls, except Backup. Report, Record and NodeState
// are called from a single goroutine. The other methods may be called concurrently.
type Reporter interface {
	protection.Reporter
	// Report proposes a report on this node's replicas.
	Report(ctx context.Context, r *cluster.ReportReplicas) error
	// Record proposes events for the audit log.
	Record(ctx context.Context, events []cluster.Event) error
	// NodeState proposes whether this node can run replicas. It should not write a log entry if the
	// status is unchanged.
	NodeState(ctx context.Context, s NodeStatus) error
}

// NodeStatus describes a node's readiness to run replicas, and its capacity.
type NodeStatus struct {
	Ready  bool
	Reason string      // why the node is not ready, or a warning about a full disk
	Info   engine.Info // the engine's last response; zero if it has never responded
	// EngineLost is set while the engine is unreachable.
	EngineLost bool
	// DiskFull is set while the engine's disk is full. The node can still stop replicas.
	DiskFull bool
	// DiskLow is set while that disk is full or nearly full.
	DiskLow bool
}

// Config holds an agent's settings.
type Config struct {
	Node    string // this node's name
	Cluster string // the cluster's ID; containers of other clusters are left alone
	// Workers limits how many containers are created and started concurrently. The default is 4.
	// More gains little, because the engine is CPU-bound.
	Workers int
	// RejectAfter applies to an assignment that exceeds the accepted replica count. Such an
	// assignment does not start, but waits for other replicas to end. After RejectAfter, the agent
	// rejects the assignment, unless an honest leader could have made it. The default is 30 s.
	RejectAfter time.Duration
	// Coalesce is the minimum interval between reports. The first report after an idle period is
	// sent immediately. The default is 20 ms.
	Coalesce time.Duration
	// Transient is how long a replica must be Preparing, Starting or Stopping before that phase is
	// reported, so that a quick start or stop costs only one log entry. A report that has a reason
	// is not delayed. The default is 1 s.
	Transient time.Duration
	// CallTimeout limits each engine call except pulls. A stop also gets the container's grace
	// period. If a responsive engine does not start a container in this time, the replica fails.
	// The default is 30 s.
	CallTimeout time.Duration
	// PullTimeout limits one image pull. The default is 30 min.
	PullTimeout time.Duration
	// KeepImages is how long the agent keeps an unneeded image that it pulled. An image is needed
	// while the current, the previous or the last converged revision of any deployment uses it.
	// While the disk is full, unneeded images are removed immediately. The default is 1 h.
	KeepImages time.Duration
	// BackoffMin and BackoffMax bound the exponential backoff after temporary failures, such as a
	// failed pull or a missing network. The defaults are 1 s and 1 min.
	BackoffMin, BackoffMax time.Duration
}

// DefaultConfig returns the default settings for a node.
func DefaultConfig(node, clusterID string) Config {
	return Config{
		Node:        node,
		Cluster:     clusterID,
		Workers:     4,
		RejectAfter: 30 * time.Second,
		Coalesce:    20 * time.Millisecond,
		Transient:   time.Second,
		CallTimeout: 30 * time.Second,
		PullTimeout: 30 * time.Minute,
		KeepImages:  time.Hour,
		BackoffMin:  time.Second,
		BackoffMax:  time.Minute,
	}
}

// Validate returns an error for the first invalid setting.
func (c Config) Validate() error {
	switch {
	case c.Node == "":
		return errors.New("agent config: Node is empty")
	case c.Cluster == "":
		return errors.New("agent config: Cluster is empty")
	case c.Workers < 1:
		return fmt.Errorf("agent config: Workers must be at least 1, got %d", c.Workers)
	case c.RejectAfter <= 0, c.CallTimeout <= 0, c.PullTimeout <= 0:
		return errors.New("agent config: RejectAfter, CallTimeout and PullTimeout must be positive")
	case c.Coalesce < 0, c.Transient < 0, c.KeepImages < 0:
		return errors.New("agent config: Coalesce, Transient and KeepImages must not be negative")
	case c.BackoffMin <= 0 || c.BackoffMax < c.BackoffMin:
		return fmt.Errorf("agent config: BackoffMin (%v) must be positive and at most BackoffMax (%v)", c.BackoffMin, c.BackoffMax)
	}
	return nil
}

// Agent runs this node's replicas.
type Agent struct {
	Deps
	cfg      Config
	clean    atomic.Uint64                           // the index that CleanIndex returns
	local    atomic.Pointer[[]cluster.ReplicaReport] // the result of LocalReports
	in       *inbox
	data     *protection.Keeper
	exec     *executor // set by Run
	foreign  foreignWriters
	reporter atomic.Pointer[reporter] // nil until Run starts
	missed   missedExits
	commands commandHistory
	// stoppedAtShutdown is the result of Deps.StoppedAtShutdown.
	stoppedAtShutdown []string
	// checkEngine makes the watcher check that the engine responds, after a call has timed out.
	checkEngine chan struct{}
	// checkDisk makes the images.Manager check the engine's disk, after a call has run out of space or a
	// replica has failed.
	checkDisk chan struct{}
}

// New returns an agent, or an error if a dependency is missing. Call Run to start it.
func New(deps Deps, cfg Config) (*Agent, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := deps.validate(); err != nil {
		return nil, err
	}
	a := &Agent{Deps: deps, cfg: cfg, commands: commandHistory{store: deps.StartedCommands}}
	a.checkEngine, a.checkDisk = make(chan struct{}, 1), make(chan struct{}, 1)
	a.stoppedAtShutdown = deps.StoppedAtShutdown()
	a.in, a.data = newInbox(), newDataKeeper(a)
	return a, nil
}

// Run runs the agent until ctx ends, and then returns nil. It leaves containers running.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	in := a.in
	a.exec = newExecutor(a, in.put)
	rep := newReporter(a.Reporter, a.cfg, a.Log)
	a.reporter.Store(rep)
	rep.backoff.Random = a.Jitter
	insp := newInspector(a.Engine, in, a.checkEngine)
	watch := &watcher{engine: a.Engine, in: in, cfg: a.cfg, check: a.checkEngine, foreign: &a.foreign}
	a.foreign.engine, a.foreign.cfg, a.foreign.wake = a.Engine, a.cfg, make(chan struct{}, 1)
	a.foreign.views = a.Views
	g.Go(func() error { return a.foreign.run(ctx) })
	l := &loop{Agent: a, reports: rep, inspect: insp, ports: newPortWatcher(a, in.put)}
	defer l.ports.running.Wait()
	l.reset()
	g.Go(func() error { return l.hostNames.persist(ctx) })
	g.Go(func() error { return a.exec.images.Run(ctx) })
	g.Go(func() error { return a.data.Run(ctx) })
	g.Go(func() error { return a.pruneLogs(ctx) })
	g.Go(func() error { return newPathChecker(a).run(ctx, a.Ready) })
	g.Go(func() error { return watch.run(ctx) })
	g.Go(func() error { return insp.run(ctx) })
	g.Go(func() error { return rep.run(ctx) })
	g.Go(func() error { return l.run(ctx) })
	return g.Wait()
}

// backoff is the time to wait after the given number of failed attempts.
func (c Config) backoff(tries int) time.Duration {
	return wait.Backoff{Min: c.BackoffMin, Max: c.BackoffMax}.Delay(tries - 1)
}
