package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// A commit that restores a volume often also undoes the release that damaged it. A rolling update would let that
// release work on the restored data. So once the volume's service has stopped, every replica that the commit replaces
// stops too, and the restored data is served only after they have ended.

// restoresData reports whether the unfinished update of s replaces a volume's data with a backup.
func (s *service) restoresData() bool {
	if s.spec == nil || s.previous == nil || s.converged {
		return false
	}
	before := s.usesOf(s.previous)
	return slices.ContainsFunc(s.usesOf(s.spec), func(u volumeUse) bool {
		return u.Restores() && !slices.ContainsFunc(before, func(old volumeUse) bool { return old.DockerName == u.DockerName })
	})
}

// awaitsRestore reports whether s has stopped for a restore, and its next replica does not exist yet.
func (s *service) awaitsRestore() bool {
	stays := func(r *cluster.Replica) bool { return active(r) && !r.Stop }
	isUpdating := s.rec.Rollout.State == cluster.RolloutProgressing && len(s.slots) > 0
	return isUpdating && s.restoresData() && !slices.ContainsFunc(s.replicas, stays)
}

// stopsForRestore reports whether a replica of s must end before restored data is served. A job finishes its run.
func (s *service) stopsForRestore(r *cluster.Replica) bool {
	if s.spec == nil {
		return active(r) && r.Stop
	}
	isUpdating := !s.spec.Job && s.rec.Rollout.State != cluster.RolloutPaused
	return isUpdating && active(r) && r.SpecHash != s.spec.SpecHash
}

// stopForRestore stops the replicas of s that its update replaces, if a service of the deployment awaits a restore.
func (p *pass) stopForRestore(s *service) {
	for i := range s.slots {
		sl := &s.slots[i]
		if sl.old == nil || !s.stopsForRestore(sl.old) {
			continue
		}
		if slices.ContainsFunc(p.services.of(s.key.Deployment), (*service).awaitsRestore) {
			p.stopReplica(s, sl, sl.old, "must not use the restored data")
		}
	}
}

// restoreWait returns why s must not start on its restored data yet, or "".
func (ds *dependencies) restoreWait(s *service) string {
	if !s.awaitsRestore() {
		return ""
	}
	for _, other := range ds.services.of(s.key.Deployment) {
		mayRun := func(r *cluster.Replica) bool { return other.stopsForRestore(r) && !ds.nodes.isDown(r.Node) }
		if other != s && slices.ContainsFunc(other.replicas, mayRun) {
			return "waiting for the previous release of " + other.key.Service + " to stop, so that it cannot use the restored data"
		}
	}
	return ""
}
