package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// Heartbeat is the status that a node sends to the leader every second, and immediately when it
// changes. It is never written to the raft log. Members exchange it as JSON, so fields may be added
// but never renamed.
type Heartbeat struct {
	Node    string `json:"node"`
	Version string `json:"version"` // the version of jacod
	Index   uint64 `json:"index"`   // the last applied raft index
	// Commit is the newest commit that the node accepted, and Claim is the number of the newest
	// claim that it processed. Refusal is why the node refuses that claim or cannot verify claims
	// at all, and is otherwise "".
	Commit  signing.Hash `json:"commit"`
	Claim   uint64       `json:"claim"`
	Refusal string       `json:"refusal,omitempty"`
	// Ready reports whether the node can run replicas, which needs a working Docker engine and
	// edge. Reason is why it cannot. A ready node may also have a Reason, such as a disk warning.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason,omitempty"`
	// CPU (in billionths of a core) and Memory (in bytes) are the engine's capacity.
	CPU    int64 `json:"cpu"`
	Memory int64 `json:"memory"`
	// CPUPressure and MemoryPressure are the percentage of the last 10 seconds in which some task
	// stalled on the resource. They are nil if the kernel does not report pressure.
	CPUPressure    *float64 `json:"cpu_pressure,omitempty"`
	MemoryPressure *float64 `json:"memory_pressure,omitempty"`
	// DiskUsed is the usage of the data directory's file system in percent, or nil if it is
	// unknown.
	DiskUsed *float64 `json:"disk_used,omitempty"`
	// Fault is why the node cannot write to its disk or has stopped applying the log, or "".
	Fault string `json:"fault,omitempty"`
	// SentAt is the send time on the node's own clock.
	SentAt time.Time `json:"sent_at"`
	// Stopping announces a planned shutdown, so that the leader does not treat the following
	// silence as a failure.
	Stopping bool `json:"stopping,omitempty"`
	// Mesh is the status of the node's edge. It is nil if the node has no edge.
	Mesh *MeshBeat `json:"mesh,omitempty"`
	// Traffic reports where the node sends requests. It is nil for versions that do not report it.
	Traffic *TrafficBeat `json:"traffic,omitempty"`
	// Images reports the progress of image prefetching. It is nil for versions that do not report
	// it.
	Images *ImageBeat `json:"images,omitempty"`
	// Upgrade is the node's progress toward the jacod version that a commit requests. It is nil if
	// no version is requested.
	Upgrade *UpgradeBeat `json:"upgrade,omitempty"`
	// Format is the newest log format that the node can read. It is 0 for versions that read only
	// FormatFirst.
	Format uint32 `json:"format,omitempty"`
	// Features is read by leaders whose version predates the Format field.
	Features []string `json:"features,omitempty"`
}

// FeatureCertificates is always sent in Features. Without it, a leader that knows only FormatFirst
// does not accept certificates.
const FeatureCertificates = "certificates"

// Reads returns the newest log format that the node can read.
func (h *Heartbeat) Reads() uint32 { return max(h.Format, FormatFirst) }

// MaxPeersTold is the maximum number of peers in a heartbeat. Broken peers are selected first, then
// peers by name. Without a limit, a thousand nodes that all report on each other would make the
// leader's status responses too large.
const MaxPeersTold = 64

// MeshBeat is one node's status of the mesh.
type MeshBeat struct {
	// Mode is the WireGuard implementation, "kernel" or "userspace". It is "" while the edge is not
	// responding.
	Mode     string         `json:"mode,omitempty"`
	Firewall FirewallStatus `json:"firewall"`
	// Ingress is the status of the node's ingress. It is nil if the node serves no routes.
	Ingress *IngressStatus `json:"ingress,omitempty"`
	// Ending lists up to MaxEndingCertificates user-supplied certificates that the node serves and
	// that expire soon.
	Ending []EndingCertificate `json:"ending,omitempty"`
	// PeersAt is when the peers were last probed, in Unix seconds on the node's clock, or 0 if they
	// never were. Peers holds the results. They are sent to each leader once per probe round, and
	// are nil in later heartbeats.
	PeersAt int64        `json:"peers_at,omitempty"`
	Peers   []PeerStatus `json:"peers,omitempty"`
}

// Told returns a copy of m for sending in a heartbeat, with at most MaxPeersTold peers. It omits
// the peers if known, the PeersAt that the leader already has, equals m.PeersAt.
func (m *MeshBeat) Told(known int64) *MeshBeat {
	if m == nil {
		return nil
	}
	told := *m
	if m.PeersAt == known {
		told.Peers = nil
		return &told
	}
	told.Peers = slices.Clone(m.Peers)
	slices.SortFunc(told.Peers, func(a, b PeerStatus) int {
		if broken := a.Reason != ""; broken != (b.Reason != "") {
			if broken {
				return -1
			}
			return 1
		}
		return strings.Compare(a.Node, b.Node)
	})
	told.Peers = told.Peers[:min(len(told.Peers), MaxPeersTold)]
	slices.SortFunc(told.Peers, func(a, b PeerStatus) int { return strings.Compare(a.Node, b.Node) })
	return &told
}

// keepPeers copies Peers from the previous heartbeat if m omits the results of the same probe
// round.
func (m *MeshBeat) keepPeers(old *MeshBeat) {
	if m != nil && old != nil && m.Peers == nil && m.PeersAt == old.PeersAt {
		m.Peers = old.Peers
	}
}

// LeaderStatus is the leader's soft state, which is not in the raft log. It is unavailable while
// the cluster has no leader.
type LeaderStatus struct {
	Leader string `json:"leader"`
	Index  uint64 `json:"index"` // the leader's last applied raft index
	// Nodes holds every member that has sent a heartbeat in the current term.
	Nodes map[string]NodeSoft `json:"nodes"`
	// MassLossUntil is the end of the pause in rescheduling after a mass loss, or zero if there is
	// no pause. See Assessment.
	MassLossUntil time.Time `json:"mass_loss_until"`
	// FormatHeldBy lists the members that are not known to read the newest log format. It is set
	// once they have delayed that format for a while.
	FormatHeldBy []string `json:"format_held_by,omitempty"`
	// OverQuota holds, by node, the kind of entry that the leader recently refused for a quota.
	OverQuota map[string]CommandKind `json:"over_quota,omitempty"`
	// Head is the newest branch tip that the leader has seen, or zero. FetchedAt is when the git
	// remote last responded.
	Head      signing.Hash `json:"head"`
	FetchedAt time.Time    `json:"fetched_at"`
	Fetching  bool         `json:"fetching"`
}

// NodeSoft is the latest heartbeat that the leader received from a node.
type NodeSoft struct {
	Heartbeat
	// Age is the time since the heartbeat arrived, by the leader's clock.
	Age time.Duration `json:"age"`
	// ClockOffset is how far the node's clock is ahead of the leader's.
	ClockOffset time.Duration `json:"clock_offset"`
}
