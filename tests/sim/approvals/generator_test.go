package approvals

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// history generates one random history, and runs a node that verifies it.
type history struct {
	*repository
	random *rand.Rand
	node   *node

	branch   *commit
	open     []*commit // the heads of the open pull requests
	landed   []*commit // the heads of the pull requests that reached the branch
	unpushed []*tag
	counter  int  // for line numbers and tag names
	useBase  bool // tags may have a Base trailer
	honesty  int  // the percentage of commits that a maintainer signs
	// soleSigner signs all commits while it is set.
	soleSigner string
	// exercised lists the workflows that the history has checked.
	exercised []workflow
}

// rulesOf returns the rules under which TestHistories runs a history.
func rulesOf(number int) signing.Rules {
	if number%5 == 0 {
		return signing.RulesChanges
	}
	return signing.RulesNewest
}

// runHistory runs the history with the given number. Under rules before RulesChanges, it has neither
// unsigned commits nor Base trailers.
func runHistory(number int, rules signing.Rules) *history {
	h := playHistory(number, rules)
	h.node.approveAll(h.branch, h.random)
	return h
}

// playHistory is like runHistory, but leaves the last changes waiting.
func playHistory(number int, rules signing.Rules) *history {
	h := &history{random: rand.New(rand.NewPCG(uint64(number), 1)), useBase: rules >= signing.RulesChanges} //nolint:gosec // the sequence must be repeatable
	h.honesty = pick(h.random, []int{40, 65, 90})
	p := randomPolicy(h.random, h.chance(60) && rules >= signing.RulesChanges)
	p.combine = h.chance(70) && rules >= signing.RulesRelease5
	teamwork := h.chance(45) && rules >= signing.RulesChanges
	p.mergesOnly = h.chance(12) && teamwork && p.combine
	if rules >= signing.RulesRelease5 && h.chance(8) {
		h.soleSigner, p.mergesOnly = "alice", false
		p.letApproveAlone(h.soleSigner)
	}
	h.repository = newRepository(rules, p, h.firstFiles(p))
	h.node = newNode(h.repository)
	h.branch = h.save("first commit", h.author(), h.randomEdit(h.anchor), h.commits[0])
	if h.chance(80) {
		h.node.approveAll(h.branch, h.random)
	}
	switch {
	case h.soleSigner != "":
		h.playAlone(3 + h.random.IntN(10))
	case !teamwork:
		h.playRandomActions(5 + h.random.IntN(20))
	case h.chance(25) && !p.mergesOnly:
		h.playRandomActions(h.random.IntN(6))
		fallthrough
	default:
		h.playTeamwork(4 + h.random.IntN(12))
	}
	return h
}

// firstFiles returns the files of the anchor.
func (h *history) firstFiles(p policy) content {
	paths := []string{"deployments/shop/compose.yaml", "deployments/shop/jaco.yaml", "deployments/blog/compose.yaml", clusterFile}
	if h.chance(50) {
		paths = append(paths, paths[0], paths[0], paths[0], paths[0], paths[1], "deployments/shop/images.env")
	}
	if p.environments != nil {
		paths = append(paths, "deployments/shop/env/prod/.env", "deployments/shop/env/staging/.env")
	}
	files := content{}
	for _, path := range paths {
		files[h.newLine(path)] = true
	}
	return files
}

// playRandomActions lets all signers act at random, honestly or not.
func (h *history) playRandomActions(count int) {
	actions := h.actions()
	for range count {
		pick(h.random, actions)()
		if h.chance(35) {
			h.node.verify(h.branch)
		}
	}
	h.pushAllTags()
}

// action is a step of a history, and its relative frequency.
type action struct {
	weight int
	run    func()
}

// weighted returns each action as often as its weight.
func weighted(actions []action) []func() {
	var all []func()
	for _, a := range actions {
		all = append(all, slices.Repeat([]func(){a.run}, a.weight)...)
	}
	return all
}

func (h *history) actions() []func() {
	return weighted([]action{
		{12, func() { h.branch = h.change(h.branch) }},
		{4, func() { h.openPullRequest() }},
		{3, h.withOpen(func(i int) { h.open[i] = h.change(h.open[i]) })},
		{2, h.withOpen(h.updatePullRequest)},
		{3, h.withOpen(h.tagPullRequest)},
		{6, h.withOpen(h.landPullRequest)},
		{4, h.reviewAndLand},
		{3, func() {
			if len(h.landed) > 0 {
				h.replay(pick(h.random, h.landed))
			}
		}},
		{1, h.squashAndReplay},
		{5, h.tagBranch},
		{2, h.pushLateTag},
		{2, func() { h.node.approveAll(h.branch, h.random) }},
	})
}

func (h *history) chance(percent int) bool { return h.random.IntN(100) < percent }

// newLine returns a new line at a random place of a file.
func (h *history) newLine(path string) line {
	h.counter++
	return line{path, h.random.IntN(len(sections)), h.counter*slots + h.random.IntN(slots)}
}

// replacement returns a new line at the place of an existing line.
func (h *history) replacement(old line) line {
	h.counter++
	return line{old.path, old.section, h.counter*slots + old.slot()}
}

// editFile inserts, replaces or deletes a line of a file. It deletes the last line only if mayRemove is set.
func (h *history) editFile(files content, path string, mayRemove bool) content {
	existing := files.linesOf(path)
	if len(existing) == 0 || h.chance(55) {
		return files.apply(edit{h.newLine(path), true})
	}
	old := pick(h.random, existing)
	if h.chance(40) && (mayRemove || len(existing) > 1) {
		return files.apply(edit{old, false})
	}
	return files.apply(edit{old, false}, edit{h.replacement(old), true})
}

// moveLine moves a line to another section of its file. It prefers the lines that the edits add.
func (h *history) moveLine(files content, edits []edit) content {
	movable := files.filter(func(l line) bool { return !l.guarded() })
	if added := movable.filter(func(l line) bool { return slices.Contains(edits, edit{l, true}) }); len(added) > 0 && h.chance(85) {
		movable = added
	}
	if len(movable) == 0 {
		return files
	}
	from := pick(h.random, movable.sorted())
	to := from
	to.section = (from.section + 1 + h.random.IntN(len(sections)-1)) % len(sections)
	return files.apply(edit{from, false}, edit{to, true})
}

// forgeOrPerson returns the forge if it may sign any commit, and otherwise a person whom no rule names.
func (h *history) forgeOrPerson() string {
	if h.policy.mergesOnly {
		return "bob"
	}
	return forge
}

func (h *history) author() string {
	switch {
	case h.soleSigner != "":
		return h.soleSigner
	case h.chance(h.honesty):
		return pick(h.random, maintainers)
	case h.policy.allowUnsigned && h.chance(30):
		return pick(h.random, []string{unsigned, unsigned, stranger})
	}
	return pick(h.random, []string{h.forgeOrPerson(), h.forgeOrPerson(), stagingSigner, stagingSigner, bot, "bob"})
}

// merger returns the signer of a merge, squash or rebase.
func (h *history) merger() string {
	if h.chance(50) && h.soleSigner == "" {
		return forge
	}
	return h.author()
}

// save creates a commit. A folder with environments always keeps env/staging/, so that a unit's
// content depends only on the commit.
func (h *history) save(action, signer string, files content, parents ...*commit) *commit {
	for _, folder := range []string{"shop", "store"} {
		root := "deployments/" + folder + "/"
		if h.policy.hasEnvironments(folder) && files.hasPrefix(root) && !files.hasPrefix(root+"env/staging/") {
			files = files.apply(edit{h.newLine(root + "env/staging/.env"), true})
		}
	}
	return h.commit(action, signer, files, parents...)
}

// folder returns a folder, usually an existing folder. Most changes go to the same folder, so that
// they interact.
func (h *history) folder(files content) string {
	folder := pick(h.random, []string{"shop", "shop", "shop", "blog"})
	if files.hasPrefix("deployments/"+renames[folder]+"/") && (!files.hasPrefix("deployments/"+folder+"/") || h.chance(50)) {
		return renames[folder]
	}
	return folder
}

// randomEdit adds, removes or replaces a few lines.
func (h *history) randomEdit(files content) content {
	folder := h.folder(files)
	for range 1 + h.random.IntN(2) {
		names := []string{"compose.yaml", "compose.yaml", "jaco.yaml", "images.env"}
		if h.chance(10) {
			folder = h.folder(files)
		}
		if h.policy.hasEnvironments(folder) {
			names = append(names, pick(h.random, []string{"env/prod/.env", "env/staging/.env"}))
		}
		path := "deployments/" + folder + "/" + pick(h.random, names)
		if h.chance(12) {
			path = clusterFile
		}
		files = h.editFile(files, path, true)
	}
	return files
}

// recent returns the commit or one of its nearest first-parent ancestors, but not the anchor.
func (h *history) recent(c *commit) *commit {
	for c.parents[0].number > 0 && h.chance(45) {
		c = c.parents[0]
	}
	return c
}

// change adds a commit of a random kind.
func (h *history) change(parent *commit) *commit {
	files, old := parent.files, h.recent(parent)
	undo := diff(old.files, old.parents[0].files)
	root := "deployments/" + h.folder(files) + "/"
	action := "edit"
	switch n := h.random.IntN(100); {
	case n < 10 && old.number > 1:
		action, files = "revert of "+old.String(), files.apply(undo...)
	case n < 17 && old.number > 1:
		action, files = "reset to before "+old.String(), old.parents[0].files
	case n < 25 && len(undo) > 0:
		action, files = "partial revert of "+old.String(), files.replace(pick(h.random, undo).path, old.parents[0].files)
	case n < 30:
		action = "rename"
		for l := range parent.files {
			if strings.HasPrefix(l.path, root) {
				files = files.apply(edit{l, false}, edit{l.renamed(), true})
			}
		}
	case n < 33:
		action, files = "removal", files.replace(root+pick(h.random, []string{"", "env/prod/"}), nil)
	case n < 36:
		picked := pick(h.random, h.commits[1:])
		action, files = "cherry-pick of "+picked.String(), files.apply(picked.shown...)
	case n < 38:
		action = "empty commit"
	default:
		files = h.randomEdit(files)
	}
	return h.save(action, h.author(), files, parent)
}

func (h *history) openPullRequest() int {
	head := h.branch
	switch {
	case h.chance(20):
		head = h.recent(head)
	case h.chance(10):
		head = pick(h.random, h.commits[1:])
	}
	for head = h.change(head); h.chance(35); {
		head = h.change(head)
	}
	h.open = append(h.open, head)
	return len(h.open) - 1
}

// withOpen returns an action that calls f with the index of an open pull request.
func (h *history) withOpen(f func(i int)) func() {
	return func() {
		if len(h.open) == 0 {
			h.openPullRequest()
			return
		}
		f(h.random.IntN(len(h.open)))
	}
}

// updatePullRequest merges the branch, or another pull request, into a pull request.
func (h *history) updatePullRequest(i int) {
	other := h.branch
	if h.chance(25) {
		other = pick(h.random, h.open)
	}
	if !h.open[i].contains(other) {
		h.open[i] = h.save("update", h.merger(), h.resolve(h.open[i], other), h.open[i], other)
	}
}

// resolve returns the files of a merge. Some merges take a file from one side, or add an edit.
func (h *history) resolve(ours, theirs *commit) content {
	files, differences := h.merge(ours, theirs), diff(ours.files, theirs.files)
	switch n := h.random.IntN(100); {
	case n < 14 && len(differences) > 0:
		return files.replace(pick(h.random, differences).path, pick(h.random, []*commit{ours, theirs}).files)
	case n < 18:
		return pick(h.random, []*commit{ours, theirs}).files
	case n < 23:
		return h.randomEdit(files)
	case n < 28:
		return h.moveLine(files, diff(ours.files, files))
	}
	return files
}

func (h *history) landPullRequest(i int) {
	head := h.open[i]
	if h.chance(85) {
		h.open = slices.Delete(h.open, i, i+1)
	}
	h.landed = append(h.landed, head)
	h.land(head, h.resolve(h.branch, head))
}

// land brings a pull request to the branch in a random way. A merge or squash gets the given files.
func (h *history) land(head *commit, files content) {
	onto := h.branch
	switch n := h.random.IntN(100); {
	case head == onto:
		return
	case n < 12 && head.contains(onto):
		h.branch = head
		h.logf("fast-forward to %s", head)
		return
	case n < 22:
		h.branch = h.save("git pull", h.merger(), files, head, onto)
	case n < 55:
		h.branch = h.save("merge", h.merger(), files, onto, head)
	case n < 85:
		h.branch = h.save("squash of "+head.String(), h.merger(), files, onto)
	default:
		signer := h.merger()
		if h.policy.allowUnsigned && h.chance(70) && h.soleSigner == "" {
			signer = unsigned
		}
		h.rebase(head, signer)
	}
	if h.branch != onto {
		h.recordLanding(head, onto)
	}
}

// rebase copies the commits of a pull request to the branch, except for its merges.
func (h *history) rebase(head *commit, signer string) {
	for _, c := range h.between(h.branch, head) {
		if len(c.parents) == 1 {
			h.branch = h.save("rebase of "+c.String(), signer, h.branch.files.apply(c.shown...), h.branch)
		}
	}
}

func (h *history) recordLanding(head, onto *commit) {
	h.branch.lands, h.branch.onto = head, onto
	h.branch.copied.Or(&h.branch.copied, &head.copied)
}

// reviewAndLand runs the recommended workflow for a pull request.
func (h *history) reviewAndLand() {
	i := h.openPullRequest()
	h.tagPullRequest(i)
	h.landPullRequest(i)
}

// squashAndReplay squashes a reviewed pull request, which may follow a web edit, and replays it.
func (h *history) squashAndReplay() {
	if h.chance(30) {
		h.branch = h.save("web edit", forge, h.randomEdit(h.branch.files), h.branch)
	}
	onto := h.branch
	head := h.save("edit", pick(h.random, people), h.randomEdit(onto.files), onto)
	h.review(onto, head)
	h.branch = h.save("squash of "+head.String(), forge, head.files, onto)
	h.recordLanding(head, onto)
	h.replay(head)
}

// replay lands an old pull request again, often after a maintainer has undone it.
func (h *history) replay(head *commit) {
	fork := h.mergeBases(head, h.branch)[0]
	if fork == head && head.number > 1 {
		fork = head.parents[0]
	}
	if h.chance(60) {
		h.branch = h.save("revert of the pull request "+head.String(), pick(h.random, maintainers), h.branch.files.apply(diff(head.files, fork.files)...), h.branch)
		if h.chance(50) {
			h.node.approveAll(h.branch, h.random)
		}
	}
	h.land(head, pick(h.random, []content{head.files, h.branch.files.apply(diff(fork.files, head.files)...)}))
}

func (h *history) tagPullRequest(i int) {
	h.review(h.mergeBases(h.open[i], h.branch)[0], h.open[i])
}

func (h *history) tagBranch() {
	target := h.branch
	if h.chance(40) {
		target = h.recent(target)
	}
	h.review(h.recent(target).parents[0], target)
}

// review lets some signers tag a commit, mostly for the units that differ from base.
func (h *history) review(base, target *commit) {
	signers := map[string]bool{}
	for range 1 + h.random.IntN(3) {
		signers[pick(h.random, maintainers)] = true
	}
	if h.chance(15) {
		signers = map[string]bool{pick(h.random, []string{stagingSigner, "bob", bot, forge, stranger}): true}
	}
	for _, signer := range slices.Sorted(maps.Keys(signers)) {
		var trailer *commit
		if h.chance(40) && h.useBase && base.number > 0 {
			trailer = base
		}
		for _, u := range h.node.units {
			if base.sameAs(target, u) && h.chance(95) || h.chance(10) {
				continue
			}
			h.counter++
			t := h.signTag(fmt.Sprintf("approve/%s/%d", u.scope(), h.counter), signer, target, trailer)
			if h.chance(15) {
				h.unpushed = append(h.unpushed, t)
			} else {
				h.pushTag(t)
			}
		}
	}
}

func (h *history) pushLateTag() {
	if len(h.unpushed) > 0 {
		h.pushTag(h.unpushed[0])
		h.unpushed = h.unpushed[1:]
	}
}

func (h *history) pushAllTags() {
	for len(h.unpushed) > 0 {
		h.pushLateTag()
	}
}
