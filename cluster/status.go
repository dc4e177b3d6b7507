package cluster

import "time"

// Status is the answer of `jaco status -o json`. Its JSON is a stable
// contract: fields are added, never renamed (docs/json.md).
type Status struct {
	Cluster      ClusterStatus       `json:"cluster"`
	Sync         SyncStatus          `json:"sync"`
	Deployments  []DeploymentState   `json:"deployments"`
	Nodes        []NodeStatus        `json:"nodes"`
	Routes       []RouteStatus       `json:"routes"`
	Certificates []CertificateStatus `json:"certificates"`
	Volumes      []VolumeStatus      `json:"volumes"`
	Jobs         []JobStatus         `json:"jobs"`
	Backups      []BackupStatus      `json:"backups"`
	// BackupRequests lists the backups that tags and before_update requested.
	BackupRequests []BackupRequestStatus `json:"backup_requests"`
	// Tokens lists the read and join tokens that have not expired.
	Tokens []TokenStatus `json:"tokens"`
	Keys   KeysStatus    `json:"keys"`
}

// ClusterStatus is the cluster as a whole, as the answering node sees it.
type ClusterStatus struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Version string `json:"version"` // of the answering node's jacod
	Node    string `json:"node"`    // that answers
	Leader  string `json:"leader"`  // "" when there is none
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`  // applied by the answering node
	Quorum  bool   `json:"quorum"` // enough voters answer, so that something can change
	Voters  int    `json:"voters"`
	Nodes   int    `json:"nodes"`
	Ready   int    `json:"ready"`
	// Warnings say what endangers the cluster as a whole, and what to do.
	Warnings []string `json:"warnings"`
}

// SyncStatus is how the repository and the cluster stand to each other.
type SyncStatus struct {
	Repo     string    `json:"repo"`
	Branch   string    `json:"branch"`
	State    SyncState `json:"state"`
	Reason   string    `json:"reason"`
	Head     string    `json:"head"`     // the newest tip seen
	Accepted string    `json:"accepted"` // the commit last accepted
	Claim    uint64    `json:"claim"`
	Anchor   string    `json:"anchor"` // pinned in the answering node's own trust store
	// FetchedAt is soft: null until the leader has asked the remote.
	FetchedAt *time.Time      `json:"fetched_at"`
	Signers   []string        `json:"signers"` // of the accepted commit
	Pending   []PendingStatus `json:"pending"`
	Refused   []RefusalStatus `json:"refused"` // newest first
	// Invalid is set when the newest approved cluster.yaml cannot be read; the
	// last one that can is in force.
	Invalid *InvalidStatus `json:"invalid"`
	// Outdated lists the units in force that are PolicyOutdated or Suspect, with their remedy.
	Outdated []OutdatedStatus `json:"outdated,omitempty"`
}

// InvalidStatus is approved content that cannot be read.
type InvalidStatus struct {
	Revision string `json:"revision"`
	Reason   string `json:"reason"` // with file:line
}

// PendingStatus is one unit that waits for a signature.
type PendingStatus struct {
	Deployment string   `json:"deployment"`
	Revision   string   `json:"revision"`
	Have       []string `json:"have"`
	Need       int      `json:"need"`
	Eligible   []string `json:"eligible"`
	Command    string   `json:"command"`
	Reason     string   `json:"reason"`
}

// RefusalStatus is one refused head.
type RefusalStatus struct {
	Revision string    `json:"revision"` // the bad commit
	Reason   string    `json:"reason"`
	At       time.Time `json:"at"`
	Head     string    `json:"head"`
	Code     string    `json:"code"`   // signing.Reason
	Advice   string    `json:"advice"` // what to do, with commands
}

// SyncAxis is a deployment's state against the repository.
type SyncAxis string

// The sync states of a deployment.
const (
	AxisSynced           SyncAxis = "Synced"
	AxisOutOfSync        SyncAxis = "OutOfSync"
	AxisAwaitingApproval SyncAxis = "AwaitingApproval"
	AxisInvalid          SyncAxis = "Invalid"
	AxisHeld             SyncAxis = "Held" // it failed and was taken back, until a commit changes it
	// AxisPolicyOutdated: what runs was approved by an earlier policy, and would
	// not be by the one in force; it runs on.
	AxisPolicyOutdated SyncAxis = "PolicyOutdated"
	// AxisSuspect: what runs was approved with a key that is compromised; it runs
	// on.
	AxisSuspect SyncAxis = "Suspect"
)

// HealthAxis is a deployment's state against its own wishes.
type HealthAxis string

// The health states of a deployment.
const (
	HealthHealthy     HealthAxis = "Healthy"
	HealthProgressing HealthAxis = "Progressing"
	HealthDegraded    HealthAxis = "Degraded"
	HealthMissing     HealthAxis = "Missing"
	HealthSuspended   HealthAxis = "Suspended"
)

// DeploymentState is one deployment: Revision runs, Target is wanted.
type DeploymentState struct {
	Name     string          `json:"name"`
	Revision string          `json:"revision"`
	Target   string          `json:"target"`
	Signers  []string        `json:"signers"`
	Sync     SyncAxis        `json:"sync"`
	Health   HealthAxis      `json:"health"`
	Reason   string          `json:"reason"`
	Services []ServiceStatus `json:"services"`
	// Ignored lists the fields of its files that are read and have no effect.
	Ignored []IgnoredField `json:"ignored"`
}

// IgnoredField is one field that has no effect.
type IgnoredField struct {
	File    string `json:"file"` // path in the repository
	Line    int    `json:"line"` // 0 when it is about the whole file
	Field   string `json:"field"`
	Message string `json:"message"` // why, and what to do instead
}

// ServiceStatus is one service of a deployment.
type ServiceStatus struct {
	Name    string       `json:"name"`
	Mode    string       `json:"mode"`
	Image   string       `json:"image"`
	Digest  string       `json:"digest"`
	Desired int          `json:"desired"`
	Running int          `json:"running"`
	Healthy int          `json:"healthy"`
	Updated int          `json:"updated"` // live replicas of the target spec
	Rollout RolloutState `json:"rollout"` // "" | progressing | paused | done
	Reason  string       `json:"reason"`
	// Note is what to know of a service that is as it was asked for: that its replicas
	// have data of their own.
	Note     string          `json:"note"`
	Replicas []ReplicaStatus `json:"replicas"`
}

// ReplicaStatus is one replica.
type ReplicaStatus struct {
	ID          string     `json:"id"`
	Slot        int        `json:"slot"`
	Node        string     `json:"node"`
	Phase       Phase      `json:"phase"`
	Reason      string     `json:"reason"`
	Revision    string     `json:"revision"`
	SpecHash    string     `json:"spec_hash"`
	ContainerID string     `json:"container_id"`
	Address     string     `json:"address"`
	StartedAt   *time.Time `json:"started_at"`
	// Restarts is null for a replica that is the first of its version in its slot.
	Restarts *RestartStatus `json:"restarts"`
}

// NodeStatus is one member. Accepted is the commit that the node itself
// accepted, "" when it is not known; null-able fields are soft and unknown when
// the leader was not told them, or there is none. Of itself the answering node
// knows Accepted and Index in any case.
type NodeStatus struct {
	Name           string            `json:"name"`
	Address        string            `json:"address"`
	Role           string            `json:"role"` // voter | non-voter
	State          NodeState         `json:"state"`
	Availability   string            `json:"availability"`
	Drain          *DrainStatus      `json:"drain"` // null for a node that is not Ready, or that no commit drains
	Labels         map[string]string `json:"labels"`
	Version        string            `json:"version"`
	Upgrade        *UpgradeBeat      `json:"upgrade"` // null where the leader heard of none
	Replicas       int               `json:"replicas"`
	CPUPressure    *float64          `json:"cpu_pressure"`
	MemoryPressure *float64          `json:"memory_pressure"`
	DiskUsed       *float64          `json:"disk_used"` // percent of the disk that the node's data directory is on
	Accepted       string            `json:"accepted"`
	Index          *uint64           `json:"index"`         // applied by it
	Lag            *uint64           `json:"lag"`           // entries behind the leader
	HeartbeatAge   *float64          `json:"heartbeat_age"` // seconds since the leader heard it
	ClockOffset    *float64          `json:"clock_offset"`  // seconds ahead of the leader's clock
	// WireGuard is who encrypts on it, "kernel" or "userspace"; "" when not known.
	WireGuard string          `json:"wireguard"`
	Firewall  *FirewallStatus `json:"firewall"`
	// Ingress is null for a node that serves no routes.
	Ingress *IngressStatus `json:"ingress"`
	// Peers are as the node's last round of probes found them; empty before the
	// first. Of other nodes than the answering one at most MaxPeersTold are known,
	// broken ones first.
	Peers  []PeerStatus `json:"peers"`
	Reason string       `json:"reason"`
}

// FirewallStatus is the isolation on one node; null where no mesh runs.
type FirewallStatus struct {
	// Ready says that the rules were read back from the kernel and are right. Where
	// they are not, no container starts.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"` // why not
	// Generation counts the times that the rules were written.
	Generation uint64 `json:"generation"`
	// Blocked is what another firewall of the machine is seen to drop; "": nothing.
	Blocked string `json:"blocked,omitempty"`
}

// IngressStatus is how the ingress of one node stands.
type IngressStatus struct {
	// Ready says that it listens on every port that its routes want.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"` // why not
	// Ports are the TCP ports that it listens on, sorted.
	Ports []uint16 `json:"ports"`
}

// PeerStatus is one mesh connection of a node, as that node sees it.
type PeerStatus struct {
	Node         string  `json:"node"`
	HandshakeAge float64 `json:"handshake_age"` // seconds; -1: there was none yet
	RTT          float64 `json:"rtt_ms"`        // 0: no answer
	MTU          int     `json:"mtu"`           // bytes of the largest packet that came through; 0: none did
	// Mode is who encrypts at this end, "kernel" or "userspace".
	Mode string `json:"mode"`
	// Reason is what is broken and what to do, "" when nothing is.
	Reason string `json:"reason"`
}

// RouteStatus is one route of the ingress, of the accepted revision.
type RouteStatus struct {
	Domain     string `json:"domain"` // "" for a route of a port
	Path       string `json:"path"`   // likewise
	Listen     string `json:"listen"` // "5432/tcp"; "" for a route of a domain
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Port       int    `json:"port"` // of the service's containers
	// TLS is auto, internal, off or the name of a secret; "" for a route of a port.
	TLS       string `json:"tls"`
	Endpoints int    `json:"endpoints"` // replicas that take traffic
	// Ready says that there is one, and that every ingress node that answers listens
	// for the route.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"` // why not
}

// CertificateStatus is one certificate of the ingress.
type CertificateStatus struct {
	Domain   string     `json:"domain"`
	Issuer   string     `json:"issuer"`    // "" without one
	NotAfter *time.Time `json:"not_after"` // null without one, and for one of a secret that does not end soon
	State    string     `json:"state"`     // valid | pending | failing | expiring | expired | own
	Reason   string     `json:"reason"`    // of the last order that failed, and when the next one is due
	Root     string     `json:"root"`      // of the cluster's own authority, as PEM, for clients to trust; "" where it issues none
}
