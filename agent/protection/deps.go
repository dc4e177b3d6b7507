package protection

import (
	"context"
	"log/slog"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// State is the replicated state; see agent.State.
type State interface {
	Read() Snapshot
	Changed() <-chan struct{}
}

// Snapshot is the part of a state snapshot that this package reads. The caller owns the returned slices.
type Snapshot interface {
	// Assignments lists the assignments of a node, sorted by ID. The records must not be modified.
	Assignments(node string) []*cluster.Replica
	// ReplicasOf lists the assignments of a deployment on all nodes.
	ReplicasOf(deployment string) []cluster.Replica
	// ClaimsAfter lists, in order, the claims (the leader's statements that a commit is approved)
	// that follow the claim with the given number, except retired claims.
	ClaimsAfter(number uint64) []cluster.Claim
	// DeploymentStatus returns the status record of a deployment.
	DeploymentStatus(name string) (cluster.DeploymentStatus, bool)
	// DeploymentStatuses lists the status records of deployments, which include rollbacks.
	DeploymentStatuses() []cluster.DeploymentStatus
	// VolumesOnNode lists the volume records of a node.
	VolumesOnNode(node string) []cluster.Volume
	// UnnamedElsewhere checks whether a replica may start with an empty unnamed volume at the given
	// mount path. It returns "" if so, and otherwise the reason.
	UnnamedElsewhere(r cluster.Replica, target string) string
	// Volumes lists the volume records of all nodes.
	Volumes() []cluster.Volume
	// HostPaths lists the host path records of all nodes.
	HostPaths() []cluster.HostPath
	// Era returns the period since the cluster was created or recovered.
	Era() cluster.Era
	Secret() cluster.SecretState
	// Backup returns the backup record of a volume.
	Backup(deployment, volume string) (cluster.Backup, bool)
	// Backups lists the backup records of all volumes.
	Backups() []cluster.Backup
	verified.WitnessState
	// TagRequests lists the run and backup tags, oldest first.
	TagRequests() []cluster.TagRequest
	// BackupResults lists the outcomes of unscheduled backups.
	BackupResults() []cluster.BackupResult
	// Services lists the scheduler's service records.
	Services() []cluster.Service
}

// Views provides the desired state that this node has verified; see agent.Views.
type Views interface {
	View() *verified.View
	Changed() <-chan struct{}
}

// Reporter sends reports about data to the cluster. Each call blocks until its log entry is committed
// or refused. It is safe for concurrent use.
type Reporter interface {
	// Volumes proposes a report on this node's volumes. It returns once the local state includes
	// the report.
	Volumes(ctx context.Context, r *cluster.ReportVolumes) error
	// Backup proposes the outcome of a backup.
	Backup(ctx context.Context, r *cluster.ReportBackup) error
	// BackupList proposes the list of a volume's backups in its target.
	BackupList(ctx context.Context, r *cluster.ReportBackupList) error
	// BackupChoice proposes the backup that this node is about to restore.
	BackupChoice(ctx context.Context, r *cluster.ReportBackupChoice) error
	// BackupResult proposes the outcome of an unscheduled backup.
	BackupResult(ctx context.Context, r *cluster.ReportBackupResult) error
	// Copy proposes the progress of a volume copy to this node. It returns once the local state
	// includes the report.
	Copy(ctx context.Context, r *cluster.ReportCopy) error
	// Fencing proposes the list of volumes whose writers this node will stop if it loses contact
	// with the cluster.
	Fencing(ctx context.Context, r *cluster.ReportFencing) error
}

// Containers is this package's only access to the agent's container loop. It is safe for concurrent use.
type Containers interface {
	// VolumesMade reports volumes that exist at the given time, but may be missing from the loop's listing.
	VolumesMade(at time.Time, volumes []engine.Volume)
	// Frozen reports that a backup is about to pause a replica's container, or has unpaused it.
	Frozen(replica string, frozen bool)
	// Fenced reports that a replica's container is being stopped, because the node has lost contact.
	Fenced(replica string)
	// CheckDestination returns an error if a service that moves with a volume could not start on this node.
	CheckDestination(ctx context.Context, view *verified.View, v *cluster.Volume) error
	// PrepareTemporary provides the image, secrets and files of a temporary container, and returns its
	// spec. The caller must call removeFiles, even after an error.
	PrepareTemporary(ctx context.Context, t *TemporaryContainer) (spec engine.ContainerSpec, removeFiles func(), err error)
}

// TemporaryContainer describes an isolated container of a service, which loads or checks a backup.
type TemporaryContainer struct {
	Name       string
	Deployment string
	Accepted   *verified.Accepted
	Service    *desired.Service
	Volume     *desired.Volume // the volume or host path whose backup is restored
	Into       string          // the Docker volume that is mounted in its place
	// Yields gives the container the lowest priority for memory and CPU time.
	Yields bool
}

// Deps holds a Keeper's dependencies. Every field is required, which agent.New checks.
type Deps struct {
	Storage
	Engine     engine.Engine
	State      State
	Views      Views
	Reporter   Reporter
	Containers Containers
	// VerifyTag verifies a git tag that requests a backup.
	VerifyTag func(*cluster.TagRequest) error
	// SaveOutput receives the error of each backup and verification, which may be nil, and saves the
	// output in an engine.OutputError.
	SaveOutput func(r *backup.Run, failure error)
	// RecentOOMKill reports whether the kernel has just killed a process for lack of memory.
	RecentOOMKill func(now time.Time) bool
	// Ready is closed once this node's copy of the cluster state is up to date.
	Ready <-chan struct{}
	Log   *slog.Logger
}

// Storage holds the dependencies for backups, restores, copies and the checks of data before a start.
type Storage struct {
	// Data gives access to the files and marks of volumes.
	Data engine.DataEngine
	// Inspector checks the free space for a restore, and finds data that a backup misses.
	Inspector engine.Inspector
	// SyncMarks reveals a disk that was reverted to a snapshot.
	SyncMarks engine.SyncMarks
	// HostPaths reveals a host path that is empty, or whose disk is not mounted.
	HostPaths engine.HostPaths
	// Directories opens host paths for backups and copies.
	Directories engine.DirectoryOpener
	// Archive stores the backups.
	Archive backup.Archive
	// Cluster is the source of the backups of the cluster's own state.
	Cluster ClusterState
	// ConfirmedCopies keeps a restart of jacod from repeating the check of volumes after a recovery.
	ConfirmedCopies ConfirmedCopies
	// Fetch returns once this node has verified the newest commit of the repository, or cannot get it.
	Fetch func(context.Context)
	// Copies fetches volumes from other nodes, and copies host paths into volumes.
	Copies Copies
	// Contact tracks this node's contact with the leader, so that the node can stop the writers of
	// its volumes when it is cut off (fencing).
	Contact Contact
}

// Config holds a Keeper's settings. agent.Config describes the fields.
type Config struct {
	Node                   string
	Cluster                string
	CallTimeout            time.Duration
	BackoffMin, BackoffMax time.Duration
}

// node holds the read-only inputs that all parts of a Keeper share.
type node struct {
	Deps
	cfg Config
}

// do calls f with a timeout of CallTimeout.
func (n *node) do(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.CallTimeout)
	defer cancel()
	return f(ctx)
}
