package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Drains returns the progress of each Ready node that cluster.yaml drains, by node name. It uses
// the same state and rules as Compute.
func Drains(in Input) map[string]*status.Drain {
	if in.View == nil || !drainsAny(in.View) {
		return nil
	}
	p := newPass(in)
	drains := map[string]*status.Drain{}
	for i := range p.nodes.all {
		if n := &p.nodes.all[i]; n.status == nodeDraining {
			drains[n.name] = &status.Drain{Stays: []status.StayingReplica{}}
		}
	}
	services := p.services.schedulingOrder()
	for _, s := range services {
		if s.spec != nil && len(drains) > 0 {
			p.chooseSlots(s)
			s.needsWork = true
			p.nodes.reserveFreed(s)
		}
	}
	p.placer.drain(services)
	for _, global := range []bool{false, true} { // global services come last, because their status depends on the others
		for _, s := range p.services.all {
			if (s.spec != nil && s.spec.Mode == desired.Global) == global {
				p.addDrainStatus(s, drains)
			}
		}
	}
	for _, d := range drains {
		d.Done = d.Moving == 0 && len(d.NeededBy) == 0
		slices.SortFunc(d.Stays, func(a, b status.StayingReplica) int { return cmp.Compare(a.Replica, b.Replica) })
	}
	return drains
}

func drainsAny(v *verified.View) bool {
	for _, settings := range v.Cluster.Nodes {
		if settings.Availability == desired.NodeDrain {
			return true
		}
	}
	return false
}

// addDrainStatus adds the replicas of s to the progress of each drained node. It counts the
// replicas that are leaving, and lists the replicas that stay.
func (p *pass) addDrainStatus(s *service, drains map[string]*status.Drain) {
	for _, r := range s.replicas {
		d := drains[r.Node]
		if d == nil || !active(r) {
			continue
		}
		why := p.drainBlocker(s, r, d)
		if why != "" {
			d.Stays = append(d.Stays, status.StayingReplica{Replica: replicaName(r), Reason: why, Code: status.CodeCannotMove})
		}
		d.KeepsMember = d.KeepsMember || why != "" && isClustered(s)
		if why != "" && p.nodes.majorityNeeds(s, r) {
			d.NeededBy = append(d.NeededBy, p.accepted.DisplayName(r.Deployment)+"/"+r.Service)
		}
		if why == "" || s.spec != nil && s.spec.Job { // the drain waits for a job, which may not have started yet
			d.Moving++
		}
	}
}

// isClustered reports whether a service has at least three replicas, each with its own data.
func isClustered(s *service) bool {
	return s.spec != nil && len(s.slots) >= 3 && verified.HasSeparateData(s.accepted.Desired, s.spec)
}

// majorityNeeds reports whether a clustered service would lose its majority without r.
func (ns *nodeSet) majorityNeeds(s *service, r *cluster.Replica) bool {
	if !isClustered(s) || !ns.isServing(s, r) {
		return false
	}
	others := 0
	for _, o := range s.replicas {
		if o.Node != r.Node && ns.isServing(s, o) {
			others++
		}
	}
	return others <= len(s.slots)/2
}

// drainBlocker returns why a replica stays on its drained node and what the user can do about it. It
// returns "" if the replica is leaving.
func (p *pass) drainBlocker(s *service, r *cluster.Replica, d *status.Drain) string {
	i := slices.IndexFunc(s.slots, func(sl slot) bool { return sl.number == r.Slot })
	switch {
	case s.untouchable:
		return noValidRevision
	case s.spec == nil, r.Stop, i < 0:
		return ""
	}
	sl := &s.slots[i]
	paused := s.rec.Rollout.State == cluster.RolloutPaused
	switch {
	case sl.old == r && paused:
		return "the replacement failed: " + s.rec.Rollout.Reason
	case sl.current != r:
		return ""
	case s.spec.Mode == desired.Global:
		return s.globalDrainBlocker(r, d, p.nodes)
	case sl.home != nil && verified.HasSeparateData(s.accepted.Desired, s.spec):
		return fmt.Sprintf("its copy of volume %s is on this node, so the replica will be down while the node is off; to replace it, see %s",
			sl.home.DockerName, verified.ReplaceMemberGuide)
	case sl.home != nil:
		return fmt.Sprintf("volume %s is on this node, so the replica will be down while the node is off; to move both, set x-jaco-node to another node",
			sl.home.DockerName)
	case sl.path.path != "":
		return fmt.Sprintf("host path %s is on this node, so the replica will be down while the node is off; to move it, %s",
			sl.path.path, p.paths.moveAdvice(s.paths, sl.path))
	case runsOnce(s.spec):
		return "the replica runs once and cannot be moved; wait until it has finished"
	case p.services.networkOwner(s) != nil:
		return "the replica shares the network of service " + p.services.networkOwner(s).key.Service + ", and moves only with that service"
	}
	q := p.nodes.probe(s, "", sl, r)
	q.colocated = p.services.networkUserSpecs(s)
	return fmt.Sprintf("no other node can run the replica (%s), so it will be down while this node is off; to move it, add capacity or change its placement",
		p.placer.describeRefusals(q, r.Node))
}

// globalDrainBlocker is drainBlocker for a replica of a global service.
func (s *service) globalDrainBlocker(r *cluster.Replica, d *status.Drain, nodes *nodeSet) string {
	elsewhere := slices.ContainsFunc(s.replicas, func(o *cluster.Replica) bool { return o.Node != r.Node && active(o) && !o.Stop })
	switch {
	case !elsewhere:
		return "no other node runs this global service"
	case d.Moving == 0 && nodes.named(r.Node).nonGlobal > 0:
		return "a global service stops only after all other replicas have left the node"
	}
	return ""
}
