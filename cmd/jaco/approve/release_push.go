package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// maxReleaseAttempts limits how often a release is signed again, because a bot has pushed meanwhile.
const maxReleaseAttempts = 5

// push signs a reviewed release, and pushes it. The parameter shownKey is the key whose outcome was shown, or "".
func (r *releaser) push(ctx context.Context, d *releaseDraft, shownKey string) error {
	for attempt := 1; ; attempt++ {
		commit, key, err := d.sign(ctx)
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
			r.printPushed(commit, d.branch.Name, outcome)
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
		case attempt == maxReleaseAttempts:
			return cli.WithHint(refusal, "Other pushes keep moving the branch. Run the command again.")
		}
		d = next
	}
}

// sign creates the release's commit, and returns it with the fingerprint of its key.
func (d *releaseDraft) sign(ctx context.Context) (id signing.Hash, key string, err error) {
	repo := d.branch.repo
	if id, err = d.commit.Sign(ctx, repo.Dir); err != nil {
		return id, "", cli.WithHint(err, signingHint)
	}
	commit, err := signing.ReadCommit(repo, id)
	if err != nil {
		return id, "", err
	}
	by, err := d.branch.trust.SignerOf(commit, time.Now())
	if err != nil {
		return id, "", cli.WithHint(fmt.Errorf("nothing was pushed, because trust.yaml does not accept your signature: %w", err), unknownKeyHint)
	}
	return id, by.Key, nil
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
	isRepeated := func(a review.ReleaseApproval) bool { return a.Signer == by.Signer && a.Images == string(d.commit.Data) }
	if slices.ContainsFunc(d.open, isRepeated) {
		fmt.Fprintln(r.out, "You have already approved this release.")
	} else if err := r.pushTag(ctx, d, commit); err != nil {
		return err
	} else if isFinished, err := r.finishAfterTag(ctx, d, key); isFinished || err != nil {
		return err
	}
	fmt.Fprintf(r.out, "The release reaches %s with its last approval. To give the next one, %s runs: %s\n",
		d.branch.Name, review.Printable(signing.AwaitedSigners(1, o.Eligible)), r.command(r.source))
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
	fmt.Fprintf(r.out, "The git host refuses a push to %s:\n", d.branch.Name)
	for line := range strings.Lines(refusal.Error()) {
		fmt.Fprintln(r.out, "  "+review.Printable(strings.TrimSpace(line)))
	}
	if err := r.pushTag(ctx, d, commit); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Pushed the branch %s\nTo finish the release, merge that branch into %s with a pull request.\n", branch, d.branch.Name)
	return nil
}

func (r *releaser) printPushed(commit signing.Hash, branch string, o review.Outcome) {
	fmt.Fprintf(r.out, "Pushed %s to %s\n", commit.Short(), branch)
	if o.State == review.Waits {
		fmt.Fprintf(r.out, "The release waits. For the next step, run: jaco status %s\n", r.name())
		return
	}
	fmt.Fprintf(r.out, "To follow the result, run: jaco status %s --wait --revision %s\n", r.name(), commit.Short())
}
