package status

import (
	"cmp"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Status is the output of `jaco status -o json`. Its JSON is a stable contract: fields may be added
// but are never renamed (docs/reference/json.md).
type Status struct {
	Cluster      Cluster       `json:"cluster"`
	Sync         Sync          `json:"sync"`
	Deployments  []Deployment  `json:"deployments"`
	Nodes        []Node        `json:"nodes"`
	Routes       []Route       `json:"routes"`
	Certificates []Certificate `json:"certificates"`
	Volumes      []Volume      `json:"volumes"`
	HostPaths    []HostPath    `json:"host_paths"`
	Jobs         []Job         `json:"jobs"`
	Backups      []Backup      `json:"backups"`
	// Unprotected lists the volumes and writable host paths that Backups does not cover.
	Unprotected []Unprotected `json:"unprotected,omitempty"`
	// BackupRequests lists the backups that tags and before_update requested.
	BackupRequests []BackupRequest `json:"backup_requests"`
	// Tokens lists the read and join tokens that have not expired.
	Tokens []Token `json:"tokens"`
	Keys   Keys    `json:"keys"`
	// Expiries lists the signing keys, signers and long-lived tokens that have an expiry date.
	Expiries []Expiry `json:"expiries,omitempty"`
	// Partial is set if the reader may see only some deployments.
	Partial bool `json:"partial,omitempty"`
}

// Cluster describes the cluster as a whole, as seen by the node that answers the request.
type Cluster struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Version string `json:"version"` // the answering node's jacod version
	Node    string `json:"node"`    // the answering node
	Leader  string `json:"leader"`  // "" if there is no leader
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`  // last raft index that the answering node applied
	Quorum  bool   `json:"quorum"` // enough voters are reachable to commit changes
	Voters  int    `json:"voters"`
	Nodes   int    `json:"nodes"`
	Ready   int    `json:"ready"`
	// Environments lists the answering node's pinned environments, in order.
	Environments []string `json:"environments,omitempty"`
	// Domains maps the domains of the dashboard and the webhook to their fields in cluster.yaml.
	Domains map[string]string `json:"domains,omitempty"`
	// Upgrade is the jacod version that cluster.yaml requests, or "".
	Upgrade string `json:"upgrade,omitempty"`
	// Warnings describe problems that affect the whole cluster, and how to fix them.
	Warnings []string `json:"warnings"`
	// WarningDetails lists the same warnings with their codes. Warn adds to both lists.
	WarningDetails []Warning `json:"warning_details,omitempty"`
}

// Sync describes how far the cluster is in sync with the fleet repository.
type Sync struct {
	Repo     string            `json:"repo"`
	Branch   string            `json:"branch"`
	State    cluster.SyncState `json:"state"`
	Reason   string            `json:"reason"`
	Code     Code              `json:"code,omitempty"`
	Head     string            `json:"head"`     // the newest known tip of the branch
	Accepted string            `json:"accepted"` // the last accepted commit
	Claim    uint64            `json:"claim"`
	Anchor   string            `json:"anchor"` // the initial trust policy's commit, from the answering node's trust store
	// Verifying is set while the answering node has not verified the log's newest claim. The status then compares
	// the records with an outdated desired state, so a deployment may wrongly appear failed or converged.
	Verifying bool `json:"verifying,omitempty"`
	// FetchedAt is null until the leader has contacted the remote. It is not stored in the log.
	FetchedAt *time.Time `json:"fetched_at"`
	Signers   []string   `json:"signers"` // signers of the accepted commit
	Pending   []Pending  `json:"pending"`
	Refused   []Refusal  `json:"refused"` // newest first
	// Invalid is set if the newest approved cluster.yaml cannot be parsed. The last valid version
	// remains in effect.
	Invalid *Invalid `json:"invalid"`
	// Outdated lists the running deployments, and cluster.yaml, if they are PolicyOutdated or
	// Suspect. Each entry includes the remedy.
	Outdated []Outdated `json:"outdated,omitempty"`
	// Releases lists the releases that wait outside the branch. They hold back no other change.
	Releases []ProposedRelease `json:"releases,omitempty"`
	// Tags lists the run and backup tags that are pending, or that finished since the last
	// accepted commit.
	Tags []Tag `json:"tags,omitempty"`
	// IgnoredTags lists the approval tags that do not count for a waiting change, and all tags without a
	// valid signature. OmittedIgnoredTags is the number of further tags.
	IgnoredTags        []IgnoredTag `json:"ignored_tags,omitempty"`
	OmittedIgnoredTags int          `json:"omitted_ignored_tags,omitempty"`
	// ImageTagsBy lists the rules of trust.yaml under which a forge may change image tags without
	// an approval.
	ImageTagsBy []signing.ImageTagRule `json:"image_tags_by,omitempty"`
}

// Invalid describes an approved revision whose content is invalid.
type Invalid struct {
	Revision string `json:"revision"`
	Reason   string `json:"reason"` // includes file:line
	Code     Code   `json:"code,omitempty"`
}

// Pending describes a change that is waiting for approvals: a change to a deployment, to
// cluster.yaml or to the trust policy, or a reanchor.
type Pending struct {
	Deployment string   `json:"deployment"`
	Revision   string   `json:"revision"`
	Have       []string `json:"have"`
	Need       int      `json:"need"`
	Eligible   []string `json:"eligible"`
	Command    string   `json:"command"`
	Reason     string   `json:"reason"`
	Code       Code     `json:"code,omitempty"`
	// Review is the command that shows the change and approves it. It is empty if an approval tag would not help.
	Review string `json:"review,omitempty"`
	// Base is the approved revision with which Review compares, if there is one. BaseEnvironment is set if
	// that revision has files for the environment.
	Base            string `json:"base,omitempty"`
	BaseEnvironment string `json:"base_environment,omitempty"`
	// ProposedBy is the forge that proposed the change or a part of it.
	ProposedBy string `json:"proposed_by,omitempty"`
	// Unsigned lists the first commits without a valid signature that an approval would cover.
	Unsigned []string `json:"unsigned,omitempty"`
	// Invalid is set if the trust policy on the branch needs a new commit, and no approval would help.
	// Command then restores the policy in force, or is empty.
	Invalid bool `json:"invalid,omitempty"`
	// Patchable is set if the policy's version was not increased, which "jaco status trust --patch" fixes.
	Patchable bool `json:"patchable,omitempty"`
	// Withdrawal is set if unapproved image tags hold back other changes.
	Withdrawal *Withdrawal `json:"withdrawal,omitempty"`
}

// Refusal describes a branch head that was refused.
type Refusal struct {
	Revision string    `json:"revision"` // the commit that failed verification
	Reason   string    `json:"reason"`
	At       time.Time `json:"at"`
	Head     string    `json:"head"`
	Code     string    `json:"code"`   // signing.Reason
	Advice   string    `json:"advice"` // how to fix it, including commands
}

// SyncAxis is the state of a deployment relative to the repository.
type SyncAxis string

// The sync states of a deployment.
const (
	AxisSynced           SyncAxis = "Synced"
	AxisOutOfSync        SyncAxis = "OutOfSync"
	AxisAwaitingApproval SyncAxis = "AwaitingApproval"
	AxisInvalid          SyncAxis = "Invalid"
	AxisHeld             SyncAxis = "Held" // rolled back after a failed rollout, until a commit changes it
	// AxisPolicyOutdated means that the running revision was approved under an earlier trust
	// policy, and the current policy would not approve it. It keeps running.
	AxisPolicyOutdated SyncAxis = "PolicyOutdated"
	// AxisSuspect means that the running revision was approved with a compromised key. It keeps
	// running.
	AxisSuspect SyncAxis = "Suspect"
)

// HealthAxis is the state of a deployment's replicas relative to its specs.
type HealthAxis string

// The health states of a deployment.
const (
	HealthHealthy     HealthAxis = "Healthy"
	HealthProgressing HealthAxis = "Progressing"
	HealthDegraded    HealthAxis = "Degraded"
	HealthMissing     HealthAxis = "Missing"
	HealthSuspended   HealthAxis = "Suspended"
)

// Deployment describes one deployment. Revision is the last revision that converged, and
// Target is the newest accepted revision.
type Deployment struct {
	Name string `json:"name"`
	// Folder and Environment are set on a cluster with environments. Folder is the name of the
	// deployment's folder in deployments/.
	Folder      string `json:"folder,omitempty"`
	Environment string `json:"environment,omitempty"`
	// Preview is set for an environment with `preview: true`.
	Preview *Preview `json:"preview,omitempty"`

	Revision string     `json:"revision"`
	Target   string     `json:"target"`
	Signers  []string   `json:"signers"`
	Sync     SyncAxis   `json:"sync"`
	Health   HealthAxis `json:"health"`
	Reason   string     `json:"reason"`
	Code     Code       `json:"code,omitempty"`
	Outcome  Outcome    `json:"outcome,omitzero"`
	Services []Service  `json:"services"`
	// Ignored lists the fields in the deployment's files that are parsed but have no effect, and the
	// warnings about those files.
	Ignored []IgnoredField `json:"ignored"`
	// IgnoredTags lists the approval tags that do not count for the waiting change.
	IgnoredTags []IgnoredTag `json:"ignored_tags,omitempty"`
	// RolledBackOnRequest is set while Revision runs instead of Target because of a rollback tag.
	RolledBackOnRequest bool `json:"rolled_back_on_request,omitempty"`
	// Withdrawn is the revision that the tag has rolled back. Target can be newer. It is "" during an
	// upgrade from a version in which every commit ends a rollback.
	Withdrawn string `json:"withdrawn,omitempty"`
	// RollbackHold is set if only a person's signature ends that rollback. AwaitsPerson is also set if Target
	// lacks nothing else, so that a person's retry tag deploys it.
	RollbackHold bool `json:"rollback_hold,omitempty"`
	AwaitsPerson bool `json:"awaits_person,omitempty"`
	// KeptServices lists the services that a rollback has left on a newer revision, to protect their data.
	KeptServices []string `json:"kept_services,omitempty"`
	// DataWaits lists the reasons why services cannot start on their data, with the remedies.
	DataWaits []verified.Verdict `json:"data_waits,omitempty"`
	// Warnings lists the warnings that concern the deployment's data, images or ingress nodes.
	Warnings []Warning `json:"warnings,omitempty"`
	// FailedReplica is the replica whose failure rolled back or paused the newest revision, if it has a log.
	FailedReplica *FailedReplica `json:"failed_replica,omitempty"`
	// Rollback is set if an earlier revision has run.
	Rollback *Rollback `json:"rollback,omitempty"`
	// Actions lists the exec, restart, retry and rollback tags that are pending or from the last day, newest
	// first.
	Actions []Action `json:"actions,omitempty"`
	// Requests is set if the leader has counted requests in the last two minutes.
	Requests *Requests `json:"requests,omitempty"`
	// FailingRequests is set if the deployment is Degraded only because its requests fail. That includes the requests to
	// a route without a certificate. Unserved is also set if no request to a service or route succeeds.
	FailingRequests bool `json:"failing_requests,omitempty"`
	Unserved        bool `json:"unserved,omitempty"`
	// FallbackFault describes why clients get errors from the revision that runs in place of a failed or held revision.
	FallbackFault string `json:"fallback_fault,omitempty"`
	// Problems has the content of Reason in parts, if a user may have to act.
	Problems []Problem `json:"problems,omitempty"`
}

// IgnoredField describes a field that has no effect, or an unexpected effect.
type IgnoredField struct {
	File    string `json:"file"` // path in the repository
	Line    int    `json:"line"` // 0 if the message is about the whole file
	Field   string `json:"field"`
	Message string `json:"message"` // why the field is ignored, and what to use instead
	Code    Code   `json:"code,omitempty"`
	// Warning is set if the cause can lose data, change or expose a secret, or run something else.
	Warning bool `json:"warning,omitempty"`
}

// Service is one service of a deployment.
type Service struct {
	Name    string               `json:"name"`
	Mode    string               `json:"mode"`
	Image   string               `json:"image"`
	Digest  string               `json:"digest"`
	Desired int                  `json:"desired"`
	Running int                  `json:"running"`
	Healthy int                  `json:"healthy"`
	Updated int                  `json:"updated"` // live replicas of the target spec
	Rollout cluster.RolloutState `json:"rollout"` // "" | progressing | paused | done
	Reason  string               `json:"reason"`
	Code    Code                 `json:"code,omitempty"`
	// Revision is the revision whose spec the service runs, or is being updated to. It is "" while the service is being removed.
	Revision string `json:"revision,omitempty"`
	// Restarts and OOMKills are totals over the slots. A slot's counts start again when its replica is
	// updated or moved.
	Restarts  int  `json:"restarts"`
	OOMKills  int  `json:"oom_kills"`
	CrashLoop bool `json:"crash_loop"` // true if any slot is in a crash loop
	// CPULimit (cores) and MemoryLimit (bytes) apply to each replica. They are 0 if there is no limit.
	CPULimit    float64 `json:"cpu_limit,omitempty"`
	MemoryLimit int64   `json:"memory_limit,omitempty"`
	// Note is additional information that does not indicate a failure, for example that each
	// replica has its own data.
	Note string `json:"note"`
	// CanaryNote is set if the last rollout's canary passed because it had too few requests.
	CanaryNote string    `json:"canary_note,omitempty"`
	Replicas   []Replica `json:"replicas"`
}

// Replica is one replica.
type Replica struct {
	ID          string        `json:"id"`
	Slot        int           `json:"slot"`
	Node        string        `json:"node"`
	Phase       cluster.Phase `json:"phase"`
	Reason      string        `json:"reason"`
	Code        Code          `json:"code,omitempty"`
	Revision    string        `json:"revision"`
	SpecHash    string        `json:"spec_hash"`
	Image       string        `json:"image"` // differs from the service's image during a rollout; "" if the spec is unknown
	ContainerID string        `json:"container_id"`
	Address     string        `json:"address"`
	StartedAt   *time.Time    `json:"started_at"`
	// Digest is REPOSITORY@DIGEST of the image that the container runs, or the ID of an image that is in no registry.
	Digest string `json:"digest,omitempty"`
	// Restarts is null if the replica is the first to run its spec in its slot.
	Restarts *Restarts `json:"restarts"`
}

// Node describes one member. The field Accepted is the commit that the node itself accepted, or ""
// if that is unknown.
//
// Most pointer fields come from heartbeats, not from the log. These fields are null if there is no
// leader, or if the leader has not received the value. The exception is the answering node, whose
// own Accepted and Index come from its local state.
type Node struct {
	Name           string                  `json:"name"`
	Address        string                  `json:"address"`
	Role           string                  `json:"role"` // voter | non-voter
	State          cluster.NodeState       `json:"state"`
	Availability   string                  `json:"availability"`
	Drain          *Drain                  `json:"drain"` // null unless the node is Ready and cluster.yaml drains it
	Labels         map[string]string       `json:"labels"`
	Version        string                  `json:"version"`
	Upgrade        *liveness.UpgradeStatus `json:"upgrade"` // null if the node has not reported an upgrade to the leader
	Replicas       int                     `json:"replicas"`
	CPUPressure    *float64                `json:"cpu_pressure"`
	MemoryPressure *float64                `json:"memory_pressure"`
	DiskUsed       *float64                `json:"disk_used"` // percent used of the disk that holds the data directory
	Resources      liveness.Resources      `json:"resources"` // its fields are null while the node does not respond
	Accepted       string                  `json:"accepted"`
	Index          *uint64                 `json:"index"`         // last raft index that the node applied
	Lag            *uint64                 `json:"lag"`           // entries behind the leader
	HeartbeatAge   *float64                `json:"heartbeat_age"` // seconds since the leader's last heartbeat from the node
	ClockOffset    *float64                `json:"clock_offset"`  // seconds ahead of the leader's clock
	// WireGuard is the node's WireGuard implementation: "kernel", "userspace", or "" if unknown.
	WireGuard string                    `json:"wireguard"`
	Firewall  *edgestate.FirewallStatus `json:"firewall"`
	// Ingress is null for a node that serves no routes.
	Ingress *edgestate.IngressStatus `json:"ingress"`
	// Peers holds the results of the node's last round of mesh probes, and is empty before the
	// first round. The answering node lists all its peers. Other nodes list at most
	// edgestate.MaxReportedPeers peers, with priority given to broken connections.
	Peers []edgestate.PeerStatus `json:"peers"`
	// Running is true if the node is Down, although it answers this request or its tunnel works.
	Running bool   `json:"running,omitempty"`
	Reason  string `json:"reason"`
	Code    Code   `json:"code,omitempty"`
}

// Amount is the used part and the total of one of a node's resources.
type Amount[N int64 | float64] = liveness.Amount[N]

// Route describes one ingress route of an accepted revision.
type Route struct {
	Domain     string `json:"domain"` // "" for a port route
	Path       string `json:"path"`   // "" for a port route
	Listen     string `json:"listen"` // such as "5432/tcp"; "" for a domain route
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Port       int    `json:"port"` // the container port
	// TLS is auto, internal, off or the name of a secret. It is "" for a port route.
	TLS       string `json:"tls"`
	Endpoints int    `json:"endpoints"` // number of replicas that can receive traffic
	// Ready is true if the route has an endpoint and any certificate that it needs, and every reachable ingress node
	// can serve it.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"` // why Ready is false
	Code   Code   `json:"code,omitempty"`
	// RedirectTo is set on the route of a redirect_from domain. Such a route is ready without
	// endpoints.
	RedirectTo string `json:"redirect_to"`
	Protection
}

// Certificate is one certificate of the ingress.
type Certificate struct {
	Domain   string     `json:"domain"`
	Issuer   string     `json:"issuer"`    // "" if there is no certificate
	NotAfter *time.Time `json:"not_after"` // null if there is no certificate, or it is user-supplied and not about to expire
	State    string     `json:"state"`     // valid | pending | failing | expiring | expired | own
	Reason   string     `json:"reason"`    // why the last order failed, and when the next is due
	Code     Code       `json:"code,omitempty"`
	Root     string     `json:"root"` // PEM root of the internal issuer, for clients to trust; "" for other issuers
}

// setLimits sets the fields CPULimit and MemoryLimit.
func (s *Service) setLimits(r *desired.Resources) {
	const defaultCPUPeriod = 100_000 // microseconds
	s.CPULimit, s.MemoryLimit = float64(r.CPULimit)/1e9, r.MemoryLimit
	if r.CPULimit == 0 && r.CPUQuota > 0 {
		s.CPULimit = float64(r.CPUQuota) / float64(cmp.Or(r.CPUPeriod, defaultCPUPeriod))
	}
}

// UsageSpan is how long usage data is kept. There is one sample per minute.
const UsageSpan = 24 * time.Hour

// Usage is the resource use and traffic of a deployment over the last day. It is the JSON output of
// `jaco status usage`. Nodes keep the samples in memory, so there are none from before jacod or the
// edge last started on a node.
type Usage struct {
	Deployment string         `json:"deployment"`
	Replicas   []ReplicaUsage `json:"replicas"` // includes removed replicas; sorted by service, slot and start
	Routes     []RouteUsage   `json:"routes"`   // one entry per route and ingress node
	// Missing lists the nodes that did not respond, or whose version does not record usage.
	Missing []string `json:"missing"`
}

// ReplicaUsage is the resource use of one replica. CPU and Memory have one value per minute,
// beginning at Start. A value of -1 means that the minute has no sample.
type ReplicaUsage struct {
	Service string    `json:"service"`
	Slot    int       `json:"slot"`
	Replica string    `json:"replica"`
	Node    string    `json:"node"`
	Start   time.Time `json:"start"`  // a whole minute, UTC
	CPU     []float64 `json:"cpu"`    // cores, averaged over the minute
	Memory  []int64   `json:"memory"` // bytes at the end of the minute, excluding reclaimable page cache
}

// RouteUsage counts the requests that one node's ingress received for a route. The series have the
// same layout as in ReplicaUsage.
type RouteUsage struct {
	Service  string    `json:"service"`
	Domain   string    `json:"domain"`
	Path     string    `json:"path"`
	Node     string    `json:"node"`
	Start    time.Time `json:"start"`
	Requests []int64   `json:"requests"`
	Errors   []int64   `json:"errors"` // requests answered with status 500 or higher
}
