package approve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// editsPusher signs and pushes a draft that the user has confirmed, and then updates the clone.
type editsPusher struct {
	workspace *workspace
	node      *rpc.Position // nil if no node is reachable
	draft     *editsDraft
	key       string // the key whose outcome was shown, or ""
	out       io.Writer
}

// push reports whether the commit has reached the deployed branch. Otherwise it is on a branch for a pull request.
func (p *editsPusher) push(ctx context.Context) (isOnBranch bool, err error) {
	w := p.workspace
	commit := p.draft.commit
	for attempt := 1; ; attempt++ {
		id, err := p.sign(ctx, commit)
		if err != nil {
			return false, err
		}
		if branch := w.featureBranch(ctx); branch != "" {
			if err := pushToBranch(ctx, w.repo, id, branch); err != nil {
				return false, err
			}
			p.updateClone(ctx, id)
			return false, p.propose(ctx, id, branch)
		}
		refusal := pushToBranch(ctx, w.repo, id, w.branch.Name)
		if err := w.fetch(ctx, p.node); refusal != nil && err != nil {
			return false, errors.Join(refusal, err)
		}
		switch {
		case refusal == nil || w.repo.Contains(ctx, w.branch.Commit, id): // a push can succeed although git fails
			fmt.Fprintf(p.out, "Pushed %s to %s\n", id.Short(), w.branch.Name)
			p.updateClone(ctx, id)
			return true, p.approveNewEnvironments(ctx, id)
		case w.branch.Commit == commit.Parent:
			return false, p.pushOwnBranch(ctx, commit, id, refusal)
		case attempt == maxPushAttempts:
			return false, cli.WithHint(refusal, "Other pushes keep moving the branch. Run the command again.")
		}
		if err := p.checkOnlyImagesChanged(ctx); err != nil {
			return false, err
		}
		commit.Parent = w.branch.Commit
	}
}

// sign creates the commit. If git has not used the expected key, it predicts the outcome again.
func (p *editsPusher) sign(ctx context.Context, commit localgit.Commit) (signing.Hash, error) {
	id, key, err := signCommit(ctx, p.draft.branch, commit)
	if err != nil || key == p.key {
		return id, err
	}
	p.key = key
	return id, p.draft.showOutcomes(p.out, key)
}

// approveNewEnvironments pushes the tags that a commit on the deployed branch needs besides its signature.
func (p *editsPusher) approveNewEnvironments(ctx context.Context, id signing.Hash) error {
	var tags []reviewTag
	for _, tag := range p.draft.group.tags {
		if tag.isNeeded && !tag.outcome.cannotCount() {
			tag.commit = id
			tag.name = approvalTagName(tag.scope, id, "")
			tags = append(tags, tag)
		}
	}
	if len(tags) == 0 {
		return nil
	}
	if err := signGroup(ctx, p.draft.branch, tags, p.key, p.out); err != nil {
		return cli.WithHint(err, "The commit is pushed. To approve its new environments, run: "+reviewCommand)
	}
	return nil
}

// checkOnlyImagesChanged returns an error unless the commits since the review only set image tags in unedited files.
func (p *editsPusher) checkOnlyImagesChanged(ctx context.Context) error {
	w := p.workspace
	shown := p.draft.commit
	changes, err := localgit.Diff(ctx, w.repo.Dir, shown.Parent, w.branch.Commit)
	if err != nil {
		return err
	}
	matters := func(change localgit.Edit) bool {
		isEdited := slices.ContainsFunc(shown.Edits, func(edit localgit.Edit) bool { return edit.Path == change.Path })
		return isEdited || path.Base(change.Path) != desired.ImagesFile
	}
	if slices.ContainsFunc(changes, matters) || !w.repo.Contains(ctx, w.branch.Commit, shown.Parent) {
		return cli.WithHint(
			fmt.Errorf("nothing was pushed, because %s has changed during the review", w.branch.Name),
			"Your edits are still in the clone. To see them on top of the new commits, run: "+
				status.SignEditsCommand(shown.Message),
		)
	}
	return nil
}

// pushOwnBranch pushes the commit to a new branch, after the git host has refused the deployed branch. The edits
// leave the working tree, so that the next change does not include them.
func (p *editsPusher) pushOwnBranch(ctx context.Context, commit localgit.Commit, id signing.Hash, refusal error) error {
	w := p.workspace
	branch := "jaco/" + id.Short()
	if pushToBranch(ctx, w.repo, id, branch) != nil {
		return refusal
	}
	printRefusal(p.out, w.branch.Name, refusal)
	if err := p.propose(ctx, id, branch); err != nil {
		return err
	}
	if _, err := w.repo.Output(ctx, "branch", "--force", "--no-track", branch, id.String()); err != nil {
		return err
	}
	p.updateClone(ctx, commit.Parent)
	return nil
}

// propose adds the author's approval to a pushed branch, and prints the next step. A tag keeps the approval through a
// squash merge.
func (p *editsPusher) propose(ctx context.Context, id signing.Hash, branch string) error {
	w := p.workspace
	fmt.Fprintf(p.out, "Pushed %s to the branch %s\n", id.Short(), review.Printable(branch))
	forecaster, err := newPullRequestForecaster(ctx, w.repo, w.branch, id, p.node)
	if err != nil {
		return err
	}
	var tags []reviewTag
	needsLaterReview := false
	for _, tag := range p.draft.group.tags {
		tag.commit = id
		tag.name = approvalTagName(tag.scope, id, "")
		without := predictTag(forecaster, tag, "").outcomes[0]
		switch tag.outcome = predictTag(forecaster, tag, p.key); {
		case !tag.outcome.cannotCount():
			tags = append(tags, tag)
		case without.State == review.Waits && len(without.Have) == 0:
			needsLaterReview = true
		}
	}
	if len(tags) > 0 {
		if err := signGroup(ctx, forecaster, tags, p.key, p.out); err != nil {
			return err
		}
	}
	fmt.Fprintf(p.out, "Open a pull request that merges it into %s.\n", w.branch.Name)
	if waiting := waitingOutcomes(slices.Concat(tags, p.draft.group.tags)); len(waiting) > 0 && !needsLaterReview {
		fmt.Fprintf(p.out, "To approve it, %s runs: jaco audit review --head %s --sign\n",
			awaitedSigner(waiting[0]), review.Printable(status.ShellName("origin/"+branch)))
	}
	if needsLaterReview {
		fmt.Fprintln(p.out, "After the merge, each approver runs:", reviewCommand)
	}
	return nil
}

// updateClone replaces the pushed edits in the clone with a commit. All other edits stay.
func (p *editsPusher) updateClone(ctx context.Context, to signing.Hash) {
	// An interrupt must not leave the index between two commits.
	if err := localgit.Checkout(context.WithoutCancel(ctx), p.workspace.repo.Dir, p.draft.local, to); err != nil {
		fmt.Fprintln(
			p.out,
			"Your clone keeps its files, because you have further edits in them. To update it, run:",
			status.PullCommand,
		)
	}
}
