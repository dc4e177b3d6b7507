package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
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
			if err := r.showOutcome(d, key); err != nil {
				return err
			}
			shownKey = key
		}
		outcome := d.predict(key)
		if d.staysOffBranch(outcome) {
			return r.pushApproval(ctx, d, commit, key, outcome)
		}
		refusal := pushToBranch(ctx, r.repo, commit, d.branch.Name)
		if refusal == nil {
			r.reportPush(d, commit, outcome)
			return nil
		}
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
			return r.pushPullRequest(ctx, d, commit, refusal)
		case attempt == maxPushAttempts:
			return cli.WithHint(refusal, "Other pushes keep moving the branch. Run the command again.")
		}
		d = next
	}
}

// pushTag pushes the approval of a release, as a tag on its signed commit.
func (r *releaser) pushTag(ctx context.Context, d *releaseDraft, commit signing.Hash) error {
	tag := d.group.tags[0]
	tag.name, tag.commit = approvalTagName(tag.scope, commit, ""), commit
	if _, err := pushTags(ctx, r.repo, []reviewTag{tag}, func([]signing.Hash) error { return nil }); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Pushed the tag %s\n", tag.name)
	return nil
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
	if r.isFollowed && r.cluster.Deployment(r.promotion.Target()) != nil { // the cluster lists the release
		next = reviewCommand
	}
	fmt.Fprintf(r.out, "The release reaches %s with its last approval. To give the next one, %s runs: %s\n",
		d.branch.Name, awaitedSigner(o), next)
	return nil
}

// finishAfterTag pushes a release if another signer has approved it during this review, and it now has all its
// approvals.
func (r *releaser) finishAfterTag(ctx context.Context, d *releaseDraft, key string) (isFinished bool, err error) {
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
	return true, r.push(ctx, next, key)
}

// pushPullRequest pushes a release to its own branch, after the git host has refused the deployed branch. The tag keeps the
// approval through a squash merge.
func (r *releaser) pushPullRequest(ctx context.Context, d *releaseDraft, commit signing.Hash, refusal error) error {
	branch := fmt.Sprintf("release/%s-%s-%s", r.promotion.Folder, r.promotion.To, commit.Short())
	if pushToBranch(ctx, r.repo, commit, branch) != nil {
		return refusal
	}
	printRefusal(r.out, d.branch.Name, refusal)
	if err := r.pushTag(ctx, d, commit); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Pushed the branch %s\nTo finish the release, merge that branch into %s with a pull request.\n", branch, d.branch.Name)
	return nil
}

func (r *releaser) reportPush(d *releaseDraft, commit signing.Hash, o review.Outcome) {
	fmt.Fprintf(r.out, "Pushed %s to %s\n", commit.Short(), d.branch.Name)
	if o.State == review.Waits {
		fmt.Fprintf(r.out, "The release waits. For the next step, run: jaco status %s\n", r.name())
		return
	}
	if r.isFollowed {
		r.released = []reviewTag{{scope: r.name(), outcome: tagOutcome{outcomes: []review.Outcome{o}},
			staysRolledBack: d.group.tags[0].staysRolledBack}}
		return
	}
	fmt.Fprintf(r.out, "To follow the result, run: jaco status %s --wait --revision %s\n", r.name(), commit.Short())
}
