package signing

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// unitEvaluator returns the state of a unit after a step, and whether the step's mainline commit
// becomes its approved revision.
type unitEvaluator func(name string, trust *Trust) (unitState, bool, error)

// evaluateUnits decides which units are approved at the step's mainline commit, and makes that
// commit the accepted commit. It uses the policy in force after the commit, so a trust change takes
// effect without a further commit. The parameter "edited" lists the paths that the step's commits change.
func (s *step) evaluateUnits(edited []string, evaluate unitEvaluator) error {
	rv, trust := s.verifier, s.trustAfter()
	if err := rv.addSectionGrounds(trust); err != nil {
		return err
	}
	defer func() { rv.history.environment = firstEnvironment(rv.environments) }() // the step may fail
	if err := s.pinEnvironments(trust); err != nil {
		return err
	}
	names, err := s.affectedUnits(edited)
	if err != nil {
		return err
	}
	results := make(map[string]unitState, len(names))
	var approved []string
	for _, name := range names {
		state, moved, err := evaluate(name, trust)
		if err != nil {
			return err
		}
		results[name] = state
		if moved {
			approved = append(approved, name)
		}
	}
	if rv.opts.Guards(trust) {
		reapproved, err := s.reapproveUnits(trust, results)
		if err != nil {
			return err
		}
		for _, name := range reapproved {
			rv.reapproved[name] = true
		}
	}
	s.apply(trust, results, approved)
	return nil
}

// pinEnvironments sets s.layout, with the environments that the policy adds to the cluster.
func (s *step) pinEnvironments(trust *Trust) error {
	rv := s.verifier
	s.layout = rv.layout()
	s.layout.pinned, s.layout.declared = trust.Extend(rv.environments, rv.opts.ClusterID), trust.Environments
	if len(rv.environments) > 0 || len(s.layout.pinned) == 0 {
		return nil
	}
	// The first environment may have its own cluster file.
	rv.history.environment = s.layout.pinned[0]
	var err error
	s.surface, err = rv.history.surface(s.commit.ID)
	return err
}

// trustAfter returns the policy in force after the step.
func (s *step) trustAfter() *Trust {
	if s.trust != nil {
		return s.trust
	}
	return s.verifier.trust
}

// revisit evaluates the accepted commit again, to apply approval tags that were pushed after the
// commit was accepted. A tag can approve a pending unit, or reapprove an outdated or suspect unit.
func (rv *rangeVerifier) revisit() error {
	if rv.anchor || len(rv.tags.ids) == 0 {
		return nil
	}
	allowsReapprovals := rv.opts.Guards(rv.trust)
	if !allowsReapprovals && !rv.anyWaiting() {
		return nil
	}
	c, err := rv.history.commit(rv.commit)
	if err != nil {
		return err
	}
	return rv.rules.procedure.revisit(&step{verifier: rv, commit: c, surface: rv.surface, revisit: true})
}

// anyWaiting reports whether a unit has a change that awaits approvals.
func (rv *rangeVerifier) anyWaiting() bool {
	for _, u := range rv.units {
		if len(u.vouched) > 0 {
			return true
		}
	}
	return false
}

// apply stores the step's results in the rangeVerifier, and makes the step's mainline commit the
// accepted commit. It cannot fail.
func (s *step) apply(trust *Trust, results map[string]unitState, approved []string) {
	rv := s.verifier
	for _, name := range approved {
		if before := rv.units[name]; rv.approved[name] {
			if rv.passed == nil {
				rv.passed = make(map[string][]Passed)
			}
			rv.passed[name] = append(slices.Clip(rv.passed[name]), Passed{before.revision, before.tree, before.folder, before.environment})
		}
	}
	for name, state := range results {
		if state.tree.IsZero() && len(state.vouched) == 0 && state.blocked == nil {
			delete(rv.units, name)
		} else {
			rv.units[name] = state
		}
	}
	for _, name := range approved {
		rv.approved[name] = true
	}
	if trust.Digest != rv.trust.Digest {
		rv.policies = append(rv.policies, s.commit.ID)
	}
	if trust != rv.trust {
		rv.trust = trust
		rv.signatures.reset()
	}
	for _, tag := range s.counted {
		rv.counted[tag] = true
	}
	rv.commits = append(rv.commits, s.commits...)
	rv.pulled = s.lastPull()
	rv.commit, rv.surface, rv.anchor = s.commit.ID, s.surface, false
	rv.environments, rv.policy = s.layout.pinned, s.policy
}

// affectedUnits returns the units whose content, approvals or rules the step may have changed,
// sorted.
func (s *step) affectedUnits(edited []string) ([]string, error) {
	rv := s.verifier
	names := make(map[string]bool)
	for _, path := range edited {
		if unit := affectedUnit(path); unit != "" {
			s.layout.addUnits(names, unit)
		}
	}
	rearranged := !slices.Equal(s.layout.pinned, rv.environments) || !slices.Equal(s.layout.declared, rv.trust.Environments)
	anchored := rv.anchor && rv.rules.anchorAffectsAllUnits
	if anchored {
		names[ClusterUnit] = true
	}
	if rearranged || anchored {
		if err := s.layout.addAllUnits(names, s.surface); err != nil {
			return nil, err
		}
	}
	for name, state := range rv.units {
		again := rv.anchor || rearranged || state.blocked != nil // always re-evaluate a blocked unit, and every unit after an anchor
		if len(state.vouched) > 0 && !again {
			var err error
			if again, err = s.mayApprovePending(s.layout.site(name)); err != nil {
				return nil, err
			}
		}
		if again {
			names[name] = true
		}
	}
	if rv.surface[surfaceCluster] != s.surface[surfaceCluster] || rv.surface.hasOwnClusterFile() != s.surface.hasOwnClusterFile() {
		names[ClusterUnit] = true
	}
	if len(s.commit.Parents) > 1 && !s.revisit {
		if err := s.layout.differingFolders(rv.surface, s.surface, names); err != nil {
			return nil, err
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// mayApprovePending reports whether the step brings a new policy or an approval that could approve
// a pending unit. Approvals of earlier commits were already considered in their own steps.
func (s *step) mayApprovePending(unit site) (bool, error) {
	if s.trust != nil || s.revisit {
		return true, nil
	}
	hasTrailer := slices.ContainsFunc(s.trailers, func(c trailerApproval) bool { return unit.inScope(c.unit) })
	hasMergeTag := slices.ContainsFunc(s.mergeTags, func(o *tagOffer) bool { return unit.inScope(o.scope) })
	if hasTrailer || hasMergeTag {
		return true, nil
	}
	return s.verifier.tags.anyPointsTo(s.verifier.history, unit, s.members)
}

// differingFolders compares deployments/ in two commits, and adds each unit whose entry differs to
// the map "names". This comparison is needed for merges, which can take content from already
// accepted commits. No commit in the step changes such content, so the commits' own changes do not
// list it.
func (l layout) differingFolders(before, after surface, names map[string]bool) error {
	h, lists := l.history, make([][]TreeEntry, 2)
	for i, s := range []surface{before, after} {
		var err error
		if lists[i], err = h.folders(s); err != nil {
			return err
		}
	}
	c := comparison{read: h.tree, settled: same}
	pairs, err := c.merge(pathVersions{path: deployDir, tree: true}, lists)
	for _, pair := range pairs {
		l.addUnits(names, affectedUnit(pair.path))
	}
	return err
}

// folders returns the entries of deployments/.
func (h *history) folders(s surface) ([]TreeEntry, error) {
	if s[surfaceDeploy].mode != ModeTree {
		return nil, nil
	}
	return h.tree(s[surfaceDeploy].id)
}

// entryVersion returns the version of an entry of deployments/, or zero if there is no such entry.
func (h *history) entryVersion(s surface, name string) (version, error) {
	entries, err := h.folders(s)
	if err != nil {
		return version{}, err
	}
	raw := name
	if strings.HasPrefix(name, `"`) {
		raw, _ = strconv.Unquote(name) // the inverse of plainName; no entry is named ""
	}
	if entry, found := gitobject.FindEntry(entries, raw); found && plainName(entry.Name) == name {
		return version{mode: entry.Mode, id: entry.ID}, nil
	}
	return version{}, nil
}

// deployable returns v if v has the right type for the unit: a regular file for cluster.yaml, and a
// tree for a deployment. Otherwise it returns the zero version.
func (v version) deployable(unit string) version {
	isClusterFile := unit == ClusterUnit && isFile(v.mode)
	isDeploymentFolder := unit != ClusterUnit && v.mode == ModeTree
	if isClusterFile || isDeploymentFolder {
		return v
	}
	return version{}
}
