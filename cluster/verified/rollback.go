package verified

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A revision whose rollout fails is rolled back: the deployment runs its last converged revision
// until a commit changes it again. A service is exempt if the older spec may no longer fit its data
// (see KeptService). Every node resolves the revisions in its own view, so the leader can only
// choose among specs that the node accepted.

// LastConverged returns the last converged revision that precedes revision a. It returns nil if the view no
// longer retains that revision, or if the revision is not allowed to run again.
func (a *Accepted) LastConverged(s cluster.DeploymentStatus) *Accepted {
	if a == nil {
		return nil
	}
	return a.Previous.Runnable(s.Converged)
}

// Runnable looks for the given revision in a and its predecessors. It returns nil if the view no
// longer retains that revision, or if the revision is not allowed to run again.
func (a *Accepted) Runnable(revision signing.Hash) *Accepted {
	for ; a != nil && !revision.IsZero(); a = a.Previous {
		if a.Revision == revision && a.Desired != nil && a.NoReturn == "" {
			return a
		}
	}
	return nil
}

// CanRollBack reports whether revision a can be rolled back. The last converged revision and the
// revisions of all services in s.Kept must still be allowed to run.
func (a *Accepted) CanRollBack(s cluster.DeploymentStatus) bool {
	return a.LastConverged(s) != nil && !slices.ContainsFunc(s.Kept, func(k cluster.KeptService) bool { return a.Runnable(k.Revision()) == nil })
}

// WhyNoRollback explains why revision a cannot be rolled back automatically. It returns "" if it can,
// and if no earlier revision has run.
func (a *Accepted) WhyNoRollback(s cluster.DeploymentStatus) string {
	if s.Converged.IsZero() || s.Converged == a.Revision {
		return ""
	}
	good := a.Previous.Find(s.Converged)
	if good == nil && a.Desired.IsPreview() { // see ChangesPreview
		return "no earlier build of this pull request was healthy"
	}
	if good == nil { // an earlier version of JACO has dropped it
		return "this node no longer has revision " + s.Converged.Short()
	}
	if err := good.checkReturn(); err != nil {
		return err.Error()
	}
	return ""
}

// checkReturn returns an error if the earlier revision a is not allowed to run again.
func (a *Accepted) checkReturn() error {
	if a.NoReturn != "" {
		return fmt.Errorf("revision %s may not run again: %s", a.Revision.Short(), a.NoReturn)
	}
	return nil
}

// RunsEarlierRevision reports whether the RollbackTarget of revision a runs in its place. State gives the reason.
func (a *Accepted) RunsEarlierRevision(s cluster.DeploymentStatus) bool {
	switch {
	case a == nil, s.RolledBack.IsZero() && !a.isHeld(s), !a.CanRollBack(s):
		return false
	case a.isHeld(s), s.RolledBack == a.Revision:
		return true
	case s.OnRequest:
		return a.RollbackVerdict(s) != RollbackEnds
	}
	return a.returnsToFailure(s)
}

// HasRequestedRollback reports whether a requested rollback is in force for the newest revision a. That revision is
// then Withdrawn, or it is Held and has not ended the rollback yet.
func (a *Accepted) HasRequestedRollback(s cluster.DeploymentStatus) bool {
	return s.OnRequest && a.RunsEarlierRevision(s) && a.withdrawn(s) != nil
}

// Fallback returns the revision whose specs restart while the rollout of revision a is paused, or nil. That
// is the last good revision if there is one, and otherwise the previous revision. Call it on a result
// of View.InForce.
func (a *Accepted) Fallback() *Accepted { return cmp.Or(a.RollsBackTo, a.Previous) }

// RevisionOf returns the revision that contains the spec of a service.
func (a *Accepted) RevisionOf(service string) signing.Hash {
	if revision, kept := a.Kept[service]; kept {
		return revision
	}
	return a.Revision
}

// rolledBackReason is the value that InForce stores in Accepted.NoReturn for a revision that was
// rolled back.
const rolledBackReason = "the revision failed and was rolled back"

// InForce returns the view with rollbacks applied: each rolled-back revision is replaced by its
// RollbackTarget. Each other revision that has not converged gets its Fallback. A revision that
// waits for a backup is not replaced; see BackupHolds.
func (v *View) InForce(statuses []cluster.DeploymentStatus) *View {
	if v == nil {
		return nil
	}
	in := v
	for _, s := range statuses {
		a := v.Deployments[s.Name]
		if a == nil || a.Desired == nil || a.Previous == nil || a.Revision == s.Converged {
			continue
		}
		now := a.inForce(s)
		if now == a {
			continue
		}
		if in == v {
			changed := *v
			changed.Deployments = maps.Clone(v.Deployments)
			in = &changed
		}
		in.Deployments[s.Name] = now
	}
	return in
}

// inForce returns the revision that should run. The receiver must be the deployment's newest
// revision, and must not have converged.
func (a *Accepted) inForce(s cluster.DeploymentStatus) *Accepted {
	newest := *a
	if a.RunsEarlierRevision(s) {
		target := a.RollbackTarget(s)
		newest.Previous, newest.NoReturn = nil, rolledBackReason
		target.Previous, target.Desired = &newest, target.withRollbackConfig()
		return target
	}
	if newest.RollsBackTo = a.RollbackTarget(withoutStarting(s, a.Revision)); newest.RollsBackTo != nil {
		return &newest
	}
	previous := *a.Previous
	if previous.Desired = a.withoutOldPlacement(previous.Desired, func(string) *Accepted { return a.Previous }); previous.Desired == a.Previous.Desired {
		return a
	}
	newest.Previous = &previous
	return &newest
}

// withoutStarting returns s with the given revision cleared from KeptService.Starting, as if no
// replica of that revision had started.
func withoutStarting(s cluster.DeploymentStatus, revision signing.Hash) cluster.DeploymentStatus {
	all := s.Kept
	s.Kept = nil
	for _, k := range all {
		if k.Starting == revision {
			k.Starting = signing.Hash{}
		}
		if !k.Revision().IsZero() {
			s.Kept = append(s.Kept, k)
		}
	}
	return s
}

// withRollbackConfig returns the deployment with rollback_config applied to the services that roll back.
func (a *Accepted) withRollbackConfig() *desired.Deployment {
	d := a.Desired
	if !slices.ContainsFunc(d.Services, func(s desired.Service) bool { return s.Rollback != nil }) {
		return d
	}
	back := *d
	back.Services = slices.Clone(d.Services)
	for i := range back.Services {
		if _, kept := a.Kept[back.Services[i].Name]; !kept {
			back.Services[i] = *back.Services[i].GoingBack()
		}
	}
	return &back
}

// RollbackNeeding reports whether a rollback would need the volume copy c, which must then not be
// discarded. It returns a deployment's newest revision if that revision no longer uses c, for
// example after a restore, but a rollback would use c again. Otherwise it returns nil.
//
// The view must be as the node accepted it, not the result of InForce. The parameter node is the
// state of the copy's node, or "" if that node is not a member.
//
// The result is also nil if a rollback is already waiting for the copy and the copy's node is down.
// Discarding the copy is then the way to unblock the service.
func (v *View) RollbackNeeding(c *cluster.Volume, node cluster.NodeState, statuses []cluster.DeploymentStatus) *Accepted {
	if v == nil || node == "" || c.State != cluster.VolumePresent || !c.PinsService() {
		return nil
	}
	for _, s := range statuses {
		a := v.Deployments[s.Name]
		if a == nil || a.Desired == nil || a.Revision == s.Converged || c.DeclaredBy(a.Desired) || node == cluster.NodeDown && a.RunsEarlierRevision(s) {
			continue
		}
		if slices.ContainsFunc(a.fallbacks(s), func(target *Accepted) bool { return target != nil && c.DeclaredBy(target.Desired) }) {
			return a
		}
	}
	return nil
}

// fallbacks returns the revisions that may run if revision a fails to roll out. Entries may be nil.
func (a *Accepted) fallbacks(s cluster.DeploymentStatus) []*Accepted {
	target := a.RollbackTarget(s)
	if target == nil {
		return []*Accepted{a.Previous} // a paused rollout restarts the previous specs
	}
	// A service that is still starting rolls back if it fails.
	failed := s
	for _, k := range s.Kept {
		failed = withoutStarting(failed, k.Starting)
	}
	return []*Accepted{target, a.RollbackTarget(failed)}
}
