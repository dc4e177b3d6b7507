package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// retire stops a service that was removed, and drops the service's record once its last replica has
// ended. A running migration finishes first, and so do the removed services that may depend on s. An auth service
// runs while routes use it.
func (p *pass) retire(s *service) {
	witness, needed := p.rollbacks.rollbackCause(s), p.services.hasStoppingDependent(s, p.nodes)
	needed = needed || p.holds.awaitsSuccessor(s.key)
	allReplicas := func() []cluster.Replica { return p.services.replicasOf(s.key.Deployment) }
	needed = needed || verified.NeedsAuthService(s.key.Service, p.in.View.Deployments[s.key.Deployment], allReplicas)
	replicas := slices.DeleteFunc(slices.Clone(s.replicas), func(r *cluster.Replica) bool {
		return needed && r.Phase.Live() || r == witness || p.rollbacks.retainsRun(s, r) || p.migrations.migrationWait(r) != ""
	})
	if p.endReplicas(s, replicas, "the service was removed") > 0 || s.stored == nil || len(replicas) < len(s.replicas) {
		return
	}
	p.out.plan.DropService = append(p.out.plan.DropService, s.key)
	p.out.dependOnService(s)
	p.out.addDecision(Decision{Action: ActionDrop, Deployment: s.key.Deployment, Service: s.key.Service, Why: "the removed service has no replicas left"})
}

// replicasOf returns copies of a deployment's replicas.
func (ss *serviceSet) replicasOf(deployment string) (replicas []cluster.Replica) {
	for _, s := range ss.of(deployment) {
		for _, r := range s.replicas {
			replicas = append(replicas, *r)
		}
	}
	return replicas
}

// hasStoppingDependent reports whether a removed service that starts later than s still runs. Like docker
// compose down, the scheduler stops the services in the reverse order of their start.
func (ss *serviceSet) hasStoppingDependent(s *service, nodes *nodeSet) bool {
	return !s.runsCommands() && slices.ContainsFunc(ss.of(s.key.Deployment), func(other *service) bool {
		return other.spec == nil && !other.untouchable && other.rec.Depth > s.rec.Depth && slices.ContainsFunc(other.replicas, func(r *cluster.Replica) bool {
			return !r.Phase.Final() && !r.StartedAt.IsZero() && !nodes.isDown(r.Node)
		})
	})
}

// removeSurplus ends the slots that are no longer wanted, because the service was scaled down or a
// node is no longer eligible for a global service.
func (p *pass) removeSurplus(s *service) {
	for i := range s.surplus {
		p.endReplicas(s, s.surplus[i].replicas, "the slot is no longer wanted")
	}
}

// endReplicas stops the given replicas, or marks them lost if their node is gone. For a replica
// that has already ended, it removes the record. It returns the number of replicas that had not
// ended yet.
func (p *pass) endReplicas(s *service, replicas []*cluster.Replica, why string) int {
	left := 0
	for _, r := range replicas {
		n := p.nodes.named(r.Node)
		switch {
		case r.Phase.Final():
			p.out.remove(s, r, why)
			continue
		case n != nil && n.status == nodeGone && p.volumes.pendingFenceOf(s, r, n) == nil: // an unwanted replica does not wait for its volume's node
			p.nodes.release(s, r)
			p.volumes.recordLoss(s, r, n)
			p.out.lose(s, r, n)
		case !r.Stop:
			p.nodes.release(s, r)
			p.volumes.leave(s, r)
			p.out.stop(s, r, why)
		}
		left++
	}
	return left
}

// rollbackCause returns the newest replica of the spec that caused a rollback. It returns nil
// unless that replica has ended. The replica's record is kept, because its log shows why the
// revision failed.
func (rs *rollbacks) rollbackCause(s *service) *cluster.Replica {
	spec, blamed := rs.blamed[s.key]
	if !blamed {
		return nil
	}
	var newest *cluster.Replica
	for _, r := range s.replicas {
		if r.SpecHash == spec && (newest == nil || r.Serial > newest.Serial) {
			newest = r
		}
	}
	if newest == nil || !newest.Phase.Final() {
		return nil
	}
	return newest
}

// pruneRecords removes the records of ended replicas that are no longer needed. These records stay:
//   - the newest record of a slot, until the replica is replaced, because it holds the back-off,
//     the node and the failure;
//   - the record of a lost replica, until the slot serves again;
//   - the records that dependencyProof and rollbackCause return, or that showsFullNode selects;
//   - runs of a job that may become valid again, or that a rollback has not undone.
func (p *pass) pruneRecords(s *service) {
	opener, witness := s.dependencyProof(), p.rollbacks.rollbackCause(s)
	for i := range s.slots {
		sl := &s.slots[i]
		created := sl.touched && sl.stopping == 0
		replaced := created || sl.current != nil || sl.last != nil && sl.last.Stop && sl.old != nil
		if sl.last != nil && sl.last.Phase == cluster.Lost {
			replaced = sl.current != nil && s.healthy(sl.current) || sl.old != nil && s.healthy(sl.old)
		}
		for _, r := range sl.replicas {
			if !r.Phase.Final() || p.lost[r] || r == opener || r == witness || r == sl.last && !replaced {
				continue
			}
			if !s.gate.replaced && !s.neededForRollback(r, p.in) && !p.rollbacks.retainsRun(s, r) && !sl.showsFullNode(r, p.out) {
				p.out.remove(s, r, "replaced")
			}
		}
	}
}
