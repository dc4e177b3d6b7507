package approvals

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// review is a diff of one unit that a signer saw and signed.
type review struct {
	signer string
	head   *commit // the signed or tagged commit
	tag    *tag    // nil for the commit's own signature
	base   *commit // the commit on which the diff builds
	edits  []edit
	moves  bool // the diff shows some of the unit's files only as renamed
}

// use identifies one edit of a review.
type use struct {
	unit unit
	head *commit
	tag  *tag
	edit edit
}

// reviews returns all reviews that exist for a release, including used reviews.
func (o *oracle) reviews(r release) []review {
	u := r.unit
	var all []review
	for _, c := range o.commits[1:] {
		if edits := o.seenIn(c, u); len(edits) > 0 && (r.to.carries(c) || o.signatureReaches(c, u, r.to)) {
			all = append(all, review{c.signer, c, nil, c.parents[0], edits, movesInto(u, c.shown, c.parents[0].files, c.files)})
		}
		for _, e := range r.edits() {
			if r.to.contains(c) && o.renews(c, u, e) {
				all = append(all, review{c.signer, c, nil, c.parents[0], []edit{e}, false})
			}
		}
	}
	for _, t := range o.tags {
		if !t.names(u) {
			continue
		}
		for _, base := range o.basesOf(t, r) {
			moves := (t.base != nil || !o.onMainline(t.target)) && movesInto(u, diff(base.files, t.target.files), base.files, t.target.files)
			all = append(all, review{t.signer, t.target, t, base, diff(base.contentOf(u), t.target.contentOf(u)), moves})
		}
	}
	return all
}

// seenIn returns the edits of a unit that a commit's signer saw. A commit that adds or removes an environment
// does not show the shared files, but its signer may know their lines.
func (o *oracle) seenIn(c *commit, u unit) []edit {
	edits := u.editsOf(c.shown)
	if len(c.parents) == 1 && (len(c.contentOf(u)) == 0) != (len(c.parents[0].contentOf(u)) == 0) {
		for _, e := range diff(c.parents[0].contentOf(u), c.contentOf(u)) {
			if !slices.Contains(edits, e) && o.knows(c.signer, e.line, c.parents[0]) {
				edits = append(edits, e)
			}
		}
	}
	return edits
}

// knows reports whether a signer has signed the addition of a line in the history of a commit. From
// RulesRelease5, that signer's diffs need not show the line again.
func (o *oracle) knows(signer string, l line, tip *commit) bool {
	added := func(c *commit) bool {
		if !tip.carries(c) || !slices.Contains(c.shown, edit{l, true}) {
			return false
		}
		return c.signer == signer || slices.ContainsFunc(o.tags, func(t *tag) bool {
			return t.signer == signer && o.covers(t, c) && slices.ContainsFunc(o.units, func(u unit) bool { return t.names(u) && u.owns(l) })
		})
	}
	return o.rules >= signing.RulesRelease5 && slices.ContainsFunc(o.commits[1:], added)
}

// signatureReaches reports whether a commit's signature may count on the branch. With combine_approvals, a
// tag keeps the signatures of a pull request available after a squash or rebase. The tag of a renamed
// deployment does so for the old name too.
func (o *oracle) signatureReaches(c *commit, u unit, tip *commit) bool {
	keeps := func(t *tag) bool {
		return t.target.contains(c) && slices.ContainsFunc(o.units, func(named unit) bool {
			renamed := u.folder != "" && named.folder == renames[u.folder] && named.environment == u.environment && len(t.target.contentOf(u)) == 0
			return t.names(named) && (named == u || renamed)
		})
	}
	return tip.contains(c) || o.policy.combine && slices.ContainsFunc(o.tags, keeps)
}

// renews reports whether a merge approves an edit that has run before. The signer of a merge
// approves the files that both sides changed, even if one side has reverted its change.
func (o *oracle) renews(c *commit, u unit, e edit) bool {
	return len(c.parents) > 1 && e.holdsIn(c.contentOf(u)) && slices.Contains(o.touchedOnBothSides(u, c), e) &&
		slices.ContainsFunc(o.releases, func(r release) bool { return r.unit == u && slices.Contains(r.edits(), e) })
}

// touchedOnBothSides returns the edits of a merge's two sides in the files that both sides changed.
func (o *oracle) touchedOnBothSides(u unit, merge *commit) []edit {
	var sides [2][]edit
	for i := range sides {
		for _, c := range o.between(merge.parents[1-i], merge.parents[i]) {
			sides[i] = append(sides[i], o.madeBy(u, c)...)
		}
	}
	var both []edit
	for _, a := range sides[0] {
		for _, b := range sides[1] {
			if a.path == b.path {
				both = append(both, a, b)
			}
		}
	}
	return both
}

// madeBy returns a commit's edits of a unit. For a merge, these are the differences from both parents
// in the files that match neither parent, and the edits made in the merge.
func (o *oracle) madeBy(u unit, c *commit) []edit {
	first := diff(c.parents[0].contentOf(u), c.contentOf(u))
	if len(c.parents) == 1 {
		return first
	}
	edits := u.editsOf(c.shown)
	for _, a := range first {
		for _, b := range diff(c.parents[1].contentOf(u), c.contentOf(u)) {
			if a.path == b.path {
				edits = append(edits, a, b)
			}
		}
	}
	return edits
}

// basesOf returns the commits against which a tag's signer may have compared the tagged commit.
func (o *oracle) basesOf(t *tag, r release) []*commit {
	switch {
	case t.base != nil:
		return []*commit{t.base}
	case o.onMainline(t.target):
		return []*commit{r.from}
	}
	var bases []*commit
	for _, c := range o.span(r.from, r.to)[1:] {
		if c.sameAs(o.before(c), r.unit) || !o.policy.combine && !c.sameAs(t.target, r.unit) {
			continue // the pull request cannot land here
		}
		if c.contains(t.target) {
			c = o.before(c)
		}
		for _, base := range o.mergeBases(t.target, c) {
			if !slices.Contains(bases, base) {
				bases = append(bases, base)
			}
		}
	}
	return bases
}

// movesInto reports whether git shows a part of the edits as a rename into the unit.
func movesInto(u unit, edits []edit, before, after content) bool {
	return slices.ContainsFunc(edits, func(e edit) bool {
		source := e.renamed()
		return e.added && u.owns(e.line) && slices.Contains(edits, edit{source, false}) && !before.hasPrefix(e.path) && !after.hasPrefix(source.path)
	})
}

// checkRelease reports the faults of a release, and marks the reviews that it has used.
func (o *oracle) checkRelease(r release) {
	for _, v := range append(o.faultsOf(r), o.unseenNeighbours(r)...) {
		o.report(v)
	}
	for _, v := range o.reviews(r) {
		for _, e := range r.edits() {
			if r.to.carries(v.head) {
				o.used[use{r.unit, v.head, v.tag, e}] = true
			}
		}
	}
	o.releases = append(o.releases, r)
}

// faultsOf returns the edits of a release that have too few valid reviews. Each condition narrows
// the reviews, and the first condition that leaves too few names the violation.
func (o *oracle) faultsOf(r release) []violation {
	var faults []violation
	reviews := o.reviews(r)
	for _, e := range r.edits() {
		rule, valid := o.policy.ruleFor(r.unit, e.line), slices.Clone(reviews)
		for _, condition := range []struct {
			otherwise kind
			holds     func(review) bool
		}{
			{unseenEdit, func(v review) bool {
				return slices.Contains(v.edits, e) && (v.tag != nil || o.signatureReaches(v.head, r.unit, r.to))
			}},
			{reusedApproval, func(v review) bool { return !o.used[use{r.unit, v.head, v.tag, e}] && !o.landedBefore(v, r) }},
			{partialChange, func(v review) bool { return o.runsWhole(v, r) }},
			{unseenContext, func(v review) bool { return o.buildsOnApproved(v, r) }},
		} {
			valid = slices.DeleteFunc(valid, func(v review) bool { return !condition.holds(v) })
			if !rule.metBy(func(signer string) bool {
				return slices.ContainsFunc(valid, func(v review) bool { return v.signer == signer })
			}) {
				detail := fmt.Sprintf("%s from %s to %s: %s needs %d of %v", r.unit.scope(), r.from, r.to, e, rule.need, rule.signers)
				faults = append(faults, violation{condition.otherwise, detail, r, e})
				break
			}
		}
	}
	return faults
}

// landedBefore reports whether a reviewed commit reached the branch before a release, directly or as a
// complete copy. Its approval has then been used or cancelled.
func (o *oracle) landedBefore(v review, r release) bool {
	return r.from.contains(v.head) || slices.ContainsFunc(o.span(o.mainline[0], r.from), func(c *commit) bool {
		return c.lands == v.head && v.tag != nil && allHoldIn(v.edits, c.files) && allHoldIn(inverses(v.edits), c.onto.files)
	})
}

// unseenNeighbours returns a violation for each pair of lines that a release makes adjacent, although too
// few eligible signers have signed a commit in which they are adjacent. Overlapping edits create such pairs.
func (o *oracle) unseenNeighbours(r release) []violation {
	var faults []violation
	before := neighboursIn(r.from.contentOf(r.unit))
	for _, pair := range neighboursIn(r.to.contentOf(r.unit)) {
		if slices.Contains(before, pair) {
			continue
		}
		saw := func(signer string) bool {
			return slices.ContainsFunc(o.commits[1:], func(c *commit) bool { return c.signer == signer && pair.adjacentIn(c.files) }) ||
				slices.ContainsFunc(o.tags, func(t *tag) bool { return t.signer == signer && t.names(r.unit) && pair.adjacentIn(t.target.files) })
		}
		if !o.policy.ruleFor(r.unit, pair[0].unguarded()).metBy(saw) && (pair[0].path != clusterFile || !o.policy.root.metBy(saw)) {
			detail := fmt.Sprintf("%s from %s to %s: %s follows %s", r.unit.scope(), r.from, r.to, pair[1], pair[0])
			faults = append(faults, violation{kind: unseenPlace, detail: detail, release: r})
		}
	}
	return faults
}

// runsWhole reports whether each edit of a review runs, or was dropped with approval. An edit of a shared
// file need not run in an environment that is removed.
func (o *oracle) runsWhole(v review, r release) bool {
	return !slices.ContainsFunc(v.edits, func(e edit) bool {
		return !e.holdsIn(r.to.contentOf(r.unit)) && !e.holdsIn(r.to.files) && !o.accepts(v.signer, r.unit, e.inverse(), v.head, r.to)
	})
}

// buildsOnApproved reports whether the content below a review differs from content that ran only in
// edits that its signer accepts. For a rename, this also applies to the old folder, and the old rule of
// each moved line must imply its new rule, unless the signer knows the line.
func (o *oracle) buildsOnApproved(v review, r release) bool {
	for _, u := range o.units {
		own := u == r.unit && (v.tag != nil || len(v.head.parents) == 1)
		source := v.moves && u.folder == renames[r.unit.folder] && u.environment == r.unit.environment
		if !own && !source {
			continue
		}
		if source && slices.ContainsFunc(v.edits, func(e edit) bool {
			from := e.renamed()
			return e.added && v.base.files[from] && !v.head.files.hasPrefix(from.path) && !v.base.files.hasPrefix(e.path) &&
				!o.policy.ruleFor(u, from).implies(o.policy.ruleFor(r.unit, e.line)) && !o.knows(v.signer, from, v.base)
		}) {
			return false
		}
		ran := o.commits[0]
		for i, c := range o.current[u] {
			guessed := i >= o.known[u] && len(c.contentOf(u)) == 0 && (!own || len(o.running(u)) == 0) // see findRemoval
			if v.base.contains(c) && !guessed {
				ran = c
			}
		}
		for _, e := range diff(ran.contentOf(u), v.base.contentOf(u)) {
			if !o.accepts(v.signer, u, e, ran, r.to) && (!own || !o.survivesRevert(v, r, e)) {
				return false
			}
		}
	}
	return true
}

// survivesRevert reports whether a review still counts although it was made on top of an unapproved edit.
// Enough eligible signers must have reverted that edit, and the review must be a person's.
func (o *oracle) survivesRevert(v review, r release, e edit) bool {
	return o.rules >= signing.RulesRelease5 && v.signer != bot && !e.holdsIn(r.to.contentOf(r.unit)) &&
		o.accepts(noSigner, r.unit, e.inverse(), v.base, r.to)
}

// noSigner is a name that no commit or tag has.
const noSigner = "-"

// accepts reports whether an edit that was made outside the history of "after" has run, or was
// approved by the given signer or by enough eligible signers.
func (o *oracle) accepts(signer string, u unit, e edit, after, upTo *commit) bool {
	for _, r := range o.releases {
		if r.unit == u && !after.contains(r.to) && slices.Contains(r.edits(), e) {
			return true
		}
	}
	approvers := map[string]bool{}
	for _, c := range o.commits[1:] {
		makes := e.holdsIn(c.contentOf(u)) && slices.ContainsFunc(c.parents, func(p *commit) bool { return !e.holdsIn(p.contentOf(u)) })
		shows := slices.Contains(c.shown, e) || makes && slices.Contains(o.seenIn(c, u), e)
		if after.contains(c) || !makes && !shows {
			continue
		}
		if shows && o.signatureReaches(c, u, upTo) {
			approvers[c.signer] = true
		}
		for _, t := range o.tags {
			if t.names(u) && (o.covers(t, c) || o.lands(t, u, c)) {
				approvers[t.signer] = true
			}
		}
	}
	return approvers[signer] || o.policy.ruleFor(u, e.line).metBy(func(s string) bool { return approvers[s] })
}

// covers reports whether a commit is in the range that a tag's signer reviewed.
func (o *oracle) covers(t *tag, c *commit) bool {
	floor := t.base
	if floor == nil && !o.onMainline(t.target) {
		for _, m := range o.mainline {
			if !m.contains(t.target) {
				floor = m
			}
		}
	}
	return t.target.contains(c) && (floor == nil || !floor.contains(c))
}

// lands reports whether a mainline commit leads, after the fork, to the content of a tagged pull
// request. The tag covers such a commit like a commit of a rebase.
func (o *oracle) lands(t *tag, u unit, c *commit) bool {
	return !o.onMainline(t.target) && o.onMainline(c) && !t.target.contains(c) && !c.contains(t.target) &&
		slices.ContainsFunc(o.span(c, last(o.mainline)), func(later *commit) bool { return later.sameAs(t.target, u) })
}
