// Package approvals tests the approval rules of package signing with random git histories.
//
// A history has people, a bot, a forge and unsigned commits, under a random trust policy with or
// without environments. They edit, revert, rename, merge, squash, rebase and tag, honestly or not.
// A node verifies the branch at random points, and its Position passes through JSON each time.
//
// The oracle shares no code with package signing, and does not predict its verdicts. Every line of
// every file is unique, and the oracle records the diff that each signer saw. It checks the content
// that the node approves against these properties:
//
//   - Enough eligible signers saw each added or removed line in a diff that they signed.
//   - No part of a signed diff runs without the rest, unless its signer or enough eligible signers
//     approved dropping the rest.
//   - An approval that was used or cancelled never counts again.
//   - A signature does not count if it was made on top of, or moves, a change that was never approved.
//   - A deployment runs if all of its changes are approved. Otherwise it is listed as pending.
//   - The wait ends when the eligible signers run the command in Pending.Command.
//   - Verifying a claim with only the tags in Verdict.Tags gives the same Position.
//
// JACO_HISTORIES sets the number of histories (default 300), and JACO_HISTORY the number of the
// first. A failure prints its history, and so does a run of a single history:
//
//	JACO_HISTORIES=1 JACO_HISTORY=1308 go test ./tests/sim/approvals -v -run TestHistories
package approvals
