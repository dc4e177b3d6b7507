package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// pathTrial decides whether a new image on a host path exempts a service from a rollback. The path may hold a database,
// or only the uploads of a web service. Unlike with a volume, a healthy moment is therefore not enough.
//
// It applies only to old revisions; see verified.ChangesImageOnHostPath. The rule for volumes would replace the
// containers of such a revision that is already rolled back.
type pathTrial struct {
	rollout cluster.Rollout // the service's recorded rollout
	now     time.Time
}

// isOpen reports whether the update to the spec of r has neither succeeded nor failed yet.
func (t pathTrial) isOpen(r *cluster.Replica) bool {
	return t.rollout.SpecHash == r.SpecHash && t.rollout.State == cluster.RolloutProgressing
}

// isPassed reports whether r, a replica of the revision source, shows that its image works.
func (t pathTrial) isPassed(r *cluster.Replica, source *verified.Accepted) bool {
	spec := source.Desired.Service(r.Service)
	if t.isOpen(r) || !hasServed(r, spec, t.now) {
		return false
	}
	if t.rollout.SpecHash == r.SpecHash && t.rollout.State == cluster.RolloutDone {
		return true
	}
	// The update has ended halfway. A member of a clustered database that is still healthy has upgraded its files.
	isWeb := slices.ContainsFunc(source.Desired.Routes, func(route desired.Route) bool { return route.Service == r.Service && route.Domain != "" })
	return !isWeb && !r.Stop && r.Serving(spec) && t.now.Sub(r.HealthyAt) >= monitorPeriod(spec, r.Phase == cluster.Healthy)
}
