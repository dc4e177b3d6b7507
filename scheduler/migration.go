package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// A migration gate is a one-shot service that other services wait for. Any other one-shot service
// may be a migration too, and an interrupted run can leave a schema half changed. Neither a commit
// nor a rollback therefore stops the run of a one-shot service, or replaces the services that the
// run uses.

// migration is an unfinished run of a one-shot service.
type migration struct {
	run  *cluster.Replica
	gate bool     // the service is a migration gate
	uses []string // the services that it depends on, or whose data it migrates
}

// migrations tracks the unfinished runs of one-shot services, and the replicas that wait for them.
type migrations struct {
	accepted *verified.View // includes the revisions that were rolled back
	nodes    *nodeSet
	services *serviceSet

	running map[string][]migration // by deployment
}

// isGate reports whether a service of d is a migration gate.
func isGate(d *desired.Deployment, spec *desired.Service) bool {
	return spec != nil && spec.Job && !spec.Triggered() && slices.ContainsFunc(d.Services, func(s desired.Service) bool {
		return slices.ContainsFunc(s.DependsOn, func(on desired.Dependency) bool { return on.Service == spec.Name && on.Condition == desired.Completed })
	})
}

// revisionOfRun returns the revision for which r runs, or nil if r is a triggered run or its
// deployment was removed. A run that predates every revision in the view is attributed to the
// newest revision.
func (ms *migrations) revisionOfRun(r *cluster.Replica) *verified.Accepted {
	newest := ms.accepted.Deployments[r.Deployment]
	a := cmp.Or(revisionOfReplica(newest, r), newest)
	if a == nil || a.Desired == nil || !r.Due.IsZero() {
		return nil
	}
	return a
}

// runsGate reports whether r is the run of a migration gate.
func (ms *migrations) runsGate(r *cluster.Replica) bool {
	a := ms.revisionOfRun(r)
	return a != nil && isGate(a.Desired, a.Desired.Service(r.Service))
}

// index finds the unfinished runs of one-shot services. A run is included as soon as it is
// assigned to a node, because its container may start before the node's report reaches the log.
func (ms *migrations) index() {
	for _, s := range ms.services.all {
		if s.spec != nil && !s.spec.Job && !s.rec.Completes && (s.previous == nil || !s.previous.Job) {
			continue
		}
		for _, r := range s.replicas {
			if !active(r) || r.Stop || cannotStart(r) {
				continue
			}
			a := ms.revisionOfRun(r)
			if a == nil || !s.isOneShot(a.Desired, a.Desired.Service(r.Service)) {
				continue
			}
			m := migration{run: r, gate: ms.runsGate(r), uses: dependenciesOf(a.Desired, r.Service)}
			if m.gate {
				m.uses = append(m.uses, dataServicesOf(a.Desired, r.Service)...)
			}
			ms.running[r.Deployment] = append(ms.running[r.Deployment], m)
		}
	}
}

// dependenciesOf lists the services that a service of d depends on, directly or indirectly.
func dependenciesOf(d *desired.Deployment, name string) []string {
	found := []string{name}
	for i := 0; i < len(found); i++ {
		if spec := d.Service(found[i]); spec != nil {
			for _, on := range spec.DependsOn {
				if !slices.Contains(found, on.Service) {
					found = append(found, on.Service)
				}
			}
		}
	}
	return found[1:]
}

// dataServicesOf lists the services whose volumes a migration gate migrates. Normally these are the
// gate's dependencies that write to a volume.
//
// If neither the gate nor any of its dependencies writes to a volume, the compose file does not
// show which service the gate connects to. The result is then every service that writes to a volume
// and does not wait for the gate.
func dataServicesOf(d *desired.Deployment, gate string) []string {
	dependencies := dependenciesOf(d, gate)
	var declared, possible []string
	for i := range d.Services {
		switch s := &d.Services[i]; {
		case s.Job || len(verified.WrittenVolumes(d, s)) == 0:
		case slices.Contains(dependencies, s.Name):
			declared = append(declared, s.Name)
		case !slices.Contains(dependenciesOf(d, s.Name), gate):
			possible = append(possible, s.Name)
		}
	}
	if len(declared) > 0 || len(verified.WrittenVolumes(d, d.Service(gate))) > 0 {
		return declared
	}
	return possible
}

// migrationWait returns why r must keep running for a migration, or "". A replica must keep running
// if it is an unfinished migration. So must a healthy replica of a service that an unfinished
// migration uses.
func (ms *migrations) migrationWait(r *cluster.Replica) string {
	for _, m := range ms.running[r.Deployment] {
		if m.run == r {
			return waitingForRun(r, m.gate)
		}
		if spec, _ := ms.accepted.Spec(r.Deployment, r.Service, r.SpecHash); slices.Contains(m.uses, r.Service) && r.Serving(spec) && ms.nodes.isReady(m.run.Node) {
			return waitingForRun(m.run, m.gate)
		}
	}
	return ""
}

// keepsForMigration reports whether r must keep running for a migration. If so, it adds the reason
// to s.
func (ms *migrations) keepsForMigration(s *service, r *cluster.Replica) bool {
	why := ms.migrationWait(r)
	s.addReason(reasonGate, waitReason(cluster.ServiceAwaitingRun, why))
	return why != ""
}

// earlierRunWait returns a reason for the one-shot service s to wait for a run of an earlier
// revision, or else "". That is a run of another spec of s in any slot, or a run of a service that
// was removed or renamed.
func (ms *migrations) earlierRunWait(s *service) string {
	for _, m := range ms.running[s.key.Deployment] {
		d := s.accepted.Desired
		outdated := m.run.Service == s.key.Service && m.run.SpecHash != s.spec.SpecHash && ms.nodes.isReady(m.run.Node)
		if (outdated || d.Service(m.run.Service) == nil) && s.isOneShot(d, s.spec) {
			return waitingForRun(m.run, m.gate)
		}
	}
	return ""
}

// waitingForRun describes the wait for a run, and how to end a run that hangs.
func waitingForRun(run *cluster.Replica, gate bool) string {
	kind := "job"
	if gate {
		kind = "migration"
	}
	text := fmt.Sprintf("waiting for the %s %s of revision %s to finish on node %s", kind, run.Service, run.Revision.Short(), run.Node)
	if run.ContainerID != "" {
		text += fmt.Sprintf(" (if it hangs, run docker stop %.12s on that node, or push a commit that sets its x-jaco-timeout)", run.ContainerID)
	}
	return text
}

// isUnconvergedRun reports whether r is a migration that started for a revision newer than the last
// converged revision. A rollback does not undo that migration.
func (rs *rollbacks) isUnconvergedRun(r *cluster.Replica) bool {
	if _, open := rs.kept[r.Deployment]; !open || r.StartedAt.IsZero() || !rs.migrations.runsGate(r) {
		return false
	}
	newest := rs.accepted.Deployments[r.Deployment]
	i := slices.IndexFunc(rs.in.Deployments, func(d cluster.DeploymentStatus) bool { return d.Name == r.Deployment })
	own := newest.Find(r.Revision)
	if i < 0 || own == nil {
		return false
	}
	converged := newest.Find(rs.in.Deployments[i].Converged)
	return converged != nil && isLater(own, converged)
}

// retainsRun reports whether the record of a finished run must stay visible in jaco status jobs.
// For each revision, the last run of a migration gate stays until the deployment converges.
func (rs *rollbacks) retainsRun(s *service, r *cluster.Replica) bool {
	return r.Phase.Final() && rs.isUnconvergedRun(r) && !slices.ContainsFunc(s.replicas, func(o *cluster.Replica) bool {
		return o.Slot == r.Slot && o.Revision == r.Revision && o.Serial > r.Serial && !o.StartedAt.IsZero()
	})
}
