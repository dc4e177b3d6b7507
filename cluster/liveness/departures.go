package liveness

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// DepartureTimeout is how long a node that a commit removes may remain a member while its replicas
// move away. The timeout is short because the node may have been removed for being untrustworthy.
const DepartureTimeout = 30 * time.Second

// A removed node also stays while the remaining nodes copy the cluster's history from it. It leaves
// once they have made no progress for HistoryStallTimeout, and after HistoryTimeout at the latest.
const (
	HistoryStallTimeout = time.Minute
	HistoryTimeout      = 4 * time.Hour
)

// Departures tracks when the leader first saw each node marked as removed in cluster.yaml. It lasts
// for one raft term and never reads the clock. The zero value is ready to use.
type Departures struct {
	since map[string]time.Time
	// gaps is the number of files that the remaining nodes lacked when that number last changed, at
	// progressAt.
	gaps       int
	progressAt time.Time
}

// Due returns the nodes that the accepted cluster.yaml removes and that can leave the cluster now.
// A node is due in any of these cases:
//   - it runs no replicas;
//   - it is NotReady or Down;
//   - it was marked as removed at least DepartureTimeout ago.
//
// Being Suspect is not enough, because a Suspect node has only just left the routes and may still
// be answering requests. A node that is not Down also waits while it may have the only complete copy
// of the history; see HistoryTimeout. Due returns nil if v is nil.
func (d *Departures) Due(s *cluster.Snapshot, v *verified.View, heard map[string]LastHeartbeat, now time.Time) map[string]bool {
	if v == nil {
		return nil
	}
	due, since := map[string]bool{}, map[string]time.Time{}
	members := s.Nodes()
	for i := range members {
		n := &members[i]
		if !v.Removes(n.Name, members) {
			continue
		}
		known, seen := d.since[n.Name]
		if !seen {
			known = now
		}
		since[n.Name] = known
		if n.State == cluster.NodeNotReady || n.State == cluster.NodeDown || now.Sub(known) >= DepartureTimeout || len(s.DeploymentsOn(n.Name)) == 0 {
			due[n.Name] = true
		}
	}
	d.since = since
	if len(since) > 0 && len(s.Segments()) > 0 {
		d.holdForHistory(due, members, heard, now)
	}
	return due
}

// holdForHistory deletes the running nodes from due, unless a remaining node has the complete
// history or the wait has timed out. It ignores the reports of removed nodes, which may lie.
func (d *Departures) holdForHistory(due map[string]bool, members []cluster.Node, heard map[string]LastHeartbeat, now time.Time) {
	gaps := 0
	for i := range members {
		n := &members[i]
		last, known := heard[n.Name]
		if _, removed := d.since[n.Name]; removed || !known || n.State == cluster.NodeDown || last.Index < n.CreateIndex { // a joining node has no state yet
			continue
		}
		if last.History == (HistoryGaps{}) {
			return
		}
		gaps += last.History.Missing + last.History.Damaged
	}
	if gaps != d.gaps {
		d.gaps, d.progressAt = gaps, now
	}
	for i := range members {
		n := &members[i]
		waited := now.Sub(d.since[n.Name])
		if n.State != cluster.NodeDown && waited < HistoryTimeout && min(waited, now.Sub(d.progressAt)) < HistoryStallTimeout {
			delete(due, n.Name)
		}
	}
}
