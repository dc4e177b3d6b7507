package status

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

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
	Running bool `json:"running,omitempty"`
	// Stopped is set with Running if the last heartbeat announced that jacod stops.
	Stopped bool   `json:"stopped,omitempty"`
	Reason  string `json:"reason"`
	Code    Code   `json:"code,omitempty"`
}

// ShortReason returns Reason without the replicas that stay on a drained node, for output that lists them separately.
func (s *Node) ShortReason() string {
	if s.Drain == nil {
		return s.Reason
	}
	return strings.Replace(s.Reason, s.Drain.TextWithReasons(), s.Drain.Text(), 1)
}

// Amount is the used part and the total of one of a node's resources.
type Amount[N int64 | float64] = liveness.Amount[N]

// Drain is the progress of draining a node.
type Drain struct {
	// Done is true if no movable replica and no job is left, and no majority depends on the node. It can then be stopped.
	Done bool `json:"done"`
	// Moving counts the replicas that still have to move or end. A job is counted here and also
	// listed in Stays.
	Moving int `json:"moving"`
	// Stays lists the replicas that keep running on the node, sorted by name.
	Stays []StayingReplica `json:"stays"`
	// NeededBy lists the clustered services, and "the voters", that would lose their majority without the node.
	NeededBy []string `json:"needed_by,omitempty"`
	// KeepsMember is set if a replica of a clustered service stays on the node.
	KeepsMember bool `json:"keeps_member,omitempty"`
	// InTurn is set if this node and another drained node are each a voter or have KeepsMember set.
	InTurn bool `json:"in_turn,omitempty"`
}

// StayingReplica is a replica that cannot move off a drained node.
type StayingReplica struct {
	Replica string `json:"replica"` // DEPLOYMENT/SERVICE.SLOT
	Reason  string `json:"reason"`  // why it cannot move, and what to do
	Code    Code   `json:"code,omitempty"`
}

// TextWithReasons is like Text, but adds why the first few replicas stay. It is part of Node.Reason.
func (d *Drain) TextWithReasons() string {
	const limit = 4
	parts := []string{d.Text()}
	for _, s := range d.Stays[:min(len(d.Stays), limit)] {
		parts = append(parts, s.Replica+" cannot move: "+s.Reason)
	}
	if more := len(d.Stays) - limit; more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more (see `jaco status nodes -o json`)", more))
	}
	return cluster.JoinReasons(parts...)
}

// Summary is like Text, but also names the replicas that stay.
func (d *Drain) Summary() string {
	if len(d.Stays) == 0 {
		return d.Text()
	}
	names := make([]string, len(d.Stays))
	for i := range d.Stays {
		names[i] = d.Stays[i].Replica
	}
	return fmt.Sprintf("%s; replicas that cannot move are still running on it: %s", d.Text(), cluster.ListNames(names))
}

// Text describes the drain's progress.
func (d *Drain) Text() string {
	switch {
	case d.Moving > 0:
	case len(d.NeededBy) == 0 && d.InTurn:
		return "drained, but stop only one of the drained nodes at a time"
	case len(d.NeededBy) == 0:
		return "drained and can be stopped or rebooted"
	case d.Done:
		return "drained, but the cluster has no leader while this voter is stopped"
	default:
		return "drained, but must keep running until the other members are back; it is needed for a majority of " + cluster.ListNames(d.NeededBy)
	}
	return fmt.Sprintf("being drained: waiting for %d %s to move or finish", d.Moving, cluster.OneOrMany(d.Moving, "replica", "replicas"))
}
