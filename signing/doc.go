// Package signing verifies the signatures in a git history against a trust policy, and decides
// which changes are approved. It takes raw git objects and returns a verdict. It does not use the
// clock, the disk or the network, and keeps no state between calls.
//
// The package follows three principles:
//   - Objects are verified exactly as received. They are decoded strictly and never re-encoded. The
//     signed payload is the raw object without its signature.
//   - Verification fails closed. Input that is not understood is refused with a reason, not
//     skipped.
//   - A verdict is final and identical on every node. An error is not a verdict: it usually means
//     that objects were missing, and the caller should retry.
//
// [Verify] walks the branch's mainline, which is the path of commits from the accepted commit to
// the tip. It handles one step at a time: a mainline commit and, for a merge, the side branch
// commits that it brings in. It checks the signature of each commit, then counts the approvals of
// each unit (a deployment, or cluster.yaml) and of the trust policy; see [Change] and
// [WaitingPolicy]. A bad commit stops the walk. A unit with too few approvals is pending, and does
// not block other units.
//
// # Reading order
//
// The packages gitobject, signature and linemerge do not depend on the trust policy, and can be
// audited separately. In this package, read:
//
//  1. verdict.go and change.go: the inputs, the results and the stored state.
//  2. rules.go: the behavior of each version of the rules.
//  3. trust.go: the valid signers, and the approvals that each path needs.
//  4. verify.go, mainline.go, change_step.go and verify_step.go: the walk, and the signer of each commit.
//  5. units_approve.go, change_evaluate.go and units_evaluate.go: the decision for one unit.
//  6. change_parts.go, change_merge.go and change_tags.go: the approvals of commits, merges and tags.
//  7. combine*.go, change_revert.go, change_moves.go and change_own.go: the details of rules 4 to 6 below.
//  8. policy_change.go and policy_suspend.go: changes of the trust policy.
//  9. change_unsigned.go, verify_vouch.go and verify_reanchor.go: the ways past a bad commit.
//
// Optional features have their own files: environment*.go and units_site.go, sections.go,
// image_tags*.go, promotion*.go and receipt*.go, units_reapprove.go, and request*.go.
//
// The files explain*.go, change_pending.go and ignored_tags.go describe a verdict for people, and
// change no [Position]. [Predict] and [Replay] run the verifier in a clone, for reviews. The files legacy_*.go hold the rules before [RulesChanges], for verifying
// old claims.
//
// # Approval rules
//
// The numbers are those of docs/reference/approval-rules.md. guards_test.go tests single conditions.
//
// Rule 1: each change needs its own approvals.
//   - Code: step.trackChanges, ChangePart.approvedUnder, Trust.satisfied, step.conclude
//   - Tests: TestDocumentedExample, TestMergedSignatures
//
// Rule 2: one waiting change holds back all later changes.
//   - Code: allApproved, changeList.assignSigners, tagMatcher.apply
//   - Tests: TestCommitDoesNotApproveWaitingLines, TestPullRequestTags
//
// Rule 3: signers of all waiting changes approve the whole difference.
//   - Code: changeList.commonSigners, history.differences
//   - Tests: TestDocumentedExample, TestReverts
//
// Rule 4: a complete revert cancels changes.
//   - Code: changeList.add, changeList.approve, changeList.markReverted, changeList.neededParts
//   - Tests: TestReverts, TestApprovedRevertReleasesLaterChanges, TestRevertDoesNotReleaseChangeOfBot
//
// Rule 5: an approval expires if the branch changes the content that it covers.
//   - Code with combine_approvals: proposal.check, tagMatcher.resolveCombined, step.combinedParts
//   - Tests: TestApprovedChangesCombine, TestCombinedChangeMustBeExact, TestCombinedApprovalCountsOnce,
//     TestApprovalOnAbandonedContentDoesNotCombine
//   - Code without it: tagMatcher.resolveHead, forks.contested, forks.forkedFromUnapproved
//   - Tests: TestPullRequestTags, TestMergedSignatures
//
// Rule 6: a signature approves only what its diff shows.
//   - Code: step.movesUnapproved, unitReader.switchesFiles, unitReader.followsRename,
//     tagMatcher.hidesLines, unexplained, hidesOthersLines
//   - Tests: TestMovedFiles, TestCommitApprovesOnlyVisibleFiles, TestMergeDoesNotApproveEditOfCopy,
//     TestTagOfRenameDoesNotApproveWaitingLines, TestMergeDoesNotApproveLinesThatNoCommitShows,
//     TestSignerDoesNotWaitForOwnMove
package signing
