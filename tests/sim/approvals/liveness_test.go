package approvals

import (
	"maps"
	"slices"
)

// checkLiveness reports a unit that waits although each of its changes is approved. It recognizes
// only the plain ways to approve a change, so the node may run more than this check demands.
func (o *oracle) checkLiveness(u unit, accepted *commit) {
	// Unsigned commits at the tip count only up to the last commit that a tag covers.
	tip, unaccepted := accepted, o.span(last(o.current[u]), last(o.mainline))
	for i, c := range unaccepted {
		if accepted.contains(c) || c.sameAs(unaccepted[i-1], u) {
			continue
		}
		eligible := o.policy.ruleFor(u, diff(unaccepted[i-1].contentOf(u), c.contentOf(u))[0].line).signers
		if slices.ContainsFunc(o.tags, func(t *tag) bool {
			return t.names(u) && slices.Contains(eligible, t.signer) && (t.target == c || t.target == c.lands) && o.tagApproves(t, u, unaccepted, i)
		}) {
			tip = c
		}
	}
	if maps.Equal(o.running(u), tip.contentOf(u)) {
		return
	}
	waiting := o.withoutReverts(u, o.span(last(o.current[u]), tip))
	if waiting == nil {
		return
	}
	for i := 1; i < len(waiting); i++ {
		if !o.stepApproved(u, waiting, i) {
			return
		}
	}
	o.reportf(needlessWait, "%s waits at %s, but %v are approved", u.scope(), waiting[0], waiting[1:])
}

// withoutReverts removes the commits that a complete revert cancels, and the revert itself. It
// returns nil if a revert leads to content inside changes that a tag has joined.
func (o *oracle) withoutReverts(u unit, commits []*commit) []*commit {
	var kept []*commit
	for i, c := range commits {
		earlier := slices.IndexFunc(kept, func(k *commit) bool { return k.sameAs(c, u) })
		if earlier >= 0 && !c.sameAs(commits[i-1], u) {
			at, revert := slices.Index(o.mainline, kept[earlier]), slices.Index(o.mainline, c)
			if earlier > 0 && slices.ContainsFunc(o.tags, func(t *tag) bool {
				from, to := o.rangeOf(t)
				return t.names(u) && from < at && at < to && to < revert
			}) {
				return nil
			}
			kept = kept[:earlier+1]
		} else {
			kept = append(kept, c)
		}
	}
	return kept
}

// stepApproved reports whether the mainline commit waiting[i], with all commits that it merges, is
// approved.
func (o *oracle) stepApproved(u unit, waiting []*commit, i int) bool {
	step := waiting[i]
	before := o.before(step)
	if step.sameAs(before, u) {
		return true
	}
	taggers := map[string]bool{}
	for _, t := range o.tags {
		if t.names(u) && o.tagApproves(t, u, waiting, i) && !o.splitsJoined(t, u) {
			taggers[t.signer] = true
		}
	}
	if len(step.parents) == 1 && o.meetsRules(u, o.ownEdits(u, step), taggers, unsigned) {
		return true
	}
	commits := o.between(before, step)
	plain := o.isPlain(u, before, commits)
	for _, c := range commits {
		signer := unsigned
		if plain {
			signer = c.signer
		}
		if !o.meetsRules(u, o.ownEdits(u, c), taggers, signer) {
			return false
		}
	}
	return plain || o.meetsRules(u, diff(before.contentOf(u), step.contentOf(u)), taggers, unsigned)
}

// rangeOf returns the positions on the mainline between which a tag approves changes.
func (o *oracle) rangeOf(t *tag) (from, to int) {
	if to = slices.Index(o.mainline, t.target); to >= 0 {
		return slices.Index(o.mainline, t.base), to
	}
	for i, c := range slices.Backward(o.mainline) {
		if c.lands == t.target {
			return slices.Index(o.mainline, c.onto), i
		}
	}
	return 0, 0
}

// splitsJoined reports whether a tag starts or ends inside changes that another tag may have joined
// first.
func (o *oracle) splitsJoined(t *tag, u unit) bool {
	from, to := o.rangeOf(t)
	for i, other := range o.tags {
		first, end := o.rangeOf(other)
		splits := func(first, end int) bool {
			inside := first < from && from < end || first < to && to < end
			return inside && (i < slices.Index(o.tags, t) || from < first || end < to)
		}
		split := splits(first, end)
		if !split && !o.onMainline(other.target) { // other commits may have led to the tagged content first
			first = slices.IndexFunc(o.mainline, func(c *commit) bool { return !other.target.contains(c) }) - 1
			split = splits(first, first+1+slices.IndexFunc(o.mainline[max(first+1, 0):], func(c *commit) bool { return c.sameAs(other.target, u) }))
		}
		if other.names(u) && split {
			return true
		}
	}
	return false
}

// tagApproves reports whether a tag approves the step to waiting[i].
func (o *oracle) tagApproves(t *tag, u unit, waiting []*commit, i int) bool {
	if slices.Contains(waiting[i:], t.target) {
		pulled := slices.ContainsFunc(o.span(t.target, last(o.mainline))[1:], func(c *commit) bool { return c.parents[0] != o.before(c) })
		if pulled && t.target.sameAs(o.before(t.target), u) {
			return false // after "git pull", only the commits that change the unit are known to be on the branch
		}
		return t.base == nil || slices.Contains(waiting[:i], t.base) && !o.mayMove(u, t.base, t.target, last(o.mainline)) && !switchesFiles(u, t.base, t.target)
	}
	at := slices.IndexFunc(waiting[i:], func(c *commit) bool { return c.lands == t.target })
	if at < 0 || o.onMainline(t.target) {
		return false
	}
	landed := waiting[i+at]
	if !o.onMainline(landed.onto) || slices.ContainsFunc(o.span(landed.onto, landed)[1:], func(c *commit) bool {
		return c.sameAs(landed.onto, u) && !c.sameAs(o.before(c), u) // a rebased commit is a complete revert
	}) {
		return false
	}
	bases := o.mergeBases(t.target, landed.onto)
	return slices.Contains(waiting[:i], landed.onto) && landed.sameAs(t.target, u) &&
		len(bases) == 1 && (t.base == nil || t.base == bases[0]) && o.unchanged(u, bases[0], landed.onto) &&
		!o.mayMove(u, bases[0], t.target, last(o.mainline)) && !switchesFiles(u, bases[0], t.target)
}

// switchesFiles reports whether the unit's content differs between two commits in lines that their diff
// does not show. For example, adding env/prod/ makes the deployment's shared files apply to prod.
func switchesFiles(u unit, from, to *commit) bool {
	return !slices.Equal(u.editsOf(diff(from.files, to.files)), diff(from.contentOf(u), to.contentOf(u)))
}

// unchanged reports whether both commits are on the mainline, and no commit between them changes the
// unit. For a unit that does not exist, merged commits count too.
func (o *oracle) unchanged(u unit, from, to *commit) bool {
	if len(from.contentOf(u)) == 0 && slices.ContainsFunc(o.between(from, to), func(c *commit) bool { return !c.sameAs(from, u) }) {
		return false
	}
	return o.onMainline(from) && !slices.ContainsFunc(o.span(from, to), func(c *commit) bool { return !c.sameAs(from, u) })
}

// isPlain reports whether the signatures of the commits that follow the mainline commit "before" must
// count. That excludes renames, changes of environments, replays, and forks from unapproved content.
func (o *oracle) isPlain(u unit, before *commit, commits []*commit) bool {
	for _, c := range commits {
		if before.carries(c) || len(c.parents) > 1 && len(o.mergeBases(c.parents[0], c.parents[1])) > 1 {
			return false
		}
		if len(c.parents) > 1 && c != last(commits) && slices.ContainsFunc(o.touchedOnBothSides(u, c), func(e edit) bool {
			return !slices.ContainsFunc(o.madeBy(u, c), func(made edit) bool { return made.path == e.path })
		}) {
			return false // only a merge into the branch approves a file whose change one side has reverted
		}
		if len(c.parents) > 1 && len(c.shown) > 0 && o.editsMissingFile(u, c, o.mergeBases(c.parents[0], c.parents[1])[0]) {
			return false // both sides add a file, and the merge may move another file into it
		}
		for _, parent := range c.parents {
			if len(c.parents) > 1 && o.editsMissingFile(u, c, parent) {
				return false
			}
			if switchesFiles(u, parent, c) || o.mayMove(u, parent, c, before) {
				return false
			}
			if before.contains(parent) && !o.unchanged(u, parent, before) && !o.alwaysRan(u, parent, before) {
				return false
			}
		}
	}
	return true
}

// editsMissingFile reports whether a merge edits a file that an ancestor lacks. Git may have followed
// a rename to that file.
func (o *oracle) editsMissingFile(u unit, merge, ancestor *commit) bool {
	return slices.ContainsFunc(o.madeBy(u, merge), func(e edit) bool { return merge.files.hasPrefix(e.path) && !ancestor.files.hasPrefix(e.path) })
}

// mayMove reports whether a diff may move unapproved files into a unit. It adds a file there, and
// removes a file from another environment, from a weaker rule, or from a deployment that is not approved as
// in "from".
func (o *oracle) mayMove(u unit, from, to, before *commit) bool {
	files := from.files
	if from.number == 0 {
		files = o.anchor
	}
	edits := diff(files, to.files)
	if !slices.ContainsFunc(u.editsOf(edits), func(e edit) bool { return !files.hasPrefix(e.path) }) {
		return false
	}
	return slices.ContainsFunc(edits, func(e edit) bool {
		if to.files.hasPrefix(e.path) {
			return false
		}
		if slices.ContainsFunc(u.editsOf(edits), func(added edit) bool {
			return !files.hasPrefix(added.path) && (added.path == clusterFile || !o.policy.ruleFor(u, e.line).implies(o.policy.ruleFor(u, added.line)))
		}) {
			return true
		}
		if u.owns(e.line) {
			return false
		}
		at := slices.IndexFunc(o.units, func(source unit) bool { return source.owns(e.line) && source.environment == u.environment })
		if at >= 0 && len(to.parents) > 1 && !to.parents[0].sameAs(to.parents[1], o.units[at]) {
			return true // a merge may take the file from either parent
		}
		return at < 0 || len(from.contentOf(o.units[at])) == 0 || !slices.Contains(o.current[o.units[at]], before) || !from.sameAs(before, o.units[at])
	})
}

// alwaysRan reports whether the unit existed and ran in each mainline commit of a range, and whether
// the commits that the range merges were approved by their own signatures.
func (o *oracle) alwaysRan(u unit, from, to *commit) bool {
	if !o.onMainline(from) {
		return false
	}
	return !slices.ContainsFunc(o.between(from, to), func(c *commit) bool {
		if o.onMainline(c) && (!slices.Contains(o.current[u], c) || len(c.contentOf(u)) == 0) {
			return true
		}
		if o.onMainline(c) && len(c.parents) == 1 {
			return false
		}
		return !o.meetsRules(u, o.ownEdits(u, c), nil, c.signer) ||
			o.onMainline(c) && !o.isPlain(u, o.before(c), o.between(o.before(c), c))
	}) && slices.Contains(o.current[u], from) && len(from.contentOf(u)) > 0
}

// before returns the previous mainline commit.
func (o *oracle) before(c *commit) *commit { return o.mainline[slices.Index(o.mainline, c)-1] }

// ownEdits returns the edits that a commit's own signature must approve. For a merge, these include
// the edits in files that both sides changed.
func (o *oracle) ownEdits(u unit, c *commit) []edit {
	if c.number == 1 {
		return append(o.madeBy(u, c), diff(nil, u.contentOf(o.anchor))...)
	}
	if len(c.parents) == 1 {
		return o.madeBy(u, c)
	}
	return append(o.madeBy(u, c), o.touchedOnBothSides(u, c)...)
}

// meetsRules reports whether the taggers and the commit's signer may make all of the edits.
func (o *oracle) meetsRules(u unit, edits []edit, taggers map[string]bool, signer string) bool {
	approved := func(s string) bool { return taggers[s] || s == signer }
	return !slices.ContainsFunc(edits, func(e edit) bool {
		unguarded := e.unguarded()
		return !o.policy.ruleFor(u, e.line).metBy(approved) || !o.policy.ruleFor(u, unguarded).metBy(approved)
	})
}
