package cluster

import (
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// MoveTime is how long a node that a commit removes may remain a member while its replicas move
// away. It is short because the node may have been removed for being untrustworthy.
const MoveTime = 30 * time.Second

// Departures tracks when the leader first saw each node marked as removed in cluster.yaml. It lasts
// for one raft term and never reads the clock. The zero value is ready to use.
type Departures struct {
	since map[string]time.Time
}

// Due returns the nodes that the accepted cluster.yaml removes and that can be removed now: nodes
// that run nothing, are NotReady or Down, or were marked at least MoveTime ago. A Suspect node is
// not due early, because it has only just left the routes and may still be answering requests. Due
// returns nil if v is nil.
func (d *Departures) Due(s *Snapshot, v *View, now time.Time) map[string]bool {
	if v == nil {
		return nil
	}
	due, since := map[string]bool{}, map[string]time.Time{}
	members := s.Nodes()
	for i := range members {
		n := &members[i]
		if v.Cluster.Nodes[n.Name].Availability != desired.NodeRemoved {
			continue
		}
		known, seen := d.since[n.Name]
		if !seen {
			known = now
		}
		since[n.Name] = known
		if n.State == NodeNotReady || n.State == NodeDown || now.Sub(known) >= MoveTime || len(s.DeploymentsOn(n.Name)) == 0 {
			due[n.Name] = true
		}
	}
	d.since = since
	return due
}

// DeploymentsOn returns the names of the deployments that have a non-final replica on a node.
func (s *Snapshot) DeploymentsOn(node string) map[string]bool {
	runs := map[string]bool{}
	for _, r := range s.ReplicasOnNode(node) {
		if !r.Phase.Final() {
			runs[r.Deployment] = true
		}
	}
	return runs
}
