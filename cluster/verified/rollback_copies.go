package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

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
		if a == nil || a.Desired == nil || a.Revision == s.Converged || c.DeclaredBy(a.Desired) || node == cluster.NodeDown && a.RolledBack(s) {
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
