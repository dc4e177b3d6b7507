package cluster

import (
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// MoveTime is how long a node that a commit removes may stay until what it runs has
// moved: it may have been removed because it cannot be trusted.
const MoveTime = 30 * time.Second

// Departures knows, for the time of a leader's term, since when the nodes that a commit
// removes are known to be. It knows the time from its arguments alone. The zero value has
// seen nobody leave.
type Departures struct {
	since map[string]time.Time
}

// Due returns the nodes that the accepted cluster.yaml removes and that can go now: those that run
// nothing, are NotReady or Down, or have had their MoveTime. A Suspect node is waited for, because
// it has only just left the routes and may still be answering requests. Without a view it returns nil.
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

// DeploymentsOn names the deployments that have a replica on a node which is not over.
func (s *Snapshot) DeploymentsOn(node string) map[string]bool {
	runs := map[string]bool{}
	for _, r := range s.ReplicasOnNode(node) {
		if !r.Phase.Final() {
			runs[r.Deployment] = true
		}
	}
	return runs
}
