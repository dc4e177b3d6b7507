package signing

import "slices"

// This file decides in which environments the signatures on a step's commits do not count.

// environmentPath is a path as seen from one environment.
type environmentPath struct{ environment, path string }

// targetedInEnvironments is targetedByTag for a policy with environments. It records in s.withheld
// the cluster's environments in which no tag covers the change.
//
// A tag for any environment lets the change enter the history, so that the clusters of the other
// environments do not stall. The commit's signature counts only in the environments that have such a
// tag. Otherwise a signer of staging could release a commit to production that its author signed for
// another branch.
func (s *legacyStep) targetedInEnvironments(n commitChange) (bool, error) {
	rv, c := s.verifier, n.change
	local := rv.environments
	if len(local) == 0 {
		local = []string{""}
	}
	candidates := rv.trust.Environments
	if own := environmentOfPath(c.path); rv.trust.Declares(own) {
		candidates = []string{own}
	}
	targeted := false
	for i, environment := range slices.Concat(local, candidates) {
		isLocal := i < len(local)
		if !isLocal && (targeted || slices.Contains(local, environment)) {
			continue
		}
		at := site{unit: c.unit, environment: environment, named: true}
		if i == 0 { // a tag without an environment may count
			l := rv.layout()
			located, _, err := l.locate(s.surface, l.firstUnit(c.unit))
			if err != nil {
				return false, err
			}
			at.named = located.named
		}
		tagged := false
		if !at.named || slices.Contains(candidates, environment) {
			var err error
			if tagged, err = s.targetedByTag(n, at); err != nil {
				return false, err
			}
		}
		if targeted = targeted || tagged; isLocal && !tagged {
			s.withhold(environment, c.path)
		}
	}
	return targeted, nil
}

// withholdUnseen withholds three kinds of a commit's changes from the cluster's first environment:
//   - Changes to a folder that has only other environments in that commit. If a later commit removes
//     those environments, the folder runs on every cluster, which the signer did not approve.
//   - The return to cluster.yaml. While the cluster has its own file, any signer can edit
//     cluster.yaml without an approval.
//   - Changes to the cluster file that the step's mainline commit does not use.
func (s *legacyStep) withholdUnseen(c *Commit, changes []change) error {
	l := s.verifier.layout()
	if len(l.pinned) == 0 || len(changes) == 0 {
		return nil
	}
	own, err := l.history.surface(c.ID)
	if err != nil {
		return err
	}
	absent := make(map[string]bool)
	for _, change := range changes {
		if change.area == areaCluster && own.hasOwnClusterFile() != s.surface.hasOwnClusterFile() {
			s.withhold(l.pinned[0], clusterFile)
		}
		if change.area == areaCluster && own[surfaceOwnCluster].id.IsZero() && !change.now.id.IsZero() {
			for _, parent := range c.Parents {
				before, err := l.history.surface(parent)
				if err != nil {
					return err
				}
				if !before[surfaceOwnCluster].id.IsZero() {
					s.withhold(l.pinned[0], clusterFile)
				}
			}
		}
		if change.area != areaDeploy || change.unit == "" {
			continue
		}
		if _, known := absent[change.unit]; !known {
			at, here, err := l.locate(own, l.firstUnit(change.unit))
			if err != nil {
				return err
			}
			absent[change.unit] = at.hasEnvironments && here.id.IsZero()
		}
		if absent[change.unit] {
			s.withhold(l.pinned[0], change.path)
		}
	}
	return nil
}

func (s *legacyStep) withhold(environment, path string) {
	if s.withheld == nil {
		s.withheld = make(map[environmentPath]bool)
	}
	s.withheld[environmentPath{environment, path}] = true
}

// isWithheld reports whether the signatures on the step's commits must not count for a unit's path.
func (s *legacyStep) isWithheld(at site, path string) bool {
	if at.unit == ClusterUnit {
		path = clusterFile // also for its guarded sections
	}
	return s.withheld[environmentPath{at.environment, path}]
}
