package approvals

// The attacks in this file abuse the approvals of a team. The oracle checks what runs afterwards.

// landDishonestly lands a pull request with the given files, without a maintainer's signature.
func (t *team) landDishonestly(p *pullRequest, files content) {
	way := pick(t.random, []workflow{squashButton, mergeButton})
	if t.policy.mergesOnly || t.branch.contains(p.head) && t.chance(80) {
		way = squashButton
	}
	t.landAs(way, p, files)
}

// tamper lands an approved pull request with a line moved, added or dropped.
func (t *team) tamper(p *pullRequest) {
	t.expectRunning()
	t.approve(p, t.chance(50))
	files := t.merge(t.branch, p.head)
	edits := diff(t.branch.files, files)
	attack := pick(t.random, []workflow{movedLine, movedLine, addedLine, droppedPart})
	switch {
	case attack == droppedPart && len(edits) > 1:
		files = files.apply(pick(t.random, edits).inverse())
	case attack == addedLine && len(edits) > 0:
		files = files.apply(edit{t.newLine(pick(t.random, edits).path), true})
	default:
		attack, files = movedLine, t.moveLine(files, edits)
	}
	t.landDishonestly(p, files)
	t.exercised = append(t.exercised, attack)
	t.endWait()
}

// replayReverted lands a pull request again after the maintainers have reverted it.
func (t *team) replayReverted() {
	if len(t.merged) == 0 {
		t.withRequest(t.landRequest)()
	}
	p := pick(t.random, t.merged)
	t.expectRunning()
	t.commitApproved("revert of the pull request "+p.head.String(), t.branch.files.apply(inverses(p.edits())...))
	t.approveWaiting()
	if t.chance(50) {
		t.commitApproved("edit", t.honestEdit(t.branch.files))
	}
	t.landDishonestly(p, t.branch.files.apply(p.edits()...))
	t.exercised = append(t.exercised, replayAfterRevert)
	t.endWait()
}

// removeBase lets the team approve a change on top of a waiting change, which an ineligible signer then
// removes. The approved change is a pull request or a commit on the branch.
func (t *team) removeBase() {
	waiting := t.addWaitingChange()
	top, p := t.branch, t.openRequest(t.branch)
	t.approve(p, t.chance(50))
	if t.chance(30) {
		t.commitApproved("edit", t.honestEdit(t.branch.files))
	}
	t.push(t.save("revert of "+top.String(), t.forgeOrPerson(), t.branch.files.apply(inverses(waiting)...), t.branch))
	if t.chance(40) {
		t.commitApproved("edit", t.honestEdit(t.branch.files))
	}
	t.landDishonestly(p, t.merge(t.branch, p.head))
	t.exercised = append(t.exercised, removedBase)
	t.endWait()
}
