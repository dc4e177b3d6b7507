package cluster

import (
	"net/netip"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// Command is a state change in the raft log. Each kind has a protobuf field number that is stored
// on disk and sent between nodes, and must never be reused.
//
// Apply may refuse a command with one of these errors, and each command documents when:
//   - ErrInvalid: the command is malformed or breaks a rule.
//   - ErrConflict: the state has changed since the command was prepared.
//   - ErrExists: the record that the command creates already exists.
//
// Apply also returns ErrInvalid for an entry without a time or an actor, and ErrConflict for a
// command that needs a newer log format than the cluster uses. It refuses every command except
// InitCluster until the cluster is initialized.
//
// A refused command changes only the audit log. A command that repeats the current state also
// changes only the audit log, but counts as applied.
//
// Names of nodes, deployments, services and sealed items have at most 128 characters from A-Z, a-z,
// 0-9, "_", "-" and ".". They must not start with "-" or ".".
type Command interface {
	// Kind returns the command's name, which the audit log shows as the entry's type.
	Kind() CommandKind
	// apply changes the state. If it returns an error, the caller must abort the transaction.
	apply(t *applier) error
	// encode sets m.Command. The inverse is decoder.command.
	encode(w *encoder, m *jacov1.Entry)
	// describe returns the command's text for the audit log, and sets the objects that it concerns in r.
	describe(r *AuditRecord) string
}

// CommandKind names a command in audit entries and metrics.
type CommandKind string

// The command kinds.
const (
	KindInitCluster     CommandKind = "cluster-initialized"
	KindUpdateNode      CommandKind = "node-updated"
	KindPutObjects      CommandKind = "objects-stored"
	KindAdvanceRevision CommandKind = "revision-claimed"
	KindRecordRefusal   CommandKind = "revision-refused"
	KindSetSync         CommandKind = "sync-changed"
	KindApplyPlan       CommandKind = "plan-applied"
	KindReportReplicas  CommandKind = "replicas-reported"
	KindRecordEvents    CommandKind = "events-recorded"
	KindPutSealed       CommandKind = "secrets-sealed"
	KindPutToken        CommandKind = "token-issued"
	KindAdmitNode       CommandKind = "node-joined"
	KindRemoveNode      CommandKind = "node-removed"
	KindReportMesh      CommandKind = "mesh-reported"
)

// Entry is the content of one raft log entry.
type Entry struct {
	// Time is the proposer's wall clock. The entry's applied time is the later of Time and the
	// previous entry's applied time, so applied times never decrease.
	Time    time.Time
	Actor   Actor
	Command Command
}

// InitCluster creates the cluster. Apply sets InitializedAt and the indexes.
//
// Apply returns ErrExists if the cluster is already initialized. It returns ErrInvalid if:
//   - the id is not 16 hexadecimal digits;
//   - the name, CA, repository, branch or anchor is missing;
//   - CheckPool rejects the pool;
//   - UpdateNode would reject the node.
type InitCluster struct {
	Meta Meta
	Node Node // the first member
}

// UpdateNode adds a node or replaces its record. Apply sets Since and the indexes.
//
// Apply returns ErrInvalid for a bad name, a missing address or an unknown state. If Expect is not
// 0, it returns ErrConflict unless the node exists and its ModifyIndex equals Expect.
type UpdateNode struct {
	Node   Node
	Expect uint64
}

// AdmitNode atomically adds a member and consumes its join token. Repeating an admission with the
// same token, name, keys and address changes nothing.
//
// A new node may replace a Down member of the same name, and inherits only the name. The old node's
// replicas become Lost, its mesh record, blocks and slices are deleted, and its name is removed
// from the recipients of sealed items, which were encrypted to the old key.
//
// Apply returns:
//   - ErrToken if the token is unknown, is not a join token, was used or revoked, or has expired by
//     the entry's time;
//   - ErrInvalid if UpdateNode would reject the node, the certificate key is missing, another node
//     has the same key or address, or the CA is being rotated;
//   - ErrExists if a member that is not Down has the same name.
type AdmitNode struct {
	Node  Node
	Token string // the token's id
}

// RemoveNode removes a member. Its certificate is no longer accepted, its replicas become Lost, and
// it leaves the mesh. Removing an unknown node changes nothing. Apply returns ErrInvalid for the
// last member.
type RemoveNode struct {
	Name   string
	Reason string // human-readable
}

// ReportMesh records the WireGuard settings that a node's edge process reports. The first report
// creates the node's MeshNode. A new key or port does not affect the node's address blocks and
// subnets, and an identical report changes nothing.
//
// Apply returns ErrConflict if the node is not a member. It returns ErrInvalid if:
//   - the key or port is missing;
//   - another node has the same key;
//   - the mode is neither "kernel" nor "userspace";
//   - Clean is not below the entry's index.
type ReportMesh struct {
	Node      string
	PublicKey [32]byte
	Port      uint16
	Mode      string
	// Clean is a raft index as of which the node has no leftover containers: every container
	// belongs to an unfinished replica assigned to the node. It is 0 if the report makes no such
	// statement. Apply clears MeshNode.UncleanSince if Clean is greater than or equal to it.
	Clean uint64
}

// PutObjects adds git objects to the object store. Storing an object again changes nothing.
//
// Apply returns ErrInvalid if an id does not match its data, there are no objects or more than
// 10,000, or the data exceeds MaxPutBytes (MaxObjectBytes for a single object).
type PutObjects struct {
	Objects []StoredObject
}

// StoredObject is a git object with its id.
type StoredObject struct {
	ID signing.Hash
	signing.Object
}

// AdvanceRevision appends a claim, the leader's statement that a commit is approved. Repeating the
// last claim, with the same Number, changes nothing. Apply sets Time, Index and Rules.
//
// Claim.From is the commit that the proposing leader has accepted. Apply does not compare From with
// the last claim's commit, because a claim that no honest node accepted must not block the next
// claim.
//
// Apply returns ErrConflict if Number does not follow the last claim's number, or if the commit or
// a tag is not stored. It returns ErrInvalid if From or Commit is missing, there are more than
// MaxClaimTags tags, or the tags are not sorted by id.
type AdvanceRevision struct {
	Claim Claim
}

// RecordRefusal records that a commit was refused. Repeating the same head and reason changes
// nothing. The state keeps the newest 128 refusals. Apply sets Time and CreateIndex, and returns
// ErrInvalid if the head or reason is missing.
type RecordRefusal struct {
	Refusal Refusal
}

// SetSync records a change in the sync state of the fleet repository. Apply updates Sync.Since when
// State changes. It returns ErrInvalid for a State that is never stored, such as SyncFetching.
type SetSync struct {
	State    SyncState
	Reason   string
	Head     signing.Hash
	WaitsFor *signing.Pending
	Unsigned []signing.Pending
	Releases []signing.Pending
}

// ApplyPlan atomically applies the decisions of one scheduling pass. Services are written first.
// Then replicas are marked Lost, created, stopped and removed, in that order. Services are dropped
// after that. Mesh changes are applied after Lose.
//
// Apply returns ErrConflict if:
//   - an object in Expect has changed;
//   - a target node, a replica to stop, lose or remove, or a service or deployment to drop does not
//     exist;
//   - a replica to remove is not final, or a replica whose healthcheck changes is not running;
//   - a replica to lose is on a member that is not Down;
//   - a service to drop still has replicas;
//   - a block is for a node that is not in the mesh, or overlaps an allocated block;
//   - a new slice already exists, is outside its node's blocks, overlaps another slice, or contains
//     the node's own address;
//   - a slice to drop does not exist, contains an address of one of the node's non-final replicas,
//     or is on a node whose MeshNode.UncleanSince is set.
//
// It returns ErrInvalid if:
//   - a new replica has an id that is not in ReplicaID's format, a slot below 1, a phase other than
//     Assigned, or no Revision or SpecHash;
//   - a name is invalid, or a service's NextSerial decreases;
//   - a block is not a /20 within the pool;
//   - a slice has no network, a serial below 1, or a prefix length outside /24 to /28.
//
// It returns ErrExists if a replica to create already exists.
type ApplyPlan struct {
	Expect          []Expectation
	Create          []Replica // in phase Assigned; Apply sets CreatedAt and the indexes
	Stop            []string  // ids of replicas to mark with Stop
	Remove          []string  // ids of final replicas to delete
	Services        []Service // complete records to store
	DropService     []ServiceKey
	Deployments     []DeploymentStatus // complete records to store
	DropDeployments []string           // names of deployments whose status to delete
	Lose            []string           // ids of replicas to mark Lost because their node is down
	Blocks          []NodeBlock        // blocks to allocate to nodes
	Slices          []Slice            // slices to create; Apply sets the indexes
	DropSlices      []SliceKey         // slices to release, before Slices are created
	Volumes         []Volume           // complete records to store; Apply sets CreatedAt, Since and the indexes
	HostPaths       []HostPath         // complete records to store
	Checks          []CheckChange
}

// NodeBlock allocates a block of the address pool to a node.
type NodeBlock struct {
	Node   string
	Prefix netip.Prefix
}

// SliceKey identifies a slice.
type SliceKey struct {
	Network string
	Node    string
	Serial  int
}

// ServiceKey identifies a service.
type ServiceKey struct {
	Deployment string
	Service    string
}

// ExpectKind is the table that an Expectation refers to.
type ExpectKind string

// The tables that a plan may depend on.
const (
	ExpectReplica    ExpectKind = "replica"    // key: id
	ExpectService    ExpectKind = "service"    // key: deployment/service
	ExpectDeployment ExpectKind = "deployment" // key: name
	ExpectNode       ExpectKind = "node"       // key: name
	ExpectMesh       ExpectKind = "mesh"       // key: node name; also covers the node's slices
	ExpectVolume     ExpectKind = "volume"     // key: VolumeKey
	ExpectHostPath   ExpectKind = "host-path"  // key: HostPath.Key
)

// Expectation is a compare-and-swap condition: an object must still have the ModifyIndex that the
// scheduler saw. A ModifyIndex of 0 means that the object must not exist.
type Expectation struct {
	Kind        ExpectKind
	Key         string
	ModifyIndex uint64
}

// ReportReplicas is a node's report on its own replicas. Apply skips unknown ids and replicas in a
// final phase. Apply ignores a reported phase, and its reason, if the replica is already in a later
// phase. Running, Healthy and Unhealthy may follow each other in any order. Apply sets HealthyAt
// and FinishedAt from the entry's time.
//
// If any replica belongs to another node, Apply refuses the whole report with ErrInvalid.
type ReportReplicas struct {
	Node    string
	Reports []ReplicaReport
}

// ReplicaReport is a node's status update for one replica. A zero field leaves the recorded value
// unchanged.
type ReplicaReport struct {
	ID          string
	Phase       Phase
	Reason      string
	ReasonCode  ReplicaReason // the kind of Reason
	ContainerID string
	ImageDigest string
	Address     string
	Addresses   NetworkAddresses
	ExitCode    int
	StartedAt   time.Time
	// NoHealthcheck reports that the container has no health check, so that the phase Running also
	// sets HealthyAt.
	NoHealthcheck bool
	// Drift reports that the replica ended through no fault of its own. Examples are a manual
	// docker stop, and a node that stops its volume writers after losing contact with the cluster.
	Drift bool
	// Ports replaces the recorded state of the routed ports if Ports.Reported is set.
	Ports PortState
	// StartPeriod is Replica.StartPeriod.
	StartPeriod time.Duration
	// Check replaces Replica.Check. If Phase is set, it does so even if it is zero.
	Check CheckState
}

// PutSealed stores sealed (encrypted) items, replacing existing items of the same name. Apply
// returns ErrInvalid if there are no items, or an item has a bad name, no recipients or no
// ciphertext.
type PutSealed struct {
	Items []SealedItem
}

// Kind implements Command.
func (*InitCluster) Kind() CommandKind { return KindInitCluster }

// Kind implements Command.
func (*UpdateNode) Kind() CommandKind { return KindUpdateNode }

// Kind implements Command.
func (*PutObjects) Kind() CommandKind { return KindPutObjects }

// Kind implements Command.
func (*AdvanceRevision) Kind() CommandKind { return KindAdvanceRevision }

// Kind implements Command.
func (*RecordRefusal) Kind() CommandKind { return KindRecordRefusal }

// Kind implements Command.
func (*SetSync) Kind() CommandKind { return KindSetSync }

// Kind implements Command.
func (*ApplyPlan) Kind() CommandKind { return KindApplyPlan }

// Kind implements Command.
func (*ReportReplicas) Kind() CommandKind { return KindReportReplicas }

// Kind implements Command.
func (*PutSealed) Kind() CommandKind { return KindPutSealed }

// Kind implements Command.
func (*AdmitNode) Kind() CommandKind { return KindAdmitNode }

// Kind implements Command.
func (*RemoveNode) Kind() CommandKind { return KindRemoveNode }

// Kind implements Command.
func (*ReportMesh) Kind() CommandKind { return KindReportMesh }
