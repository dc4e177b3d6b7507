package status

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// Drain is the progress of draining a node.
type Drain struct {
	// Done is true if no movable replica and no job is left, so the node can be stopped.
	Done bool `json:"done"`
	// Moving counts the replicas that still have to move or end. A job is counted here and also
	// listed in Stays.
	Moving int `json:"moving"`
	// Stays lists the replicas that keep running on the node, sorted by name.
	Stays []StayingReplica `json:"stays"`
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
	if d.Done {
		return "drained and can be stopped or rebooted"
	}
	return fmt.Sprintf("being drained: waiting for %d %s to move or finish", d.Moving, cluster.OneOrMany(d.Moving, "replica", "replicas"))
}
