package edgestate

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// replacingServices returns the value of Route.Replacing for each service of a deployment. The list of
// replicas must include the replicas that have ended.
func (b *builder) replacingServices(name string, d *desired.Deployment, replicas []cluster.Replica) map[string]bool {
	byService := map[string][]*cluster.Replica{}
	for i := range replicas {
		byService[replicas[i].Service] = append(byService[replicas[i].Service], &replicas[i])
	}
	status, _ := b.snapshot.DeploymentStatus(name)
	replacing := map[string]bool{}
	for i := range d.Services {
		spec := &d.Services[i]
		record, _ := b.snapshot.Service(name, spec.Name)
		p := replacement{spec: spec, rollout: record.Rollout, rolledBack: !status.RolledBack.IsZero(), traffic: b.traffic}
		if !p.inProgress(byService[spec.Name]) {
			continue
		}
		replacing[spec.Name] = true
		if owner := spec.Container.Isolation.Network.Service(); owner != "" {
			replacing[owner] = true // routes name the owner of a shared network namespace
		}
	}
	return replacing
}

// replacement distinguishes the planned replacement of a service's replicas from an outage.
type replacement struct {
	spec       *desired.Service // in the revision in force
	rollout    cluster.Rollout
	rolledBack bool                   // the revision in force is the target of a rollback
	traffic    map[string]trafficRule // by node
}

// inProgress reports whether a replica of the service is a step of a planned replacement. Records of
// ended replicas can be old, so only the latest counts, and only until the next replica exists.
func (p replacement) inProgress(replicas []*cluster.Replica) bool {
	wanted := p.spec.Mode == desired.Global || p.spec.Replicas > 0
	if !wanted || len(replicas) == 0 {
		return false
	}
	active := func(r *cluster.Replica) bool { return !r.Phase.Final() }
	if slices.ContainsFunc(replicas, active) {
		return slices.ContainsFunc(replicas, func(r *cluster.Replica) bool { return active(r) && p.isStep(r) })
	}
	return p.isStep(slices.MaxFunc(replicas, func(a, b *cluster.Replica) int { return a.FinishedAt.Compare(b.FinishedAt) }))
}

// isStep reports whether a replica makes room for its successor, or is that successor. A node that is only
// Suspect counts, because its next heartbeat may just be late.
func (p replacement) isStep(r *cluster.Replica) bool {
	nodeWorks := p.traffic[r.Node] == trafficAlways || p.traffic[r.Node] == trafficLastResort
	makesRoom := r.Stop || p.awaitsRollback(r)
	return nodeWorks && (makesRoom || isFirstStart(r) || p.isOnTrial(r))
}

// awaitsRollback reports whether a rollback is about to replace a replica. It may first wait for a dependency, such as a migration.
func (p replacement) awaitsRollback(r *cluster.Replica) bool {
	return p.rolledBack && p.rollout.State == cluster.RolloutProgressing && r.SpecHash != p.spec.SpecHash
}

// isFirstStart reports whether a replica is still starting, and does not follow a crashed or lost replica.
// A volume move and a paused rollout's return to the previous spec start such a replica without a rollout.
func isFirstStart(r *cluster.Replica) bool {
	restart := r.Attempt > 0 || r.Restarts.Count > 0
	failed := r.Phase.Final() || r.Phase == cluster.Unhealthy
	opensPort := r.Ports.Closed != "" && r.Ports.Dropped == ""
	return !restart && !failed && (r.HealthyAt.IsZero() || opensPort)
}

// isOnTrial reports whether a replica belongs to a rollout that answers its failure with another attempt or a
// rollback. A failed rollout stays paused for one plan after its revision was rolled back.
func (p replacement) isOnTrial(r *cluster.Replica) bool {
	ro := &p.rollout
	rollsBack := ro.State == cluster.RolloutPaused && ro.SpecHash != p.spec.SpecHash
	ofRollout := r.SpecHash == ro.SpecHash && !r.CreatedAt.Before(ro.StartedAt)
	return (ro.State == cluster.RolloutProgressing || rollsBack) && ofRollout && !r.Restarts.Streak.IsLoop()
}
