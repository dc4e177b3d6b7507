package plan

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// verifyCommits verifies the commits between the cluster's accepted commit and HEAD, as the nodes
// would. It adds errors and warnings to the plan. If strict is set, a commit that is unsigned or cannot
// be verified is an error, unless a merge may replace it.
func verifyCommits(ctx context.Context, repo *cli.Clone, node *rpc.Position, plan *dryrun.Plan, strict bool) {
	unverified := func(format string, args ...any) {
		message := "commit signatures were not verified: " + fmt.Sprintf(format, args...)
		if strict {
			plan.Refused = append(plan.Refused, dryrun.Refusal{Reason: string(signing.ReasonUnsigned), Message: message})
		} else {
			plan.SetWarnings(slices.Insert(plan.CodedWarnings(), 0, status.Warning{Code: status.CodePlanIncomplete, Message: message}))
		}
	}
	// Start at the merge base, because the branch may have forked before the accepted commit.
	base, err := localgit.ReadID(ctx, repo.Dir, "merge-base", plan.Against.String(), "HEAD")
	if err != nil {
		unverified("this clone has no history between HEAD and commit %s, which cluster %s has accepted\n"+
			"Check that this is the right cluster (jaco bootstrap context ls), and run `git fetch`.\n"+
			"In a shallow clone, run `git fetch --unshallow`, or set `fetch-depth: 0` in CI.", plan.Against.Short(), cmp.Or(plan.ClusterID, plan.Cluster))
		return
	}
	branch, err := repo.BranchAt(ctx, plan.Branch, base)
	if err != nil {
		unverified("%v", err)
		return
	}
	branch.Node = node
	refusal, trust, err := verifyCommitRange(ctx, repo, branch)
	if err != nil {
		unverified("%v", err)
		return
	}
	if trust.Version != plan.TrustVersion {
		// After the merge, the nodes verify these commits with the current policy, which may list
		// different signers.
		unverified("this branch forked at %s, which has the older version %d of trust.yaml\nMerge the accepted commit into this branch.",
			base.Short(), trust.Version)
		return
	}
	if refusal == nil {
		return
	}
	message := fmt.Sprintf("commit %s: %s", refusal.Commit.Short(), refusal.Detail)
	if trust.UnsignedWait && !strict && refusal.Reason != signing.ReasonMalformed &&
		refusal.Reason != signing.ReasonTooLarge && refusal.Reason != signing.ReasonTampered {
		plan.Warn(status.CodeUnsignedCommits, message+"\nThe deployments that this commit changes will wait for an approval tag.")
		return
	}
	if trust.FirstParent {
		plan.Warn(status.CodeUnsignedCommits, message+"\nThe cluster accepts this commit only as part of a signed merge.")
		return
	}
	if forges := trust.Proposers(); len(forges) > 0 {
		plan.Warn(status.CodeUnsignedCommits, message+"\nThe cluster accepts these changes only in a squash merge by "+strings.Join(forges, " or ")+".")
		return
	}
	plan.Refused = append(plan.Refused, dryrun.Refusal{Reason: string(refusal.Reason), Message: message +
		"\nIf the commit is yours, sign it before merging, with a key that trust.yaml lists. Do not sign someone else's commit: that approves it." +
		"\nIf the commit is already on the deployed branch, `jaco status sync` prints the repair."})
}

// verifyCommitRange verifies the commits between a branch's tip and HEAD. It returns the reason why a commit would be
// refused or would wait as unsigned, or nil. It also returns the trust policy at the tip. Only defects of a commit itself
// count, such as a bad signature, because the plan already checks the changed files.
func verifyCommitRange(ctx context.Context, repo *cli.Clone, branch *fleet.Branch) (*signing.Refusal, *signing.Trust, error) {
	verdict, trust, err := branch.VerifyAfter(repo.Commit)
	if err != nil {
		return nil, nil, err
	}
	base, now := branch.Tip, branch.Now()
	if verdict.Refusal == nil {
		isUnsigned := func(c signing.SignedCommit) bool { return c.Signer == "" }
		if verdict.Unsigned == nil && !slices.ContainsFunc(verdict.Commits, isUnsigned) {
			return nil, trust, nil
		}
		refusal, err := firstUnsigned(ctx, repo.Dir, repo.Head, base, trust, now)
		return refusal, trust, err
	}
	switch verdict.Refusal.Reason {
	case signing.ReasonTrust, signing.ReasonTrustPending, signing.ReasonNoTarget, signing.ReasonRewritten, signing.ReasonNoRule, signing.ReasonFoxtrot:
		refusal, err := firstUnsigned(ctx, repo.Dir, repo.Head, base, trust, now) // the verification has stopped early
		return refusal, trust, err
	case signing.ReasonUnsigned, signing.ReasonUnknownSigner, signing.ReasonBadSignature, signing.ReasonRevoked, signing.ReasonExpired,
		signing.ReasonMalformed, signing.ReasonMerge, signing.ReasonTooLarge, signing.ReasonTampered:
	}
	return verdict.Refusal, trust, nil
}

// firstUnsigned returns a refusal for the oldest commit since base whose signature does not count, or nil.
func firstUnsigned(ctx context.Context, dir string, head *localgit.Head, base signing.Hash, trust *signing.Trust, now time.Time) (*signing.Refusal, error) {
	ids, err := localgit.Output(ctx, dir, "rev-list", "--reverse", base.String()+".."+head.Commit.String())
	if err != nil {
		return nil, err
	}
	for text := range strings.FieldsSeq(ids) {
		id, _ := signing.ParseHash(text) // ReadCommit fails for the zero hash
		commit, err := signing.ReadCommit(head, id)
		if err != nil {
			return nil, err
		}
		if _, why := trust.SignerOf(commit, now); why != nil {
			return &signing.Refusal{Commit: id, Reason: signing.ReasonUnsigned, Detail: why.Error()}, nil //nolint:nilerr // the refusal has the error
		}
	}
	return nil, nil
}
