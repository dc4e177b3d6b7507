package status

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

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

// ShortReason returns Reason without the replicas that stay on a drained node, for output that lists them separately.
func (s *Node) ShortReason() string {
	if s.Drain == nil {
		return s.Reason
	}
	return strings.Replace(s.Reason, s.Drain.TextWithReasons(), s.Drain.Text(), 1)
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

// drainOf returns the drain of a node, or nil. It adds whether the voters need the node.
func drainOf(in Input, node string) *Drain {
	d := in.Drains[node]
	if d == nil {
		return nil
	}
	d = new(*d)
	mayBeNeeded := func(name string) bool { return in.Soft.Voters[name] || in.Drains[name].KeepsMember }
	for other := range in.Drains {
		d.InTurn = d.InTurn || other != node && mayBeNeeded(other) && mayBeNeeded(node)
	}
	if !in.Soft.Voters[node] {
		return d
	}
	all := voters(in, func(string) bool { return true })
	others := voters(in, func(name string) bool {
		n, _ := in.Snapshot.Node(name)
		return name != node && n.State != cluster.NodeDown
	})
	if len(others) > len(all)/2 {
		return d
	}
	d.NeededBy = append([]string{"the voters"}, d.NeededBy...)
	d.Done = d.Done && len(all) < 3 // with fewer voters, waiting cannot help
	return d
}
