package reposync

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// Evaluator adapts this node's verifier to gitsync.Judge.
type Evaluator struct {
	Verifier *verifier.Verifier
	// needsNewClaim reports whether the last claim (the log entry that states that a commit is
	// approved) must be proposed again. The field may be nil.
	needsNewClaim func() bool
	recipients    rpc.Recipients // may be nil
}

// Evaluate implements gitsync.Judge. It records the git objects that verification reads, because
// the other nodes need those objects as evidence. It first filters the tags down to the tags that
// count as approvals. The other nodes verify with the same tags, and the repository's old tags do
// not become evidence.
func (j Evaluator) Evaluate(ctx context.Context, src signing.Source, tip signing.Hash, tags []signing.Hash) (*gitsync.Evaluation, error) {
	src = j.Verifier.WithComputedTrees(src)
	var counted []signing.Hash
	var awaits *signing.Pending
	if len(tags) > 0 {
		var err error
		if counted, awaits, err = j.Verifier.CountedTags(src, tip, tags); err != nil {
			return nil, err
		}
	}
	if len(counted) > cluster.MaxClaimTags {
		return nil, fmt.Errorf("%d approval tags apply to this push, but the limit is %d: push the tags in smaller batches", len(counted), cluster.MaxClaimTags)
	}
	recorder := signing.NewRecorder(src)
	e, err := j.Verifier.Evaluate(recorder, tip, counted)
	if err != nil {
		return nil, err
	}
	if half, err := e.Halfway(src); err != nil || !half.IsZero() {
		if err != nil {
			return nil, err
		}
		return j.Evaluate(ctx, src, half, tags) // a later claim covers the tip
	}
	if e.Verdict.Refusal == nil || awaits == nil {
		awaits = e.WaitsFor() // tags on a pending change do not count yet, but show who has signed
	}
	refusal, unsigned := e.Verdict.Refusal, e.Verdict.Unsigned
	if reached := e.Verdict.Position.Commit; reached != tip && e.Moved() {
		// Verify only the accepted commits again, so that the later commits do not become evidence.
		recorder = signing.NewRecorder(src)
		if e, err = j.Verifier.Evaluate(recorder, reached, e.Tags()); err != nil {
			return nil, err
		}
	}
	computed := slices.SortedFunc(maps.Keys(e.Verdict.Computed), func(a, b signing.Hash) int { return bytes.Compare(a[:], b[:]) })
	return &gitsync.Evaluation{
		From: e.From.Commit, To: e.Verdict.Position.Commit, Moved: e.Moved() || j.needsNewClaim != nil && j.needsNewClaim(),
		Refusal: refusal, Unsigned: unsigned, WaitsFor: awaits, Token: e,
		Evidence: slices.Concat(recorder.IDs(), computed), Source: e.Verdict.Computed.Over(src),
	}, nil
}

// ProposedReleases implements gitsync.Judge.
func (j Evaluator) ProposedReleases(src signing.Source, e *gitsync.Evaluation, head signing.Hash, tags []signing.Hash) []signing.Pending {
	evaluation, ok := e.Token.(*verifier.Evaluation)
	if !ok {
		return nil
	}
	return review.ProposedReleases(src, evaluation.Verdict.Position, head, tags)
}

// Policies implements gitsync.Judge.
func (j Evaluator) Policies(src signing.Source, commits []signing.Hash) ([]gitsync.TagPolicy, error) {
	all, err := j.Verifier.Policies(j.Verifier.WithComputedTrees(src), commits)
	policies := make([]gitsync.TagPolicy, len(all))
	for i, trust := range all {
		policies[i] = gitsync.TagPolicy{Digest: trust.Digest, Signer: func(tag *signing.Tag) (string, error) { return j.Verifier.TagSigner(trust, tag) }}
	}
	return policies, err
}
