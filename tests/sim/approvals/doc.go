// Package approvals tests the approval rules of package signing with random git histories.
//
// A history has people, a bot, a forge and unsigned commits, under a random trust policy with or
// without environments and combine_approvals. A node verifies the branch at random points, and its
// Position passes through JSON each time. Every fifth history runs under signing.RulesChanges, and
// the others under signing.RulesNewest. There are two kinds of history:
//
//   - Signers edit, revert, rename, merge, squash, rebase and tag at random, honestly or not.
//   - A team follows the manual, with several open pull requests. Now and then the forge moves, adds
//     or drops a line of an approved change, or lands the change again after its revert.
//
// The oracle shares no code with package signing, and does not predict its verdicts. A file is a list of
// sections, and a line is a unique text at a place in a section. The oracle records the diff that each
// signer saw, and checks the content that the node approves against these properties:
//
//   - Enough eligible signers saw each added or removed line in a diff that they signed, in the same section.
//   - Enough eligible signers signed a commit in which each line has the neighbours that it runs with.
//   - No part of a signed diff runs without the rest, unless its signer or enough eligible signers
//     approved dropping the rest.
//   - An approval that was used or cancelled never counts again.
//   - A signature does not count if it was made on top of, or moves, a change that was never approved.
//     A person's signature does count if enough eligible signers have reverted that change.
//   - A deployment runs if all of its changes are approved. Otherwise it is listed as pending.
//   - A team's change runs with the minimum of approvals if it merges cleanly, however it lands.
//   - A signer who may approve each of her commits alone does not wait, unless their diffs may hide lines
//     that are not known to be hers.
//   - The wait ends when the eligible signers run the command in Pending.Command.
//   - Verifying a claim with only the tags in Verdict.Tags gives the same Position.
//
// TestHistories logs how many histories have exercised each workflow, and the default run fails
// if a count is zero.
//
// JACO_HISTORIES sets the number of histories (default 300), and JACO_HISTORY the number of the
// first. A failure prints its history, and so does a run of a single history:
//
//	JACO_HISTORIES=1 JACO_HISTORY=1308 go test ./tests/sim/approvals -v -run TestHistories
package approvals
