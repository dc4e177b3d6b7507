package approvals

import (
	"maps"
	"slices"
)

// The methods in this file decide which of a team's pull requests must run without a further approval.

// editsSince returns the edits of each branch commit after the given branch commit, including reverted edits.
func (t *team) editsSince(base *commit) []edit {
	var edits []edit
	for i := slices.Index(t.tips, base) + 1; i < len(t.tips); i++ {
		edits = append(edits, additionsFirst(t.tips[i-1].files, t.tips[i].files)...)
	}
	return edits
}

// commitEdits returns the edits of each commit of a pull request.
func (t *team) commitEdits(p *pullRequest) []edit {
	var edits []edit
	for _, c := range t.between(t.branch, p.head) {
		if len(c.parents) == 1 {
			edits = append(edits, additionsFirst(c.parents[0].files, c.files)...)
		}
	}
	return edits
}

// keepsWaitingLines reports whether the commits since the given commit, and then the further edits, are all
// apart from each other.
func (t *team) keepsWaitingLines(since *commit, further []edit) bool {
	var earlier []edit
	for i := slices.Index(t.tips, since) + 1; i < len(t.tips); i++ {
		edits := additionsFirst(t.tips[i-1].files, t.tips[i].files)
		if !apart(t.tips[i-1].files, inverses(earlier), edits) {
			return false
		}
		earlier = append(earlier, edits...)
	}
	return apart(t.branch.files, inverses(earlier), further)
}

// undoesUntaggedWork reports whether the branch has undone an edit of a pull request whose tag is not pushed
// yet. Another tag may then have joined the changes, so that the late tag no longer matches.
func (t *team) undoesUntaggedWork() bool {
	undone := inverses(t.editsSince(t.checked))
	return slices.ContainsFunc(t.merged, func(p *pullRequest) bool {
		late := slices.ContainsFunc(t.unpushed, func(late *tag) bool { return late.target == p.reviewed })
		return late && slices.ContainsFunc(p.edits(), func(e edit) bool { return slices.Contains(undone, e) })
	})
}

// combines reports whether an approval of edits that were made on the base must still count. Without
// combine_approvals, the branch must not have changed their units. With it, the branch must not have changed
// the same lines or their neighbours, nor have added or removed one of the units.
func (t *team) combines(p *pullRequest, base *commit, edits []edit) bool {
	since := t.editsSince(base)
	if p.waitingSince != nil && !t.keepsWaitingLines(p.waitingSince, edits) {
		return false // the pull request may be based on lines that never ran
	}
	for _, u := range t.unitsOf(edits) {
		if !t.policy.combine && len(u.editsOf(since)) > 0 {
			return false
		}
		if slices.ContainsFunc(t.tips[slices.Index(t.tips, base):], func(c *commit) bool { return (len(c.contentOf(u)) == 0) != (len(base.contentOf(u)) == 0) }) {
			return false
		}
	}
	return apart(base.files, edits, since)
}

// diffMergesCleanly reports whether tags on the reviewed commit must count. After a conflict, its diff may
// remove a file or add an environment, and so hide lines.
func (t *team) diffMergesCleanly(p *pullRequest) bool {
	removesFile := slices.ContainsFunc(p.edits(), func(e edit) bool { return !p.reviewed.files.hasPrefix(e.path) })
	switches := slices.ContainsFunc(t.node.units, func(u unit) bool { return switchesFiles(u, p.base, p.reviewed) })
	return !removesFile && !switches && t.combines(p, p.base, p.edits())
}

// commitsMergeCleanly reports whether the signatures of the pull request's commits must count too.
func (t *team) commitsMergeCleanly(p *pullRequest) bool {
	return t.diffMergesCleanly(p) && t.combines(p, p.fork, t.commitEdits(p))
}

// revertsItself reports whether a commit of a pull request completely reverts the earlier commits in a unit.
// After a rebase, that is a reverted change on the branch, which voids the tags that it overlaps.
func (t *team) revertsItself(p *pullRequest) bool {
	made := map[unit]content{}
	for _, c := range t.between(t.branch, p.head) {
		for _, u := range t.unitsOf(c.shown) {
			if made[u] == nil {
				made[u] = t.branch.contentOf(u)
			}
			if made[u] = made[u].apply(u.editsOf(c.shown)...); maps.Equal(made[u], t.branch.contentOf(u)) {
				return true
			}
		}
	}
	return false
}

// mayRunInPart reports whether the first commits of a rebased pull request may have enough approvals of their
// own, although the others need the tags. The first commits then run, and the tags no longer match what waits.
func (t *team) mayRunInPart(p *pullRequest, way workflow) bool {
	commits := t.between(t.branch, p.reviewed)
	fromEarlierReview := func(old *tag) bool { return old.target != p.reviewed && slices.Contains(commits, old.target) }
	if slices.ContainsFunc(slices.Concat(t.tags, t.unpushed), fromEarlierReview) {
		return true
	}
	sharesEdit := func(other *pullRequest) bool {
		return other != p && slices.ContainsFunc(other.edits(), func(e edit) bool { return slices.Contains(p.edits(), e) })
	}
	if len(commits) > 1 && slices.ContainsFunc(t.requests, sharesEdit) { // its tags may match the first commits
		return true
	}
	return way == pullRebase && slices.ContainsFunc(t.node.units, func(u unit) bool {
		needsOthers := func(e edit) bool {
			return !t.policy.ruleFor(u, e.line).metBy(func(signer string) bool { return signer == p.author })
		}
		first := slices.IndexFunc(commits, func(c *commit) bool { return len(u.editsOf(c.shown)) > 0 })
		return first >= 0 && !slices.ContainsFunc(u.editsOf(commits[first].shown), needsOthers) &&
			!t.node.meetsRules(u, u.editsOf(t.commitEdits(p)), nil, p.author)
	})
}

// workflowsOf returns the workflows that a pull request exercises if it lands now.
func (t *team) workflowsOf(p *pullRequest, way workflow) []workflow {
	var found []workflow
	add := func(w workflow, applies bool) {
		if applies {
			found = append(found, w)
		}
	}
	theirs := diff(p.base.files, t.branch.files)
	for _, u := range t.unitsOf(p.edits()) {
		add(botBuild, slices.ContainsFunc(t.between(p.base, t.branch), func(c *commit) bool { return c.signer == bot && len(u.editsOf(c.shown)) > 0 }))
		for _, path := range commonFiles(u.editsOf(p.edits()), theirs) {
			need := t.policy.ruleFor(u, line{path: path}.unguarded()).need
			add(way, true)
			add(updateBranch, p.head != p.reviewed)
			add(authorSignature, (way == squashButton || way == rebaseButton) && len(p.taggers[u]) < need)
			add(lateTags, slices.ContainsFunc(t.unpushed, func(late *tag) bool { return late.target == p.reviewed && late.names(u) }))
			add(forgeWithoutPropose, t.policy.mergesOnly && way == mergeButton)
			add(oneApproval, need == 1)
			add(twoApprovals, need == 2)
		}
	}
	return found
}
