package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// State is the replicated state. It is safe for concurrent use.
type State interface {
	// Read returns the state as of now.
	Read() Snapshot
	// Changed returns a channel that is closed when the state changes next. It
	// is taken before reading.
	Changed() <-chan struct{}
}

// Snapshot is what the agent reads of one moment's state. Slices are the
// caller's.
type Snapshot interface {
	// Index is that of the newest entry of the log in it.
	Index() uint64
	// ReplicasOnNode lists the assignments of a node.
	ReplicasOnNode(node string) []cluster.Replica
	// MovesTo lists the services of which a replica is on its way to a node.
	MovesTo(node string) []cluster.Service
	// ReplicasOf lists the assignments of a deployment on all nodes.
	ReplicasOf(deployment string) []cluster.Replica
	// ClaimsAfter lists the claims with a greater number, in order.
	ClaimsAfter(number uint64) []cluster.Claim
	// DeploymentStatuses lists what is recorded of deployments, such as what was taken back.
	DeploymentStatuses() []cluster.DeploymentStatus
	// Format is the format of the log: from cluster.FormatVolumes on it takes volumes.
	Format() uint32
	// VolumesOnNode lists the volumes that are recorded of a node.
	VolumesOnNode(node string) []cluster.Volume
	// Told reports whether a node has told of all its volumes.
	Told(node string) bool
	// UnnamedElsewhere says why a replica must not begin with an empty volume at a path
	// that no file has a volume for; "" when it may.
	UnnamedElsewhere(r cluster.Replica, target string) string
	// Volumes lists the volumes that are recorded, of all nodes.
	Volumes() []cluster.Volume
	// Backup returns what is known of the backups of a volume.
	Backup(deployment, volume string) (cluster.Backup, bool)
	// Backups lists the backup records of all volumes.
	Backups() []cluster.Backup
	// HasObject reports whether the log has ever brought a commit.
	HasObject(id signing.Hash) bool
	// RunRequest returns a request for a run of a job.
	RunRequest(id cluster.RunID) (cluster.RunRequest, bool)
	// RunRequests lists the run and backup tags, oldest first.
	RunRequests() []cluster.RunRequest
	// BackupResults lists the outcomes of unscheduled backups.
	BackupResults() []cluster.BackupResult
	// Services lists the scheduler's service records.
	Services() []cluster.Service
}

var _ Snapshot = (*cluster.Snapshot)(nil)

// Views is the node's own verifier: the only source of what may run. It is
// safe for concurrent use.
type Views interface {
	// View returns what this node accepted; nil: not known yet.
	View() *cluster.View
	// Changed returns a channel that is closed when the view changes next. It
	// is taken before reading.
	Changed() <-chan struct{}
}

// Reporter carries what the agent has to say to the cluster. Calls block until
// the entry is committed or refused; the agent repeats a call that fails. But for
// Volumes they come from one goroutine, one at a time.
type Reporter interface {
	// Report proposes a report on replicas of this node.
	Report(ctx context.Context, r *cluster.ReportReplicas) error
	// Record proposes events for the audit log.
	Record(ctx context.Context, events []cluster.Event) error
	// Volumes proposes a report on this node's volumes, and returns once the state that
	// the agent reads has it.
	Volumes(ctx context.Context, r *cluster.ReportVolumes) error
	// Backup proposes what came of a backup. It may be called at the same time as the others.
	Backup(ctx context.Context, r *cluster.ReportBackup) error
	// BackupResult proposes the outcome of an unscheduled backup. It may be called at the same time
	// as the others.
	BackupResult(ctx context.Context, r *cluster.ReportBackupResult) error
	// Copy proposes how a copy gets on that this node gets of a volume, and returns once the state
	// that the agent reads has it. It may be called at the same time as the others.
	Copy(ctx context.Context, r *cluster.ReportCopy) error
	// Fencing proposes what this node stops when it has lost the cluster. It may be called at the same
	// time as the others.
	Fencing(ctx context.Context, r *cluster.ReportFencing) error
	// NodeState proposes whether this node can run replicas. One that is
	// recorded already should write nothing.
	NodeState(ctx context.Context, s NodeStatus) error
}

// NodeStatus is whether this node can run replicas, and what it has.
type NodeStatus struct {
	Ready  bool
	Reason string // why not, for people
	Info   Info   // what the engine said last; zero when it never answered
}

// Deps are what an agent works with. All but Requested, Files, LastLines, SavedLogs, Images,
// Pulled, Archive, Data, Cluster, Copies, Contact and Misbehaviour are needed.
type Deps struct {
	Engine   Engine
	State    State
	Views    Views
	Reporter Reporter
	// Requested verifies a run or backup tag under this node's own trust. By default, every tag
	// is refused.
	Requested func(*cluster.RunRequest) error
	// Gate is the mesh, which holds containers back.
	Gate Gate
	// Traffic says when a replica may be stopped.
	Traffic Traffic
	// Keys and SecretFiles are for what is encrypted in the fleet repository.
	Keys        Keys
	SecretFiles SecretFiles
	// Files is for services that mount files of the fleet repository; without it they do
	// not start.
	Files MountedFiles
	// LastLines keeps what crashed containers wrote last; without it that is lost.
	LastLines LineFiles
	// SavedLogs keeps the logs of containers that are removed; without it they are lost.
	SavedLogs LogFiles
	// Images and Pulled are for removing images that are not needed any more; without
	// them, all stay.
	Images Images
	Pulled PulledImages
	// Coming is told what the leader has to know of the images that this node's replicas get
	// next. It must not block. Default: nobody is.
	Coming func(*cluster.ImageBeat)
	// Archive and Data are for backups of volumes; without them there are none. Cluster is for
	// those of the cluster's own state; nil: there are none either.
	Archive Archive
	Data    DataEngine
	Cluster ClusterState
	// Copies gets volumes from other nodes that move here; nil: none can.
	Copies Copies
	// Contact says whether the cluster hears this node; nil: no data of its may begin elsewhere.
	Contact Contact
	// TurnedOff are the containers that StopAll stopped when the machine was turned off
	// last, by id.
	TurnedOff []string
	// Ready is closed once the local state is current: before that, old
	// assignments would be started and new containers taken for strays. Whoever
	// wires the agent decides when a state without quorum is current enough.
	Ready <-chan struct{}
	Log   *slog.Logger
	// Misbehaviour is told of every assignment that was refused because no honest
	// leader makes it, once for each replica and reason; whoever is told keeps and
	// reports it. It must not block for long. Default: the events are recorded by
	// Reporter, and lost with the process.
	Misbehaviour func(cluster.Event)
}

// Config are an agent's settings.
type Config struct {
	Node    string // this node's name
	Cluster string // the cluster's id; containers with another one are not touched
	// Workers is how many containers are created and started at a time.
	// Default 4; more gains little, as the engine is bound by its CPU.
	Workers int
	// RejectAfter is how long an assignment that is beyond the accepted number may
	// wait for others to end. Default 30 s; it is never started before.
	RejectAfter time.Duration
	// Coalesce is the least time between two reports. Default 20 ms; the first
	// one after a pause goes at once.
	Coalesce time.Duration
	// Transient is how long a replica may be Preparing, Starting or Stopping before
	// that is reported. Default 1 s: a quick start is one entry in the log, not
	// three, and so is a quick stop.
	Transient time.Duration
	// CallTimeout bounds one call of the engine except pulls; stopping adds the
	// grace period. Default 30 s: an engine that answers otherwise, but does not
	// get a container started in that time, has failed the replica.
	CallTimeout time.Duration
	// PullTimeout bounds one pull. Default 30 min.
	PullTimeout time.Duration
	// KeepImages is how long an image stays that this agent pulled and that neither the
	// accepted revision of a deployment nor the one before needs. Default 1 h; none stays
	// while the disk is full.
	KeepImages time.Duration
	// BackoffMin and BackoffMax bound the time between attempts at what may
	// succeed later: a pull, a network. Defaults 1 s and 1 min; it doubles.
	BackoffMin, BackoffMax time.Duration
}

// DefaultConfig returns the defaults for one node of one cluster.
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

// Validate reports the first setting that makes no sense.
func (c Config) Validate() error {
	switch {
	case c.Node == "":
		return errors.New("agent: no node name")
	case c.Cluster == "":
		return errors.New("agent: no cluster id")
	case c.Workers < 1:
		return fmt.Errorf("agent: %d workers", c.Workers)
	case c.RejectAfter <= 0, c.CallTimeout <= 0, c.PullTimeout <= 0:
		return errors.New("agent: a timeout is not positive")
	case c.Coalesce < 0, c.Transient < 0, c.KeepImages < 0:
		return errors.New("agent: a delay is negative")
	case c.BackoffMin <= 0 || c.BackoffMax < c.BackoffMin:
		return fmt.Errorf("agent: back-off from %v to %v", c.BackoffMin, c.BackoffMax)
	}
	return nil
}

// Agent runs this node's replicas.
type Agent struct {
	demands *demands // set by Run if the node can make backups

	Deps
	cfg     Config
	clean   atomic.Uint64 // index, of Clean
	volumes volumeLocks
}

// New returns an agent that does nothing until Run.
func New(deps Deps, cfg Config) (*Agent, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Engine == nil || deps.State == nil || deps.Views == nil || deps.Reporter == nil || deps.Gate == nil || deps.Traffic == nil ||
		deps.Keys == nil || deps.SecretFiles == nil || deps.Ready == nil || deps.Log == nil {
		return nil, errors.New("agent: a dependency is missing")
	}
	if deps.Requested == nil {
		deps.Requested = func(*cluster.RunRequest) error { return errors.New("nobody judges it") }
	}
	return &Agent{Deps: deps, cfg: cfg}, nil
}

// Run works until ctx ends, and returns nil then. Containers are left as they
// are: what runs keeps running.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	in := newInbox()
	rep := newReporter(a.Reporter, a.cfg, a.Log)
	insp := newInspector(a.Engine, in)
	watch := &watcher{engine: a.Engine, in: in, cfg: a.cfg}
	l := &loop{Agent: a, in: in, reports: rep, inspect: insp, exec: newExecutor(a, in.put)}
	l.reset()
	if l.exec.fence = newFence(a, in.put); l.exec.fence != nil {
		g.Go(func() error { return l.exec.fence.run(ctx) })
	}
	if images := newImageKeeper(a, in.put); images != nil {
		l.exec.prep.pull = images.pull
		g.Go(func() error { return images.run(ctx) })
	}
	if backups := newBackupKeeper(a, l.exec); backups != nil {
		a.demands = newDemands(a)
		g.Go(func() error { return a.demands.report(ctx) })
		g.Go(func() error { return backups.run(ctx) })
	}
	if a.SavedLogs != nil {
		g.Go(func() error { return a.pruneLogs(ctx) })
	}
	if copies := newCopyKeeper(a, in.put); copies != nil {
		g.Go(func() error { return copies.run(ctx) })
	}
	g.Go(func() error { return watch.run(ctx) })
	g.Go(func() error { return insp.run(ctx) })
	g.Go(func() error { return rep.run(ctx) })
	g.Go(func() error { return l.run(ctx) })
	return g.Wait()
}
