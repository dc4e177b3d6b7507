package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
)

// verifyCommits verifies the commits between the cluster's accepted commit and HEAD, as the nodes
// would. It adds errors and warnings to the plan. It does nothing unless dir is the root of a
// repository. If strict is set, a commit that is unsigned or cannot be verified is an error, unless a merge may replace it.
func verifyCommits(ctx context.Context, dir string, head *gitHead, plan *preview.Plan, strict bool) error {
	if top, err := gitHash(ctx, dir, "rev-parse", "HEAD^{tree}"); err != nil || top != head.tree || plan.Against.IsZero() {
		return err
	}
	unverified := func(format string, args ...any) error {
		message := "commit signatures were not verified: " + fmt.Sprintf(format, args...)
		if strict {
			plan.Refused = append(plan.Refused, preview.Refusal{Reason: string(signing.ReasonUnsigned), Message: message})
		} else {
			plan.Warnings = slices.Insert(plan.Warnings, 0, message)
		}
		return nil
	}
	// Start at the merge base, because the branch may have forked before the accepted commit.
	base, err := gitHash(ctx, dir, "merge-base", plan.Against.String(), "HEAD")
	if err != nil {
		return unverified("this clone has no history between HEAD and commit %s, which cluster %s has accepted\n"+
			"Check that this is the right cluster (jaco bootstrap context ls), and run `git fetch`.\n"+
			"In a shallow clone, run `git fetch --unshallow`, or set `fetch-depth: 0` in CI.", plan.Against.Short(), cmp.Or(plan.ClusterID, plan.Cluster))
	}
	refusal, trust, err := verifyCommitRange(ctx, dir, head, base, time.Now())
	if err != nil {
		return unverified("%v", err)
	}
	if trust.Version != plan.TrustVersion {
		// After the merge, the nodes verify these commits with the current policy, which may list
		// different signers.
		return unverified("this branch forked at %s, which has the older version %d of trust.yaml\nMerge the accepted commit into this branch.",
			base.Short(), trust.Version)
	}
	if refusal == nil {
		return nil
	}
	message := fmt.Sprintf("commit %s: %s", refusal.Commit.Short(), refusal.Detail)
	if trust.UnsignedWait && !strict && refusal.Reason != signing.ReasonMalformed &&
		refusal.Reason != signing.ReasonTooLarge && refusal.Reason != signing.ReasonTampered {
		plan.Warnings = append(plan.Warnings, message+"\nThe deployments that this commit changes will wait for an approval tag.")
		return nil
	}
	if trust.FirstParent {
		plan.Warnings = append(plan.Warnings, message+"\nThe cluster accepts this commit only as part of a signed merge.")
		return nil
	}
	if forges := trust.Proposers(); len(forges) > 0 {
		plan.Warnings = append(plan.Warnings, message+"\nThe cluster accepts these changes only in a squash merge by "+strings.Join(forges, " or ")+".")
		return nil
	}
	plan.Refused = append(plan.Refused, preview.Refusal{Reason: string(refusal.Reason), Message: message +
		"\nIf the commit is yours, sign it before merging, with a key that trust.yaml lists. Do not sign someone else's commit: that approves it." +
		"\nIf the commit is already on the deployed branch, `jaco status sync` prints the repair."})
	return nil
}

// verifyCommitRange verifies the commits between base and HEAD. It returns the reason why a commit
// would be refused, or nil. It also returns the trust policy at base. Only defects of a commit
// itself count, such as a bad signature, because the plan already checks the changed files.
func verifyCommitRange(ctx context.Context, dir string, head *gitHead, base signing.Hash, now time.Time) (*signing.Refusal, *signing.Trust, error) {
	tree, err := gitHash(ctx, dir, "rev-parse", base.String()+"^{tree}")
	if err != nil {
		return nil, nil, err
	}
	trust, err := signing.LoadTreeTrust(head, tree)
	if err != nil {
		return nil, nil, fmt.Errorf("load the trust policy at commit %s: %w", base.Short(), err)
	}
	units, err := signing.UnitsOfTree(head, tree)
	if err != nil {
		return nil, nil, fmt.Errorf("read commit %s: %w", base.Short(), err)
	}
	verdict, err := signing.Verify(head, signing.Position{Commit: base, Units: units}, head.commit, signing.Options{Now: now})
	if err != nil {
		return nil, nil, fmt.Errorf("verify the commits since %s: %w", base.Short(), err)
	}
	if verdict.Refusal == nil {
		return nil, trust, nil
	}
	switch verdict.Refusal.Reason {
	case signing.ReasonTrust, signing.ReasonTrustPending, signing.ReasonNoTarget, signing.ReasonRewritten, signing.ReasonNoRule, signing.ReasonFoxtrot:
		refusal, err := firstUnsigned(ctx, dir, head, base, trust, now) // the verification has stopped early
		return refusal, trust, err
	case signing.ReasonUnsigned, signing.ReasonUnknownSigner, signing.ReasonBadSignature, signing.ReasonRevoked, signing.ReasonExpired,
		signing.ReasonMalformed, signing.ReasonMerge, signing.ReasonTooLarge, signing.ReasonTampered:
	}
	return verdict.Refusal, trust, nil
}

// firstUnsigned returns a refusal for the oldest commit since base whose signature does not count, or nil.
func firstUnsigned(ctx context.Context, dir string, head *gitHead, base signing.Hash, trust *signing.Trust, now time.Time) (*signing.Refusal, error) {
	ids, err := (&clone{dir: dir}).git(ctx, "rev-list", "--reverse", base.String()+".."+head.commit.String())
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
