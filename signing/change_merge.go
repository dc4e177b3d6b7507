package signing

import (
	"errors"
	"maps"
	"regexp"
	"slices"
)

// A merged commit was signed on older content than the branch has now. Unless the merge combines (see combine.go),
// the signature carries over to the branch only if none of these has happened since the fork:
//   - The branch has changed one of the commit's files, even if that change was reverted. The file
//     then belongs to the merge's own change. So a forge cannot merge an old pull request again.
//   - One side has changed the restrictions of a route. All files of the merge then belong to its own change.
//   - Unapproved content has been replaced. The commit may be based on that content, which its
//     signer saw, but which will not run with it.

// forks finds the accepted commits that the merged commits of one step do not contain.
type forks struct {
	history  *history
	accepted Hash
	members  map[Hash]bool
	points   map[Hash][]Hash        // cache for pointsOf
	missed   map[Hash]map[Hash]bool // cache for missedBy
}

// forkedFrom returns the forks of the step's merged commits.
func (s *step) forkedFrom() *forks {
	if s.forks == nil {
		rv := s.verifier
		s.forks = &forks{history: rv.history, accepted: rv.commit, members: make(map[Hash]bool), points: make(map[Hash][]Hash), missed: make(map[Hash]map[Hash]bool)}
		for _, id := range s.members {
			s.forks.members[id] = true
		}
	}
	return s.forks
}

// pointsOf returns the accepted commits from which a commit of the step forks, sorted.
func (f *forks) pointsOf(id Hash) []Hash {
	if points, known := f.points[id]; known {
		return points
	}
	points, seen := make(map[Hash]bool), make(map[Hash]bool)
	for open := []Hash{id}; len(open) > 0; open = open[1:] {
		switch at := open[0]; {
		case !f.members[at]:
			points[at] = true
		case !seen[at]:
			seen[at], open = true, append(open, f.history.nodes[at].parents...)
		}
	}
	f.points[id] = sortedHashes(points)
	return f.points[id]
}

// forkOf returns the nearest ancestor of a merged commit that is accepted, a merge or a root commit.
// That ancestor, which may be the commit itself, contains the same accepted commits.
func (f *forks) forkOf(id Hash) Hash {
	for f.members[id] && len(f.history.nodes[id].parents) == 1 {
		id = f.history.nodes[id].parents[0]
	}
	return id
}

// missedBy returns the accepted commits that are not ancestors of a commit. The error is a refusal
// if they are too many.
func (f *forks) missedBy(id Hash) (map[Hash]bool, error) {
	if missed, known := f.missed[id]; known {
		return missed, nil
	}
	missed, err := f.history.commitsMissedBy(id, f.accepted, maxWalk)
	if err == nil {
		f.missed[id] = missed
	}
	return missed, err
}

// commitsMissedBy is like "git rev-list TIP --not COMMIT". If the number of commits exceeds the limit,
// the error is a refusal.
func (h *history) commitsMissedBy(commit, tip Hash, limit int) (map[Hash]bool, error) {
	list, err := h.exclusiveAncestors(tip, []Hash{tip}, []Hash{commit}, limit)
	missed := make(map[Hash]bool, len(list))
	for _, id := range list {
		missed[id] = true
	}
	return missed, err
}

// touchedIn returns the unit's paths that the given commits change. The parameter "changed" is the
// mainline commit that last changed the unit, or zero if that is unknown. If the commits cannot be
// examined, the error is a refusal.
func (r unitReader) touchedIn(commits map[Hash]bool, changed Hash) (map[string]bool, error) {
	touched := make(map[string]bool)
	if !changed.IsZero() && !commits[changed] {
		return touched, nil
	}
	if len(commits) > approvalReach {
		return nil, refuse(ReasonTooLarge, "the branch has gained more than %d commits", approvalReach)
	}
	for _, id := range sortedHashes(commits) {
		contents, err := r.contentsOf(id)
		if err != nil {
			return nil, blame(id, err)
		}
		if slices.Contains(contents[1:], contents[0]) {
			continue
		}
		changes, complete, err := r.compare(contents, inherited)
		if err != nil {
			return nil, blame(id, err)
		}
		if !complete {
			return nil, refuse(ReasonTooLarge, "commit %s cannot be compared completely", id.Short())
		}
		for _, c := range changes {
			touched[c.path] = true
		}
	}
	return touched, nil
}

// forkedFromUnapproved reports whether the merged commits may be based on content of the unit that
// was never approved, and that the branch no longer has.
func (f *forks) forkedFromUnapproved(merge Hash, unit unitReader, state unitState, current unitContent) (bool, error) {
	for _, point := range f.pointsOf(merge) {
		content, err := unit.contentAt(point)
		if err != nil {
			return false, blame(point, err)
		}
		if content == current {
			continue
		}
		missed, err := f.missedBy(point)
		if clean := state.cleanSince(); err != nil || clean.IsZero() || missed[clean] {
			return true, err
		}
	}
	return false, nil
}

// contested returns the paths that both a merged commit and the branch have changed, and that no
// later merge has resolved.
func (f *forks) contested(unit unitReader, state unitState, shares []*share) ([]string, error) {
	open := make(map[string]bool)
	var last Hash
	var touched map[string]bool // by the commits that last does not contain
	for _, made := range shares {
		c := made.edit.commit
		if len(c.Parents) > 1 {
			for _, path := range made.part.Paths {
				delete(open, path)
			}
		}
		if fork := f.forkOf(c.ID); touched == nil || fork != last {
			missed, err := f.missedBy(fork)
			if err == nil {
				touched, err = unit.touchedIn(missed, state.lastChanged())
			}
			if err != nil {
				return nil, err
			}
			last = fork
		}
		for _, path := range made.part.Paths {
			if touched[path] {
				open[path] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(open)), nil
}

// mergeParts returns the parts of the change that the step's merge makes to a unit. The parameter
// "before" is the unit's content on the branch before the merge, and "changed" lists the paths that
// the merge changes on the branch, if they are known.
func (s *step) mergeParts(unit unitReader, state unitState, before unitContent, shares []*share, changed []string) ([]ChangePart, error) {
	unapproved, err := s.forkedFrom().forkedFromUnapproved(s.commit.ID, unit, state, before)
	var contested []string
	if err == nil && !unapproved {
		contested, err = s.forkedFrom().contested(unit, state, shares)
	}
	mergesRestrictions := false
	if err == nil && !unapproved {
		mergesRestrictions, err = s.forkedFrom().mergesRestrictions(s.commit, unit, before)
	}
	if mergesRestrictions {
		contested = slices.Compact(slices.Sorted(slices.Values(slices.Concat(contested, changed))))
	}
	_, tooOld := errors.AsType[*refusalError](err)
	if err != nil && !tooOld {
		return nil, err
	}
	if tooOld || unapproved {
		for _, made := range shares {
			if made.part.Ignored == "" {
				made.part.Signers = nil
			}
		}
		return append(groupParts(shares), ChangePart{Commit: s.commit.ID, Paths: changed, Ignored: IgnoredFork}), nil
	}
	if merge := s.mainline(); len(contested) > 0 {
		part := merge.part(contested)
		lacksTarget := !s.verifier.isMeantForBranch(s.commit)
		if len(part.Signers) > 0 && lacksTarget {
			part.ignore(IgnoredNoTarget)
		}
		shares = append(shares, &share{edit: merge, part: part})
	}
	return s.withMergerApproval(shares)
}

// withMergerApproval returns the parts of the merged shares. With merges_approve, it adds the approval of the merge's
// signer to each signed share.
func (s *step) withMergerApproval(shares []*share) ([]ChangePart, error) {
	rv, merge := s.verifier, s.mainline()
	switch {
	case !rv.trust.MergesApprove:
	case merge.forge:
	case merge.ignored != "":
	case !rv.isMeantForBranch(s.commit):
	default:
		own, err := s.mergesOwnWork()
		if err != nil {
			return nil, err
		}
		for _, made := range shares {
			if p := &made.part; own && len(p.Signers) > 0 && !p.Signers[0].sameKey(merge.who) {
				p.Signers = append(p.Signers, merge.who)
			}
		}
	}
	return groupParts(shares), nil
}

// mergesOwnWork reports whether the mainline merge was made on the branch, or on top of its signer's
// own commits. Otherwise the signer has merged the branch into someone else's commits, and has not
// reviewed those as part of the merge. A git host can cause that by moving the branch before a push.
func (s *step) mergesOwnWork() (bool, error) {
	rv, merger, id := s.verifier, s.mainline().who, s.commit.Parents[0]
	if rv.wasMergedElsewhere(s.commit) {
		return false, nil
	}
	if id == rv.commit {
		return true, nil
	}
	members, err := rv.history.newCommits(s.commit.ID, rv.opts.MaxStep-1, rv.commit)
	if err != nil {
		return false, sourceErrorOf(err)
	}
	for slices.Contains(members, id) {
		c, err := rv.history.commit(id)
		if err != nil {
			return false, sourceErrorOf(err)
		}
		who, _ := rv.trust.signature(c.Payload, c.Signature, rv.opts.Now)
		signedByMerger := who.sameKey(merger) && !rv.predatesReanchor(c.Committer)
		if !signedByMerger || len(c.Parents) == 0 {
			return false, nil
		}
		id = c.Parents[0]
	}
	return true, nil
}

// sourceErrorOf returns the error if an object could not be read, and nil if the history is at fault.
func sourceErrorOf(err error) error {
	if isSourceError(err) {
		return err
	}
	return nil
}

// isMeantForBranch reports whether a commit itself meets require_target.
func (rv *rangeVerifier) isMeantForBranch(c *Commit) bool {
	return !rv.trust.RequireTarget || rv.targetsBranch(c)
}

// isMeantForOtherBranch reports whether require_target is set, and a commit names only other branches.
func (rv *rangeVerifier) isMeantForOtherBranch(c *Commit) bool {
	return !rv.isMeantForBranch(c) && len(c.Trailers("Deploy-Target")) > 0
}

// targetingMerger returns the person who signed the mainline commit for this branch, or "".
func (s *step) targetingMerger() string {
	rv := s.verifier
	merger, err := rv.signer(s.commit.ID)
	switch {
	case err != nil:
	case !rv.targetsBranch(s.commit):
	case rv.predatesReanchor(s.commit.Committer):
	case rv.trust.Signers[rv.trust.owners[merger.Key]].Class != Person:
	default:
		return merger.Signer
	}
	return ""
}

// wasMergedElsewhere reports whether a merge has git's default subject for a merge into another
// branch, as after "git merge main" on a pull request. The order of the parents cannot show that,
// because whoever pushes decides which of them the cluster accepts first.
func (rv *rangeVerifier) wasMergedElsewhere(merge *Commit) bool {
	found := mergeDestination.FindStringSubmatch(merge.Subject())
	if found == nil {
		return false
	}
	namesOtherBranch := found[1] != rv.opts.Branch && found[1] != "HEAD"
	return namesOtherBranch && !rv.targetsBranch(merge)
}

var mergeDestination = regexp.MustCompile(`^Merge (?:remote-tracking branch|branch|branches|commit|tag) '.* into (\S+)$`)
