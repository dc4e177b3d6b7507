package diagnosis

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/signing"
)

// Input holds the inputs of Build.
type Input struct {
	Snapshot *cluster.Snapshot
	View     *verified.View // the desired state that the answering node has verified; nil if not known yet
	Now      time.Time
	// Health holds the scheduler's assessment of each deployment.
	Health map[string]DeploymentHealth
	// Drains holds the progress of each node that is being drained.
	Drains map[string]*status.Drain
	Soft   Soft

	partial bool // set by BuildPart
}

// DeploymentHealth is one deployment's health with its reason.
type DeploymentHealth struct {
	Health status.HealthAxis
	Reason string
	Code   status.Code
	// Problem is set if the newest revision is rolled back or held.
	Problem *status.Problem
	// Services holds the health of each service, without Problem and Services.
	Services map[string]DeploymentHealth
}

// isSettled reports whether the replicas are as declared.
func (h DeploymentHealth) isSettled() bool {
	return h.Health == status.HealthHealthy || h.Health == status.HealthSuspended
}

// Soft holds the inputs that are not stored in the raft log.
type Soft struct {
	Node    string // the answering node
	Version string
	Leader  string // according to raft; "" if there is no leader
	Term    uint64
	// Quorum is true if enough voters are reachable to commit changes.
	Quorum bool
	// Voters maps the name of each raft member to whether it votes.
	Voters map[string]bool
	// FromLeader is the in-memory status that the leader returned, or nil if it is unavailable.
	FromLeader *liveness.LeaderStatus
	// Fetching, Head and FetchedAt come from the answering node's own git syncer. If FromLeader has
	// more recent values, the status shows the leader's values.
	Fetching bool
	// Head is the newest known tip of the branch. If it is zero, the head in the log is shown.
	Head      signing.Hash
	FetchedAt time.Time // zero if unknown
	// NearLimits, IgnoredTags and SOPSWarnings come from the answering node's own git syncer, if it has one.
	NearLimits   limit.Warnings
	IgnoredTags  liveness.IgnoredTags
	SOPSWarnings []string
	// AddressChange is set if the answering node's address has changed.
	AddressChange *liveness.AddressChange
	// Unchecked is true if the answering node has had no leader since jacod started, and does not work without a
	// leader either. Its state is then from before that start, and it has not compared the state with its containers.
	Unchecked bool
	// Leaderless is true if the answering node has had no leader for longer than an election takes. Its records of the
	// other nodes and their replicas are then out of date.
	Leaderless bool
	// Unloaded is true if the answering node has not loaded the cluster state since jacod started.
	Unloaded bool
	// Fault explains why the answering node cannot write to its disk, or is "". The raft log cannot
	// supply this information, because the node cannot write the log either.
	Fault string
	// OldData is set while the answering node waits, because its data is from before the previous release.
	// It explains what to do.
	OldData string
	// StartProblem explains why the answering node cannot start containers, or is "". Without a leader, the
	// node's record lacks this information.
	StartProblem string
	// Problem explains why the answering node's verifier has stopped following the cluster state
	// and keeps its previous desired state, or is "". One cause is a history that contradicts the
	// node's checkpoint.
	Problem string
	// CutOff is set if a disaster recovery continued the cluster without the answering node. It
	// explains what happened and what to do.
	CutOff string
	// Undecryptable lists the fields of cluster.yaml that the cluster cannot decrypt. It is set
	// only on voters.
	Undecryptable []string
	// HasWebhookSecret is true if the answering node's jacod.yaml names a webhook secret.
	HasWebhookSecret bool
	// UnloadedConfig is the path of the answering node's jacod.yaml if the file has changed since jacod loaded it.
	UnloadedConfig string
	// RefusedCutOff is a warning that this node recently refused a notice that a disaster recovery
	// had excluded it from the cluster, or "".
	RefusedCutOff string
	// Mesh is the latest report from the answering node's edge, or nil if there is none.
	Mesh *edgestate.MeshStatus
	// Misled describes the last data that the answering node received from a leader and refused. It
	// is "" if the node has not refused any data recently.
	Misled string
	// RefusedDate is set if that data was refused only because of its timestamp.
	RefusedDate bool
	// CertifiedAt and CertifiedUntil bound the validity of the answering node's certificate.
	CertifiedAt, CertifiedUntil time.Time
}
