package cluster

import (
	"net/netip"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// Meta holds the cluster's identity and settings. InitCluster creates the only record.
type Meta struct {
	ID   string // 16 hexadecimal digits, chosen randomly at init
	Name string // display name; default "jaco"
	// CA is the PEM certificate of the cluster's first CA. CurrentCA returns the CA in use.
	CA   []byte
	Keys Keyring
	Repo Repo
	// Anchor is the pinned commit from which all accepted commits descend.
	Anchor signing.Hash
	// Environments lists the environments that were pinned at init, for verifying bundles. Nodes use
	// their own pin (View.Environments).
	Environments []string
	// Pool is the range from which all mesh addresses are allocated. The default is DefaultPool.
	Pool netip.Prefix
	// Format is the log format in force, as set by SetFormat. 0 means FormatRelease1.
	Format uint32
	// InitializedAt is the time of the InitCluster entry.
	InitializedAt time.Time
	// ActionsFrom is the time of the upgrade from release 0.1 or 0.2, or of the last recovery since then.
	// Read it with ActionsValidFrom.
	ActionsFrom time.Time
	// Recovered is set by a recovery or a restore.
	Recovered bool

	CreateIndex uint64
	ModifyIndex uint64
}

// Repo is the location of the fleet repository. Its credentials are stored as sealed items.
type Repo struct {
	URL    string // https://…, ssh://…, git@host:path, or an absolute path on Owner
	Branch string // default "main"
	// Owner is the node that holds the repository if URL is a local path. It is "" for a remote
	// repository.
	Owner string
	// KnownHosts is the content of the SSH known_hosts file. It is public and stored unencrypted.
	KnownHosts []byte
}

// Node is a member of the cluster.
type Node struct {
	Name    string
	Address string // host:port of the control port, as other nodes reach it
	// CertificateKey is the SHA-256 of the public key (SubjectPublicKeyInfo) of the node's
	// certificate. The node must present this key on every connection.
	CertificateKey [32]byte
	// SealKey is the node's age recipient ("age1…"), to which sealed items are encrypted.
	SealKey string
	// Rotation is set only during a CA rotation.
	Rotation NodeRotation
	State    NodeState
	Since    time.Time // when State last changed
	Reason   string    // explains State; for display
	// Cause and ClockWarning are the facts in Reason that code acts on. Old records lack them,
	// so call WithLegacyFields before reading them.
	Cause        NodeCause
	ClockWarning string // empty if the node's clock agrees with the others
	Version      string // the node's jacod version
	// CPU (in billionths of a core) and Memory (in bytes) are the capacity that the node's engine
	// reports.
	CPU    int64
	Memory int64
	// HostAddresses keeps its last value while the node is down.
	HostAddresses HostAddresses

	CreateIndex uint64
	ModifyIndex uint64
}

// NodeState describes whether a node can run replicas.
type NodeState string

// The states of a node, as status shows them.
const (
	NodeReady    NodeState = "Ready"
	NodeNotReady NodeState = "NotReady" // the node cannot start replicas, for example because Docker is down; its replicas are not moved
	NodeSuspect  NodeState = "Suspect"  // the node has missed heartbeats; its replicas stay in place, but traffic avoids them
	NodeDown     NodeState = "Down"     // the node is unreachable; its replicas are rescheduled
)

// NodeCause identifies why a node is in its state. It is empty for causes that code does not act
// on.
type NodeCause string

// The values of NodeCause. They are stored in the log and must not change.
const (
	NodeStopping    NodeCause = "stopping"    // NotReady: jacod announced that it is stopping
	NodeShutdown    NodeCause = "shutdown"    // NotReady: the machine is shutting down, and jacod stops its containers
	NodeNoEngine    NodeCause = "no-engine"   // NotReady: Docker Engine is not responding
	NodeDiskFull    NodeCause = "disk-full"   // Ready: the node takes no new replicas, but can stop them and send their volumes
	NodeDiskLow     NodeCause = "disk-low"    // Ready: a disk is nearly full
	NodeSilent      NodeCause = "silent"      // Suspect: its heartbeats stopped, and no other node is known to reach it
	NodeUnreachable NodeCause = "unreachable" // Down: no node that was asked reaches it
)

// Alive reports whether the node's jacod is responding.
func (s NodeState) Alive() bool { return s == NodeReady || s == NodeNotReady }

// Claim is a leader's statement that a commit of the repository is approved. Nodes do not trust it:
// each node verifies the claim before acting on it.
type Claim struct {
	Number uint64 // consecutive, starting at 1
	// From is the commit that the proposer had accepted before this claim, initially the anchor.
	// Commit is the new commit that the claim declares approved.
	From   signing.Hash
	Commit signing.Hash
	// Digest is the SHA-256 of the content that the leader accepted (ContentDigest), so that the
	// content is not protected by git's SHA-1 alone. Tags affect the digest only indirectly,
	// through the revisions that they approve.
	Digest [32]byte
	// Tags lists the approval tags that the claim relies on, sorted by id and without duplicates.
	// Every node verifies the claim with exactly these tags, regardless of which tags the
	// repository has or had.
	Tags []signing.Hash
	// Time is the proposer's timestamp on the entry. Expiry dates in the trust policy (valid_until)
	// are checked against this time. The verifier refuses a claim that is dated before an accepted
	// claim.
	Time time.Time
	// Index is the claim's raft index.
	Index uint64
	// Rules is the version of the approval rules for this claim. The state machine sets it from the
	// log format in force, and ignores the proposer's value.
	Rules signing.Rules
}

// Refusal records why the repository's head was not accepted. There is one record per head and
// reason.
type Refusal struct {
	Head   signing.Hash // the branch's tip
	Commit signing.Hash // the commit that failed verification; zero if the head itself could not be verified
	Reason signing.Reason
	Detail string
	Advice string
	Time   time.Time

	CreateIndex uint64
}

// SyncState describes whether the cluster is in sync with the fleet repository.
type SyncState string

// The values of SyncState.
const (
	SyncSynced      SyncState = "Synced"
	SyncFetching    SyncState = "Fetching" // shown in status only; never written to the log
	SyncStalled     SyncState = "Stalled"
	SyncUnreachable SyncState = "Unreachable"
)

// Sync is the part of the repository's sync state that is stored in the log. It is written only on
// transitions, not on every poll.
type Sync struct {
	State  SyncState
	Reason string
	Head   signing.Hash // the newest head that was verified, whether accepted or not
	// WaitsFor describes the missing approvals, if they are the only reason for the state Stalled.
	// The node that polls the repository records them here, because no other node has the commits
	// that are not accepted yet.
	WaitsFor *signing.Pending
	// Unsigned describes the changes of the unsigned commits at the head, which are not accepted yet
	// although the state is Synced; see signing.Unsigned.
	Unsigned []signing.Pending
	// Releases lists the releases that have an approval, but have not reached the branch. Only Unit,
	// Revision and Have are set.
	Releases []signing.Pending
	Since    time.Time

	ModifyIndex uint64
}

// Phase is a replica's stage in its life cycle. Phases only advance, except that Running, Healthy
// and Unhealthy may follow each other in any order.
type Phase string

// The phases of a replica, in order. A replica may alternate between Healthy and Unhealthy. The
// last four phases are final.
const (
	Assigned  Phase = "Assigned"  // the leader assigned it to a node
	Preparing Phase = "Preparing" // the node is preparing its image, networks and volumes
	Starting  Phase = "Starting"  // the container exists and is being started
	Running   Phase = "Running"   // it has no healthcheck, or no healthcheck result yet
	Healthy   Phase = "Healthy"   // its healthcheck passes
	Unhealthy Phase = "Unhealthy" // its healthcheck fails
	Stopping  Phase = "Stopping"  // it was asked to stop
	Stopped   Phase = "Stopped"   // it ended because it was asked to stop
	Failed    Phase = "Failed"    // it exited on its own, or failed to start
	Rejected  Phase = "Rejected"  // the node refused it, for example because its view has no such spec
	Lost      Phase = "Lost"      // its node is down
)

// Complete is the phase that status shows for a replica that finished successfully
// (Replica.Completed). The log and the state record this as Failed with exit code 0, which every
// version can read.
const Complete Phase = "Complete"

// Unknown is the phase that status shows for a running replica while its node has an outage
// (Node.Outage). It is never stored.
const Unknown Phase = "Unknown"

// Final reports whether no phase follows p.
func (p Phase) Final() bool {
	switch p {
	case Stopped, Failed, Rejected, Lost:
		return true
	default:
		return false
	}
}

// Live reports whether a replica in phase p has a running container that may serve traffic.
func (p Phase) Live() bool { return p == Running || p == Healthy || p == Unhealthy }

// Replica is the assignment of one container to a slot and a node, together with its reported
// state. A replica is never reused: a new spec, node or attempt creates a new replica in the same
// slot.
type Replica struct {
	ID         string // see ReplicaID
	Deployment string
	Service    string
	Slot       int // starts at 1
	Serial     uint64
	Node       string
	// Revision and SpecHash identify the spec to run. The node runs the replica only if its own
	// View contains that spec.
	Revision signing.Hash
	SpecHash string
	// FirstSpecHash is set by the first CheckChange; read it with ContainerSpec.
	FirstSpecHash string
	// Stop is set when the leader wants the replica to stop. It is never cleared.
	Stop bool
	// StopIndex is the raft index at which Stop was set.
	StopIndex uint64
	// Attempt is the number of short-lived starts that preceded this replica in its slot. It is 0
	// for the first start. The count is reset after a replica has run for the restart policy's
	// window. Except for jobs, it is also reset after a replica has been healthy for 10 minutes.
	Attempt   int
	CreatedAt time.Time
	Restarts  Restarts
	// Due is the time for which a job's run was scheduled, or at which it was requested. Request
	// identifies the TagRequest of a requested run. Request is
	// also set for a one-off command, and for the replicas that a restart or retry tag starts.
	Due     time.Time
	Request RunID

	// The fields below come from the node's reports.
	Phase       Phase
	Reason      string        // explains Phase, for display; has the last log lines after a failed start
	ReasonCode  ReplicaReason // empty in old records; read it with Code
	ContainerID string
	ImageDigest string // repo digest of the running image, or its id if it has no digest
	Address     string // address in the replica's first network
	// Addresses holds the replica's address in each of its mesh networks.
	Addresses  NetworkAddresses
	ExitCode   int
	Drift      bool // the replica was not at fault for ending; for example, its container was removed, stopped or changed manually
	StartedAt  time.Time
	HealthyAt  time.Time // when it first became Healthy, or Running without a healthcheck
	FinishedAt time.Time // time of the log entry that recorded the final phase
	// Ports is the state of the routed ports, and PortsAt is when it last changed.
	Ports   PortState
	PortsAt time.Time
	// StartPeriod is the start period of the container's healthcheck, which may come from the image.
	StartPeriod time.Duration
	// Check is the state of the x-jaco-healthcheck, and RespondsAt is when Check.Responds last changed.
	Check      CheckState
	RespondsAt time.Time

	CreateIndex uint64
	ModifyIndex uint64
}

// Service is the scheduler's persistent state for one service.
type Service struct {
	Deployment string
	Name       string
	// NextSerial is the serial of the next replica. It never decreases.
	NextSerial uint64
	Rollout    Rollout
	// Reason explains why the service lacks replicas, for example "no node: 2 lack label ssd=true".
	Reason string
	// ReasonCode classifies Reason. It is empty in old records, so read it with Code.
	ReasonCode ServiceReason
	// Decided is the time up to which the scheduler has handled a job's scheduled runs, and
	// Schedule is the schedule that it used.
	Decided  time.Time
	Schedule string
	// GateData identifies the volume data on which a migration gate (a job that must succeed before
	// the other services start) last ran. When that data is replaced, the job must run again.
	// RerunFrom is then the serial of the first run on the new data, and is reset to 0 once a run
	// on that data succeeds.
	GateData  []DataBranch
	RerunFrom uint64
	// Dependencies has a digest of each dependency with restart: true, as the service's replicas saw
	// it. When a digest changes, the replicas with a serial below ReplaceBefore are replaced.
	Dependencies  []DependencyDigest
	ReplaceBefore uint64
	// Completes is set if the service is not declared as a job, but has run to completion like one.
	Completes bool
	// Request identifies the restart tag that raised ReplaceBefore, until the restart has finished.
	Request RunID
	// Depth is desired.Service.Depth, which orders the stops once the service is removed.
	Depth uint32
	// Heals is set once the service has been created or changed by release 0.5 or later. Only then are its
	// unhealthy replicas replaced by default, so that an upgrade restarts nothing.
	Heals bool

	CreateIndex uint64
	ModifyIndex uint64
}

// DependencyDigest identifies the specs and addresses of a dependency's replicas.
type DependencyDigest struct {
	Service string
	Digest  uint64 // 0 if the dependency had no replicas
}

// RolloutState is the state of a service's rollout.
type RolloutState string

// The states of a rollout.
const (
	RolloutNone        RolloutState = ""
	RolloutProgressing RolloutState = "progressing"
	RolloutPaused      RolloutState = "paused" // new replicas failed; a new revision resumes the rollout
	RolloutDone        RolloutState = "done"
)

// Rollout is the progress of a service towards one spec.
type Rollout struct {
	State     RolloutState
	Revision  signing.Hash // the newest revision under which the rollout was progressing
	SpecHash  string
	Reason    string // for display: why the rollout is paused, or which replica moves
	Failures  int    // number of replicas of the new spec that failed within the monitor period
	StartedAt time.Time
	// StepAt is when the last move ended. Old records hold the time at which the last batch
	// became healthy.
	StepAt time.Time
	// SlotMove is the current or last move of a replica to another node. It is zero in old records,
	// so read it with Move.
	SlotMove SlotMove
}

// DeploymentStatus is the stored record of a deployment.
type DeploymentStatus struct {
	Name string
	// Converged is the newest revision whose services all ran and were healthy. It is zero if no
	// revision has converged.
	Converged   signing.Hash
	ConvergedAt time.Time
	// Releases lists the earlier values of Converged to which a rollback tag can return, newest first.
	Releases []signing.Hash
	// RolledBack is the last revision that was rolled back, and Failure is the reason. While
	// RolledBack is the newest revision, its RollbackTarget runs instead. A requested rollback can
	// also outlast newer revisions.
	RolledBack signing.Hash
	Failure    string
	// OnRequest is set if a tag requested that rollback, and FailedReplica is the replica that failed
	// otherwise.
	OnRequest     bool
	FailedReplica string
	// RollbackSignedAt is the date of the tag that requested the rollback.
	RollbackSignedAt time.Time
	// RollbackHold is set if only a person's signature ends the requested rollback. It has no meaning without
	// OnRequest.
	RollbackHold bool
	// FailedService is the service whose failure caused the rollback. It is empty in old records,
	// so read it with BlamedService.
	FailedService string
	// PullCredentials is set if that service failed because its image could not be pulled. It is the
	// result of View.PullCredentials at that time.
	PullCredentials string
	// Kept lists, sorted by name, the services that a rollback must not return to Converged.
	Kept      []KeptService
	Downgrade Downgrade
	// Request identifies the last retry or rollback tag that took effect.
	Request RunID
	// Hold is set while the newest revision must not start on its data.
	Hold Hold
	// Pulled is the last revision whose images the nodes had while it waited for backups. Those backups begin
	// when it is set.
	Pulled signing.Hash

	CreateIndex uint64
	ModifyIndex uint64
}

// SealedItem is a secret that is encrypted with age to the nodes that need it.
type SealedItem struct {
	Name       string   // "ca-key", "repo-credential"
	Recipients []string // node names
	Ciphertext []byte

	ModifyIndex uint64
}

// ActorKind is the kind of party that a command comes from.
type ActorKind string

// The kinds of actors.
const (
	ActorNode     ActorKind = "node"     // a member, authenticated by its certificate
	ActorOperator ActorKind = "operator" // a user with access to the local socket
)

// Actor identifies the node or operator that caused a command.
type Actor struct {
	Kind ActorKind
	Name string // a node's name, or an operator such as "uid:1000@node-1"
}

// LogEnd is the last entry of a node's log, committed or not.
type LogEnd struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Time is when the leader appended the entry, or zero if that is unknown.
	Time time.Time `json:"time"`
}
