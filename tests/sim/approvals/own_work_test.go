package approvals

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// checkOwnWork reports a unit that waits although one signer has made all changes since the branch last ran,
// and may approve them alone.
func (o *oracle) checkOwnWork(u unit, accepted *commit) {
	if o.rules < signing.RulesRelease5 || maps.Equal(o.running(u), accepted.contentOf(u)) {
		return
	}
	for _, start := range slices.Backward(o.current[u]) {
		if o.ranWhole(start) {
			if o.isOwnWork(start, accepted) {
				o.reportf(needlessWait, "%s waits, but %s may approve all commits after %s alone", u.scope(), accepted.signer, start)
			}
			return
		}
	}
}

// ranWhole reports whether all units have run the content of a commit.
func (o *oracle) ranWhole(c *commit) bool {
	return c.number > 0 && !slices.ContainsFunc(o.units, func(u unit) bool { return !slices.Contains(o.current[u], c) })
}

// isOwnWork reports whether one person has signed all commits from start to tip, and may approve each of them
// alone. The commits must build on start. A diff may hide lines only if it starts from content that has
// run, and no other signer has ever signed.
func (o *oracle) isOwnWork(start, tip *commit) bool {
	signer := tip.signer
	alone := !slices.ContainsFunc(o.commits[1:], func(c *commit) bool { return c.signer != signer }) &&
		!slices.ContainsFunc(o.tags, func(t *tag) bool { return t.signer != signer })
	for _, c := range o.between(start, tip) {
		if c.signer != signer || !slices.Contains(people, signer) {
			return false
		}
		for _, parent := range c.parents {
			if !parent.contains(start) || len(c.parents) > 1 && o.mergeHidesLines(c, parent) {
				return false
			}
			onRunningContent := len(c.parents) == 1 && o.ranWhole(parent) && !o.hasUntrackedFiles(parent)
			if o.hidesLines(parent, c) && (!alone || !onRunningContent || o.mayMoveAcrossEnvironments(parent, c)) {
				return false
			}
			for _, u := range o.units {
				edits := append(u.editsOf(diff(parent.files, c.files)), diff(parent.contentOf(u), c.contentOf(u))...)
				if !o.meetsRules(u, edits, nil, signer) {
					return false
				}
			}
		}
	}
	return true
}

// hidesLines reports whether a diff may move a file, or makes files start or stop applying to a unit.
func (o *oracle) hidesLines(from, to *commit) bool {
	edits := diff(from.files, to.files)
	removesFile := slices.ContainsFunc(edits, func(e edit) bool { return !to.files.hasPrefix(e.path) })
	return removesFile && addsFile(from, to) || slices.ContainsFunc(o.units, func(u unit) bool { return switchesFiles(u, from, to) })
}

func addsFile(from, to *commit) bool {
	return slices.ContainsFunc(diff(from.files, to.files), func(e edit) bool { return !from.files.hasPrefix(e.path) })
}

// mayMoveAcrossEnvironments reports whether a diff adds a file to a unit, and removes a file that did not
// apply to that unit's environment. An environment's own files may follow a rename if they stay unchanged.
func (o *oracle) mayMoveAcrossEnvironments(from, to *commit) bool {
	edits := diff(from.files, to.files)
	for _, u := range o.units {
		if !slices.ContainsFunc(u.editsOf(edits), func(e edit) bool { return !from.files.hasPrefix(e.path) }) {
			continue
		}
		for _, e := range edits {
			applied := slices.ContainsFunc(o.units, func(source unit) bool { return source.environment == u.environment && from.contentOf(source)[e.line] })
			target := e.renamed().path
			unchanged := slices.EqualFunc(from.files.linesOf(e.path), to.files.linesOf(target), func(a, b line) bool { return a.renamed() == b })
			followsRename := strings.Contains(e.path, "/env/") && !from.files.hasPrefix(target) && unchanged
			if !to.files.hasPrefix(e.path) && !applied && !followsRename {
				return true
			}
		}
	}
	return false
}

// mergeHidesLines reports whether a merge edits a file that the parent lacks, or takes a file from the parent
// although git would merge it differently. The diff of a merge omits a file that matches a parent.
func (o *oracle) mergeHidesLines(merge, parent *commit) bool {
	matchesParent := func(e edit) bool { return slices.Equal(merge.files.linesOf(e.path), parent.files.linesOf(e.path)) }
	return slices.ContainsFunc(merge.shown, matchesParent) ||
		slices.ContainsFunc(o.units, func(u unit) bool { return o.editsMissingFile(u, merge, parent) })
}

// hasUntrackedFiles reports whether a commit has a deployment for none of the cluster's environments. A node
// does not record who has written its files.
func (o *oracle) hasUntrackedFiles(c *commit) bool {
	return slices.ContainsFunc(o.units, func(u unit) bool {
		applies := func(other unit) bool { return other.folder == u.folder && len(c.contentOf(other)) > 0 }
		return c.files.hasPrefix(u.root()) && !slices.ContainsFunc(o.units, applies)
	})
}

// playAlone lets the sole signer make any changes, and merge her own branches.
func (h *history) playAlone(count int) {
	actions := weighted([]action{
		{6, func() { h.branch = h.change(h.branch) }},
		{1, func() { h.openPullRequest() }},
		{2, h.withOpen(h.landPullRequest)},
	})
	for range count {
		pick(h.random, actions)()
		h.node.verify(h.branch)
	}
}
