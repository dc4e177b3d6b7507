package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// push signs a reviewed release, and pushes it. The parameter shownKey is the key whose outcome was shown, or "".
func (r *releaser) push(ctx context.Context, d *releaseDraft, shownKey string) error {
	for attempt := 1; ; attempt++ {
		commit, key, err := signCommit(ctx, d.branch, d.commit)
		if err != nil {
			return err
		}
		if key != shownKey {
			if err := r.checkOutcome(d, key); err != nil {
				return err
			}
			r.session.showOutcomes(d.group.tags, "With your approval")
			shownKey = key
		}
		outcome := d.predict(key)
		if d.staysOffBranch(outcome) {
			return r.pushApproval(ctx, d, commit, key, outcome)
		}
		refusal := pushToBranch(ctx, r.repo, commit, d.branch.Name, nil)
		switch {
		case refusal == nil:
			return r.reportPush(ctx, d, commit, outcome)
		case errors.Is(refusal, localgit.ErrRejected):
			return r.pushPullRequest(ctx, d, commit)
		}
		r.repo.FetchAgain(ctx)
		next, err := r.draft(ctx)
		switch {
		case err != nil:
			return errors.Join(refusal, err)
		case next == nil: // the other of two simultaneous approvers was faster
			r.printNothingToRelease()
			return nil
		case next.group.tags[0].change != d.group.tags[0].change:
			return fmt.Errorf("nothing was pushed, because %s has changed during the review; run the command again", r.name())
		case next.commit.Parent == d.commit.Parent:
			return refusal
		case attempt == maxPushAttempts:
			return cli.WithHint(refusal, "Other pushes keep moving the branch. Run the command again.")
		}
		next.commit.Message = d.commit.Message // the hooks have run
		d = next
	}
}

// signTag signs the approval of a release, as a tag on its signed commit.
func (r *releaser) signTag(ctx context.Context, d *releaseDraft, commit signing.Hash) ([]reviewTag, error) {
	tag := d.group.tags[0]
	tag.name = approvalTagName(tag.scope, commit, "")
	tag.commit = commit
	tags := []reviewTag{tag}
	return tags, signTags(ctx, r.repo, tags)
}

// pushTag pushes the approval of a release. If the cluster runs the release's environment, it waits until the cluster
// lists a release for it, or has accepted a newer commit.
func (r *releaser) pushTag(ctx context.Context, d *releaseDraft, commit signing.Hash) error {
	s := r.session
	tags, err := r.signTag(ctx, d, commit)
	if err != nil {
		return err
	}
	target := r.cluster.Deployment(r.promotion.Target())
	if err := s.pushTags(ctx, tags); err != nil || target == nil {
		return err
	}
	isSeen := func(st *status.Status) bool {
		isListed := func(p status.ProposedRelease) bool { return p.Deployment == target.Name }
		return slices.ContainsFunc(st.Sync.Releases, isListed) || st.Sync.Head != r.cluster.Status.Sync.Head
	}
	return cli.WithClient(s.global, func(client *rpc.Client) error {
		_, err := s.awaitTags(ctx, client, isSeen)
		return err
	})
}

// pushApproval approves a release that needs more signers, and leaves the branch unchanged.
func (r *releaser) pushApproval(ctx context.Context, d *releaseDraft, commit signing.Hash, key string, o review.Outcome) error {
	by, err := d.branch.trust.KeySigner(key, time.Now())
	if err != nil {
		return err
	}
	isRepeated := func(a review.ReleaseApproval) bool { return a.Signer == by.Signer && a.Images == d.images }
	if slices.ContainsFunc(d.open, isRepeated) {
		fmt.Fprintln(r.out, "You have already approved this release.")
	} else if err := r.pushTag(ctx, d, commit); err != nil {
		return err
	} else if isFinished, err := r.finishAfterTag(ctx, d, key); isFinished || err != nil {
		return err
	}
	next := r.command(r.source)
	if !r.session.yes && r.cluster.Deployment(r.promotion.Target()) != nil { // the cluster lists the release
		next = reviewCommand
	}
	fmt.Fprintf(r.out, "The release reaches %s with its last approval. To give the next one, %s runs: %s\n",
		d.branch.Name, awaitedSigner(o), next)
	return nil
}

// finishAfterTag pushes a release if another signer has approved it during this review, and it now has all its
// approvals.
func (r *releaser) finishAfterTag(ctx context.Context, d *releaseDraft, key string) (isFinished bool, err error) {
	r.repo.FetchAgain(ctx)
	next, err := r.draft(ctx)
	switch {
	case err != nil:
		return false, err
	case next == nil:
		r.printNothingToRelease()
		return true, nil
	case next.group.tags[0].change != d.group.tags[0].change, next.staysOffBranch(next.predict(key)):
		return false, nil
	}
	next.commit.Message = d.commit.Message // the hooks have run
	return true, r.push(ctx, next, key)
}

// pushPullRequest pushes a release to its own branch, after the git host has refused the deployed branch. The tag keeps the
// approval through a squash merge.
func (r *releaser) pushPullRequest(ctx context.Context, d *releaseDraft, commit signing.Hash) error {
	branch := fmt.Sprintf("release/%s-%s-%s", r.promotion.Folder, r.promotion.To, commit.Short())
	fmt.Fprintf(r.out, "The git host refuses a push to %s.\n", d.branch.Name)
	tags, err := r.signTag(ctx, d, commit)
	if err != nil {
		return err
	}
	if err := pushToBranch(ctx, r.repo, commit, branch, tags); err != nil {
		return err
	}
	r.session.printPushed(tags)
	fmt.Fprintf(r.out, "Pushed the branch %s\nTo finish the release, merge that branch into %s with a pull request.\n", branch, d.branch.Name)
	return nil
}

// reportPush waits until the cluster has seen a release's commit, and prints the next step.
func (r *releaser) reportPush(ctx context.Context, d *releaseDraft, commit signing.Hash, o review.Outcome) error {
	fmt.Fprintf(r.out, "Pushed %s to %s\n", commit.Short(), d.branch.Name)
	if err := r.session.awaitCommit(ctx, commit); err != nil {
		return err
	}
	switch {
	case o.State == review.Waits:
		fmt.Fprintf(r.out, "The release waits. For the next step, run: jaco status %s\n", r.name())
	case r.session.yes:
		fmt.Fprintf(r.out, "To follow the result, run: jaco status %s --wait --revision %s\n", r.name(), commit.Short())
	default:
		r.released = []reviewTag{{scope: r.name(), outcome: tagOutcome{outcomes: []review.Outcome{o}},
			staysRolledBack: d.group.tags[0].staysRolledBack}}
	}
	return nil
}
