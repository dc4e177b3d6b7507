package approvals

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// team plays people who follow the manual, with several open pull requests. They give each change the
// approvals that it needs and no more, and expect it to run. After a conflict or an attack, they approve or
// reject the waiting changes, so that the branch runs again.
type team struct {
	*history
	requests []*pullRequest // open
	merged   []*pullRequest
	// tips lists the commits that the branch has pointed to.
	tips []*commit
	// checked is the last commit that is known to have run.
	checked *commit
	// expected lists the workflows since that commit.
	expected []workflow
}

// pullRequest is a series of commits outside the branch. It also models unpushed commits in a clone.
type pullRequest struct {
	author string
	head   *commit
	// fork is the branch commit on which the first commit was made.
	fork *commit
	// waitingSince is the last commit that had run, if later commits waited for their tags at the fork or at an update.
	waitingSince *commit
	// reviewed is the commit that reviewers tag, and base is its merge base. Only updates follow it.
	reviewed, base *commit
	taggers        map[unit][]string
}

// edits returns the diff that reviewers see.
func (p *pullRequest) edits() []edit { return additionsFirst(p.base.files, p.reviewed.files) }

// playTeamwork plays the given number of a team's actions.
func (h *history) playTeamwork(count int) {
	t := &team{history: h, tips: []*commit{h.branch}}
	t.approveWaiting()
	actions := weighted([]action{
		{4, func() { t.requests = append(t.requests, t.openRequest(t.branch)) }},
		{1, t.withRequest(t.addCommit)},
		{2, t.withRequest(t.update)},
		{3, t.withRequest(t.reviewUpdateAndLand)},
		{3, t.withRequest(func(p *pullRequest) { t.approve(p, t.policy.combine) })},
		{12, t.withRequest(t.landRequest)},
		{2, func() { t.commitApproved("edit", t.honestEdit(t.branch.files)) }},
		{3, t.build},
		{2, t.revertWaitingChange},
		{1, t.workAlone},
		{3, t.withRequest(t.tamper)},
		{2, t.replayReverted},
		{1, t.removeBase},
	})
	for ; count > 0 && len(t.node.violations) == 0; count-- {
		pick(h.random, actions)()
		if h.chance(20) {
			t.node.verify(t.branch)
		}
	}
	t.expectRunning()
}

// withRequest returns an action on an open pull request. It first opens several if none is open.
func (t *team) withRequest(f func(*pullRequest)) func() {
	return func() {
		if len(t.requests) == 0 {
			t.requests = append(t.requests, t.openRequest(t.branch), t.openRequest(t.branch), t.openRequest(t.branch))
		}
		f(pick(t.random, t.requests))
	}
}

// push moves the branch to a commit, and records the commits on the way.
func (t *team) push(tip *commit) {
	t.branch, t.tips = tip, append(t.tips, tip.pathFrom(last(t.tips))...)
}

// expectRunning pushes the remaining tags, and reports a violation unless the whole branch runs.
func (t *team) expectRunning() {
	if t.checked == t.branch && len(t.unpushed) == 0 {
		return
	}
	if t.undoesUntaggedWork() {
		t.expected = nil
		t.approveWaiting()
		return
	}
	t.pushAllTags()
	t.node.verify(t.branch)
	for _, u := range t.node.units {
		if !maps.Equal(t.node.running(u), t.branch.contentOf(u)) {
			t.node.reportf(needlessWait, "%s does not run %s, although all work since %s was honest: %s", u.scope(), t.branch, t.checked, t.node.reasonOf(u))
		}
	}
	t.exercised = append(t.exercised, t.expected...)
	t.checked, t.expected = t.branch, nil
}

// approveWaiting approves everything that waits on the branch.
func (t *team) approveWaiting() {
	t.pushAllTags()
	t.node.approveAll(t.branch, t.random)
	t.checked = t.branch
}

// endWait approves or rejects the changes since the last commit that ran.
func (t *team) endWait() {
	t.pushAllTags()
	if t.chance(50) {
		t.node.verify(t.branch)
		t.push(t.save("reset to "+t.checked.String(), pick(t.random, maintainers), t.checked.files, t.branch))
	}
	t.approveWaiting()
}

// honestEdit edits existing files, mostly the same file. It may add images.env to a deployment.
func (t *team) honestEdit(files content) content {
	for range 1 + t.random.IntN(4)/3 {
		root, path := "deployments/"+t.folder(files)+"/", clusterFile
		switch n := t.random.IntN(100); {
		case n < 70 && files.hasPrefix(root+"compose.yaml"):
			path = root + "compose.yaml"
		case n < 75 && files.hasPrefix(root):
			path = root + "images.env"
		case len(files) > 0:
			path = pick(t.random, files.sorted()).path
		}
		files = t.editFile(files, path, false)
	}
	return files
}

func (t *team) openRequest(fork *commit) *pullRequest {
	p := &pullRequest{author: pick(t.random, slices.Concat([]string{"bob"}, maintainers, maintainers)), head: fork, fork: fork, base: fork}
	t.recordWaiting(p)
	for t.addCommit(p); t.chance(25); {
		t.addCommit(p)
	}
	return p
}

// recordWaiting sets p.waitingSince.
func (t *team) recordWaiting(p *pullRequest) {
	if len(t.unpushed) > 0 && p.waitingSince == nil {
		p.waitingSince = t.checked
	}
}

// addCommit adds a commit to a pull request, which then needs a new review.
func (t *team) addCommit(p *pullRequest) {
	p.head = t.save("pull request", p.author, t.honestEdit(p.head.files), p.head)
	t.restartReview(p)
}

func (t *team) restartReview(p *pullRequest) {
	p.reviewed, p.base, p.taggers = p.head, t.mergeBases(p.head, t.branch)[0], map[unit][]string{}
}

// update merges the branch into a pull request. The author resolves a conflict, and asks for a new review.
func (t *team) update(p *pullRequest) {
	if p.head.contains(t.branch) {
		return
	}
	clean, signer := t.commitsMergeCleanly(p), p.author
	if clean && t.chance(60) {
		signer = forge
	}
	p.head = t.save("update", signer, t.merge(p.head, t.branch), p.head, t.branch)
	t.recordWaiting(p)
	if !clean || len(p.taggers) == 0 {
		t.restartReview(p)
	}
}

// reviewUpdateAndLand follows a forge that merges only pull requests that are up to date.
func (t *team) reviewUpdateAndLand(p *pullRequest) {
	t.approve(p, t.policy.combine)
	t.update(p)
	t.landRequest(p)
}

// unitsOf returns the units that own any of the edits.
func (t *team) unitsOf(edits []edit) []unit {
	return slices.DeleteFunc(slices.Clone(t.node.units), func(u unit) bool { return len(u.editsOf(edits)) == 0 })
}

// addSigners adds eligible maintainers to the signers until they may make all of the edits. It returns the
// added maintainers.
func (t *team) addSigners(u unit, edits []edit, signers ...string) []string {
	var added []string
	signs := func(s string) bool { return slices.Contains(signers, s) || slices.Contains(added, s) }
	for _, e := range u.editsOf(edits) {
		for _, r := range []rule{t.policy.ruleFor(u, e.line), t.policy.ruleFor(u, e.unguarded())} {
			for !r.metBy(signs) {
				if s := pick(t.random, maintainers); slices.Contains(r.signers, s) && !signs(s) {
					added = append(added, s)
				}
			}
		}
	}
	return added
}

// approve adds the tags that a pull request lacks. If authorCounts is set, the author's signatures on the
// commits are one of the approvals.
func (t *team) approve(p *pullRequest, authorCounts bool) {
	for _, u := range t.node.units {
		if p.base.sameAs(p.reviewed, u) {
			continue
		}
		edits, signers := p.edits(), slices.Clone(p.taggers[u])
		if authorCounts {
			edits, signers = append(edits, t.commitEdits(p)...), append(signers, p.author)
		}
		for _, signer := range t.addSigners(u, edits, signers...) {
			t.tagChange(u, signer, p.base, p.reviewed, t.chance(60))
			p.taggers[u] = append(p.taggers[u], signer)
		}
	}
}

// tagChange approves the change of a unit from base to target. The tag may name the base as
// `jaco audit review` does, or with only a Base trailer. Some tags are pushed late.
func (t *team) tagChange(u unit, signer string, base, target *commit, namesBase bool) {
	t.counter++
	name := fmt.Sprintf("approve/%s/%d", u.scope(), t.counter)
	var signed *tag
	switch {
	case !namesBase:
		signed = t.signTag(name, signer, target, nil)
	case t.chance(50) && !slices.Contains(t.tips, target):
		signed = t.signMessage(name, signer, t.node.reviewMessage(u, base, target), target, base)
	default:
		signed = t.signTag(name, signer, target, base)
	}
	if t.chance(10) {
		t.unpushed = append(t.unpushed, signed)
	} else {
		t.pushTag(signed)
	}
}

// commitApproved adds a maintainer's commit to the branch. Other maintainers approve only that commit, if
// it needs them.
func (t *team) commitApproved(action string, files content) {
	parent, author := t.branch, pick(t.random, maintainers)
	t.push(t.save(action, author, files, parent))
	for _, u := range t.node.units {
		for _, signer := range t.addSigners(u, diff(parent.contentOf(u), t.branch.contentOf(u)), author) {
			t.tagChange(u, signer, parent, t.branch, true)
		}
	}
}

// build lets the bot set an image tag, where it may.
func (t *team) build() {
	root := "deployments/" + t.folder(t.branch.files) + "/"
	files := t.editFile(t.branch.files, root+"images.env", false)
	edits := diff(t.branch.files, files)
	forbidden := slices.ContainsFunc(t.unitsOf(edits), func(u unit) bool { return !t.node.meetsRules(u, edits, nil, bot) })
	if t.branch.files.hasPrefix(root) && !forbidden {
		t.push(t.save("build", bot, files, t.branch))
	}
}

// landRequest reviews a pull request and lands it in a random way. It must run if it merges cleanly.
func (t *team) landRequest(p *pullRequest) {
	if !t.diffMergesCleanly(p) && t.chance(60) {
		t.update(p)
		t.restartReview(p)
	}
	way := workflow(t.random.IntN(int(pullRebase) + 1))
	if t.policy.mergesOnly && t.commitsMergeCleanly(p) {
		way = mergeButton
	} else if t.policy.mergesOnly {
		way = pullRebase
	}
	if way == gitPull && p.head.contains(t.branch) { // there is nothing to pull
		way = localMerge
	}
	rebases := way == rebaseButton || way == pullRebase
	clean := t.diffMergesCleanly(p) && (!rebases || t.commitsMergeCleanly(p) && !t.revertsItself(p) && !t.mayRunInPart(p, way))
	authorCounts := t.commitsMergeCleanly(p) && t.keepsSignatures(p, way)
	if !clean || way == gitPull { // a node learns the order of the branch only from the commits that it accepts
		t.expectRunning()
	}
	t.approve(p, authorCounts)
	exercised := t.workflowsOf(p, way)
	t.landAs(way, p, t.merge(t.branch, p.head))
	if t.merged = append(t.merged, p); clean {
		t.expected = append(t.expected, exercised...)
	} else {
		t.endWait()
	}
}

// keepsSignatures reports whether the author's signatures count after a pull request has landed. After
// a squash or rebase by the forge, an eligible signer's tag must lead to the commits, and the author must
// have signed them all.
func (t *team) keepsSignatures(p *pullRequest, way workflow) bool {
	if way != squashButton && way != rebaseButton {
		return t.policy.combine || way == pullRebase || p.head == p.reviewed && p.base == p.fork
	}
	untagged := func(u unit) bool {
		hasTagger := func(e edit) bool {
			return slices.ContainsFunc(p.taggers[u], func(s string) bool { return slices.Contains(t.policy.ruleFor(u, e.line).signers, s) })
		}
		return !p.base.sameAs(p.reviewed, u) && !slices.ContainsFunc(u.editsOf(p.edits()), hasTagger)
	}
	if t.policy.combine {
		t.approve(p, true)
	}
	return t.policy.combine && !slices.ContainsFunc(t.node.units, untagged) &&
		!slices.ContainsFunc(t.between(t.branch, p.reviewed), func(c *commit) bool { return c.signer != p.author })
}

// landAs closes a pull request and brings it to the branch. A merge or squash gets the given files.
func (t *team) landAs(way workflow, p *pullRequest, files content) {
	onto := t.branch
	switch way {
	case squashButton:
		t.branch = t.save("squash of "+p.head.String(), t.forgeOrPerson(), files, onto)
	case rebaseButton:
		signer := t.forgeOrPerson()
		if t.policy.allowUnsigned {
			signer = unsigned
		}
		t.rebase(p.head, signer)
	case mergeButton:
		t.branch = t.save("merge", forge, files, onto, p.head)
	case localMerge:
		t.branch = t.save("merge", pick(t.random, maintainers), files, onto, p.head)
	case gitPull:
		t.branch = t.save("git pull", p.author, files, p.head, onto)
	default:
		t.rebase(p.head, p.author)
	}
	if t.branch != onto {
		t.recordLanding(p.head, onto)
		t.push(t.branch)
	}
	t.requests = slices.DeleteFunc(t.requests, func(open *pullRequest) bool { return open == p })
}

// addWaitingChange adds a commit by a signer who may not approve it, or only for staging. It returns its edits.
func (t *team) addWaitingChange() []edit {
	t.expectRunning()
	signer := pick(t.random, []string{t.forgeOrPerson(), "bob", stagingSigner})
	t.push(t.save("unapproved edit", signer, t.honestEdit(t.branch.files), t.branch))
	return additionsFirst(t.checked.files, t.branch.files)
}

// revertWaitingChange adds approved changes on top of a colleague's waiting change, and then reverts that
// change. The approved changes must run, unless they overlap it or the bot has made one of them.
func (t *team) revertWaitingChange() {
	waiting := t.addWaitingChange()
	top := t.branch
	for range 1 + t.random.IntN(2) {
		if t.chance(15) {
			t.build()
		} else {
			t.commitApproved("edit", t.honestEdit(t.branch.files))
		}
		if t.chance(30) {
			t.node.verify(t.branch)
		}
	}
	undo := additionsFirst(top.files, t.checked.files)
	clean := apart(top.files, undo, t.editsSince(top)) && !slices.ContainsFunc(t.between(top, t.branch), func(c *commit) bool { return c.signer == bot })
	blocked := slices.ContainsFunc(t.unitsOf(waiting), func(u unit) bool {
		return !top.sameAs(t.branch, u) && !t.node.meetsRules(u, u.editsOf(waiting), nil, top.signer)
	})
	t.commitApproved("revert of "+top.String(), t.branch.files.apply(undo...))
	if !clean || t.rules < signing.RulesRelease5 {
		t.endWait()
		return
	}
	if blocked {
		t.expected = append(t.expected, approvedRevert)
	}
	t.expectRunning()
}

// workAlone lets one maintainer make any changes, and merge her own branches. The oracle decides what must run.
func (t *team) workAlone() {
	t.expectRunning()
	t.soleSigner = pick(t.random, maintainers)
	side := t.change(t.branch)
	for t.chance(60) {
		t.push(t.change(t.branch))
	}
	t.node.verify(t.branch)
	t.land(side, t.resolve(t.branch, side))
	t.soleSigner = ""
	t.push(t.branch)
	t.node.verify(t.branch)
	if t.rules >= signing.RulesRelease5 && t.node.isOwnWork(t.checked, t.branch) {
		t.exercised = append(t.exercised, ownWork)
	}
	t.approveWaiting()
}
