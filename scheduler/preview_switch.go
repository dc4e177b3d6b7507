package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

func isPreview(s *service) bool { return s.accepted != nil && s.accepted.Desired.IsPreview() }

// ranOtherPreview reports whether a replica of a preview environment is from an earlier pull request. Nodes forget the
// revisions of that pull request, so the replica's spec is unknown.
func ranOtherPreview(s *service, r *cluster.Replica) bool {
	return isPreview(s) && !s.runsCommands() && s.specOf(r) == nil
}

// clearPreviews treats all services of a preview environment as removed while a replica of an earlier pull request is active.
// A rolling update would keep that replica serving until its successor is healthy, and let both pull requests call each other.
func clearPreviews(services *serviceSet) {
	for _, s := range services.all {
		isLeftOver := func(r *cluster.Replica) bool { return active(r) && ranOtherPreview(s, r) }
		if !isPreview(s) || s.refused || !slices.ContainsFunc(s.replicas, isLeftOver) {
			continue
		}
		for _, other := range services.of(s.key.Deployment) {
			if !other.runsCommands() {
				other.spec, other.previous, other.refused = nil, nil, true
			}
		}
	}
}
