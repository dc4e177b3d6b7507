// Package signing verifies the signatures in a git history against a trust policy, and decides
// which changes are approved. It takes raw git objects and returns a verdict. It does not use the
// clock, the disk or the network, and keeps no state between calls.
//
// The package follows three rules:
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
// The files named legacy_*.go hold the rules before [RulesChanges], for verifying old claims.
package signing
