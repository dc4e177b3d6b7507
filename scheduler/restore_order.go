package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// restoreOrder keeps an undone release away from restored data.
//
// A commit that restores a volume often also undoes the release that damaged it. A rolling update would let that
// release work on the restored data. So once the volume's service has stopped, every replica that the commit replaces
// stops too, and the restored data is served only after they have ended.
type restoreOrder struct {
	nodes    *nodeSet
	services *serviceSet
}

// isRestoring reports whether the unfinished update of a deployment replaces data with a backup.
func (o restoreOrder) isRestoring(deployment string) bool {
	return slices.ContainsFunc(o.services.of(deployment), o.restoresData)
}

// restoresData reports whether the unfinished update of s replaces a volume's data with a backup.
func (restoreOrder) restoresData(s *service) bool {
	if s.spec == nil || s.previous == nil || s.converged {
		return false
	}
	before := s.usesOf(s.previous)
	return slices.ContainsFunc(s.usesOf(s.spec), func(u volumeUse) bool {
		isSame := func(old volumeUse) bool { return old.DockerName == u.DockerName }
		return u.Restores() && !slices.ContainsFunc(before, isSame)
	})
}

// awaitsRestore reports whether s has stopped for a restore, and its next replica does not exist yet.
func (o restoreOrder) awaitsRestore(s *service) bool {
	stays := func(r *cluster.Replica) bool { return active(r) && !r.Stop }
	isUpdating := s.rec.Rollout.State == cluster.RolloutProgressing && len(s.slots) > 0
	return isUpdating && o.restoresData(s) && !slices.ContainsFunc(s.replicas, stays)
}

// mustEnd reports whether a replica of s must end before restored data is served. A job finishes its run.
func (restoreOrder) mustEnd(s *service, r *cluster.Replica) bool {
	if s.spec == nil {
		return active(r) && r.Stop
	}
	isUpdating := !s.spec.Job && s.rec.Rollout.State != cluster.RolloutPaused
	return isUpdating && active(r) && r.SpecHash != s.spec.SpecHash
}

// stopReplaced stops the replicas of s that its update replaces, if a service of the deployment awaits a restore.
func (o restoreOrder) stopReplaced(s *service, stop stopFunc) {
	for i := range s.slots {
		sl := &s.slots[i]
		if sl.old == nil || !o.mustEnd(s, sl.old) {
			continue
		}
		if slices.ContainsFunc(o.services.of(s.key.Deployment), o.awaitsRestore) {
			stop(s, sl, sl.old, "must not use the restored data")
		}
	}
}

// startWait returns why s must not start on its restored data yet, or "".
func (o restoreOrder) startWait(s *service) string {
	if !o.awaitsRestore(s) {
		return ""
	}
	for _, other := range o.services.of(s.key.Deployment) {
		mayRun := func(r *cluster.Replica) bool { return o.mustEnd(other, r) && !o.nodes.isDown(r.Node) }
		if other != s && slices.ContainsFunc(other.replicas, mayRun) {
			return "waiting for the previous release of " + other.key.Service + " to stop before the restore"
		}
	}
	return ""
}
