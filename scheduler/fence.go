package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A commit can switch a service to other data while the service's node is unreachable. If that node
// fences the volume, the node stops the container by a known deadline. Until then the replica is
// not considered lost, and no replica starts on any copy or restore of the volume.

// pendingFence describes a replica that its Down node has promised to stop, but that may still be
// running.
type pendingFence struct {
	replica  *cluster.Replica
	volumes  []*cluster.Volume
	deadline time.Time
	// stuck is set if the machine answers but its jacod does not, so nothing stops the container.
	stuck bool
}

// pendingFenceOf returns the pending fence if replica r cannot be replaced yet, because its Down
// node n may not have stopped it. It returns nil in these cases:
//   - n is not Down, or is removed;
//   - n does not fence the replica's volumes;
//   - a failover has already waited for the fence;
//   - the wait is over.
//
// The wait normally ends at the fence's deadline. It continues while the machine responds but its
// jacod does not. After a change of leader, it also continues until the new leader has probed the
// machine.
func (vs *volumeSet) pendingFenceOf(s *service, r *cluster.Replica, n *node) *pendingFence {
	if !n.down() || n.removed {
		return nil
	}
	f, uses := &pendingFence{replica: r}, vs.usesOfReplica(s, r)
	var wait time.Duration
	for _, v := range vs.fencedOn(n.name) {
		owned := v.Deployment == r.Deployment && v.Service == r.Service && v.Slot == r.Slot
		if !owned && !slices.ContainsFunc(uses, func(u volumeUse) bool { return u.DockerName == v.DockerName }) {
			continue
		}
		if v.FailingOver() {
			return nil
		}
		f.volumes, wait = append(f.volumes, v), max(wait, vs.accepted.FencedAfter(r.Deployment, v.Name))
	}
	silence, probed := vs.in.Silences[n.name]
	f.deadline, f.stuck = n.since.Add(wait), silence.Answers
	unknown := vs.in.Silences != nil && !probed // a new leader has not probed the machine yet
	if len(f.volumes) == 0 || !vs.in.Now.Before(f.deadline) && !f.stuck && !unknown {
		return nil
	}
	return f
}

// fencedOn returns the records of the existing volumes whose writers the node stops when it loses
// contact with the cluster.
func (vs *volumeSet) fencedOn(node string) []*cluster.Volume {
	if vs.fenced == nil {
		vs.fenced = map[string][]*cluster.Volume{}
		for i := range vs.in.Volumes {
			if v := &vs.in.Volumes[i]; v.Fenced && v.State != cluster.VolumePlanned {
				vs.fenced[v.Node] = append(vs.fenced[v.Node], v)
			}
		}
	}
	return vs.fenced[node]
}

// indexFence records the pending fence of a replica, if it has one.
func (vs *volumeSet) indexFence(s *service, r *cluster.Replica, n *node) {
	f := vs.pendingFenceOf(s, r, n)
	if f == nil {
		return
	}
	if vs.in.Now.Before(f.deadline) {
		vs.out.wakeAt(f.deadline)
	}
	if vs.pending == nil {
		vs.pending = map[string]*pendingFence{}
	}
	for _, v := range f.volumes {
		vs.pending[desired.BaseVolume(v.DockerName)] = f
	}
}

// jacodUnresponsive explains why a node cannot fence its volumes, and what to do about it.
const jacodUnresponsive = "the machine responds but its jacod does not; start jacod there, or turn the machine off"

// awaitFence returns why a slot must wait for a Down node to stop a replica that uses the slot's
// volumes. It returns "" if the slot need not wait.
func (vp *volumePlacer) awaitFence(sl *slot, uses []volumeUse) string {
	if slices.ContainsFunc(sl.replicas, func(r *cluster.Replica) bool { return active(r) && !vp.nodes.isDown(r.Node) }) {
		return ""
	}
	for _, u := range uses {
		f := vp.volumes.pending[desired.BaseVolume(u.DockerName)]
		if f == nil {
			continue
		}
		remedy := "the service starts once that node has had time to stop the replica, at about " + timeOfDay(f.deadline)
		if f.stuck {
			remedy = jacodUnresponsive
		}
		return fmt.Sprintf("volume %s cannot be used yet, because replica %s may still be running on node %s; %s",
			u.DockerName, replicaName(f.replica), f.replica.Node, remedy)
	}
	return ""
}
