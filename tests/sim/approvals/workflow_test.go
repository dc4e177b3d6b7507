package approvals

// workflow is a situation that the histories must exercise.
type workflow int

// In the workflows up to twoApprovals, a pull request ran without a further approval, although the branch
// had changed a file of that pull request. The first workflows are the ways to land a pull request.
const (
	squashButton workflow = iota
	rebaseButton
	mergeButton
	localMerge
	gitPull
	pullRebase
	updateBranch
	authorSignature
	lateTags
	forgeWithoutPropose
	oneApproval
	twoApprovals
	botBuild
	approvedRevert
	ownWork
	movedLine
	addedLine
	droppedPart
	replayAfterRevert
	removedBase
	workflowCount
)

func (w workflow) String() string {
	return [workflowCount]string{
		squashButton:        "one file combined by the squash button",
		rebaseButton:        "one file combined by the rebase button",
		mergeButton:         "one file combined by the merge button",
		localMerge:          "one file combined by a local merge",
		gitPull:             "one file combined by git pull",
		pullRebase:          "one file combined by git pull --rebase",
		updateBranch:        `one file combined after "update branch"`,
		authorSignature:     "one file combined with a signature that the forge has dropped",
		lateTags:            "one file combined with tags that were pushed after the merge",
		forgeWithoutPropose: "one file combined by a forge that may only merge",
		oneApproval:         "one file combined with one approval",
		twoApprovals:        "one file combined with two approvals",
		botBuild:            "a pull request runs after a build by the bot",
		approvedRevert:      "a change runs after an approved revert of the waiting change before it",
		ownWork:             "a signer works alone",
		movedLine:           "the forge moves an approved line",
		addedLine:           "the forge adds a line to an approved change",
		droppedPart:         "the forge drops a part of an approved change",
		replayAfterRevert:   "the forge lands an approved change again after its revert",
		removedBase:         "an ineligible signer removes the waiting change below an approved change",
	}[w]
}
