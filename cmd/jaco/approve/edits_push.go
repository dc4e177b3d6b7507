package approve

import (
	"context"
	"errors"
	"fmt"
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

const allowTagsHint = "The git host must accept your tags below approve/."

// editsPusher signs and pushes a draft that the user has confirmed, and then updates the clone.
type editsPusher struct {
	session   *reviewSession
	workspace *workspace
	node      *rpc.Position // nil if no node is reachable
	draft     *editsDraft
	key       string      // the key whose outcome was shown, or ""
	renewals  []reviewTag // confirmed tags that go to the deployed branch with the commit
}

// push returns the commit if it has reached the deployed branch. It returns zero if the commit is on a branch for a
// pull request.
func (p *editsPusher) push(ctx context.Context) (signing.Hash, error) {
	w := p.workspace
	commit := p.draft.commit
	again := status.SignEditsCommand(commit.Message)
	for attempt := 1; ; attempt++ {
		id, err := p.sign(ctx, commit)
		if err != nil {
			return signing.Hash{}, err
		}
		if branch := w.featureBranch(ctx); branch != "" {
			return signing.Hash{}, p.propose(ctx, id, branch, id)
		}
		refusal := p.pushToDeployed(ctx, id)
		switch {
		case refusal == nil:
			return id, nil
		case errors.Is(refusal, localgit.ErrRejected):
			return signing.Hash{}, p.pushOwnBranch(ctx, commit, id)
		case errors.Is(refusal, localgit.ErrOnlyBranch):
			return signing.Hash{}, cli.WithHint(refusal, allowTagsHint+" Then run: "+reviewCommand)
		case w.branch.Commit == commit.Parent:
			return signing.Hash{}, cli.WithHint(refusal, "Your edits are still in the clone. To try again, run: "+again)
		case attempt == maxPushAttempts:
			return signing.Hash{}, cli.WithHint(refusal,
				"Other pushes keep moving the branch. To try again, run: "+again)
		}
		if err := p.checkOnlyImagesChanged(ctx); err != nil {
			return signing.Hash{}, err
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
	if err := p.draft.predict(key); err != nil {
		return id, err
	}
	p.session.showOutcomes(p.draft.group.tags, "With your signature")
	return id, nil
}

// pushToDeployed pushes a commit to the deployed branch, with the tags that it needs besides its signature. Unless the
// host has rejected the push, the workspace has the new head of the branch afterwards.
func (p *editsPusher) pushToDeployed(ctx context.Context, id signing.Hash) error {
	w := p.workspace
	isUseless := func(tag reviewTag) bool { return !tag.isNeeded || tag.outcome.cannotCount() }
	tags := slices.Concat(slices.DeleteFunc(slices.Clone(p.draft.group.tags), isUseless), p.renewals)
	lists := listTags(retarget(tags, id))
	if err := signTags(ctx, w.repo, lists); err != nil {
		return err
	}
	refusal := p.asCommitted(ctx, id, func() error { return pushToBranch(ctx, w.repo, id, w.branch.Name, lists) })
	if errors.Is(refusal, localgit.ErrRejected) {
		return refusal
	}
	if refusal != nil {
		w.repo.FetchAgain(ctx)
	}
	if err := w.fetch(ctx, p.node); err != nil {
		return errors.Join(refusal, err)
	}
	if refusal != nil && !w.repo.Contains(ctx, w.branch.Commit, id) { // a push can succeed although git fails
		return refusal
	}
	fmt.Fprintf(p.session.out, "Pushed %s to %s\n", id.Short(), w.branch.Name)
	p.updateClone(ctx, id)
	if errors.Is(refusal, localgit.ErrOnlyBranch) {
		return refusal
	}
	p.session.printPushed(lists)
	return nil
}

// asCommitted calls push. If the clone has a pre-push hook, the commit is checked out meanwhile, as it is after
// "git commit". Such a hook often reads HEAD, or stashes uncommitted edits before it scans the files.
func (p *editsPusher) asCommitted(ctx context.Context, id signing.Hash, push func() error) error {
	repo := p.workspace.repo
	if !localgit.HasHooks(ctx, repo.Dir, "pre-push") {
		return push()
	}
	commit, err := signing.ReadCommit(repo, id)
	if err != nil {
		return err
	}
	uninterrupted := context.WithoutCancel(ctx)
	if err := localgit.Checkout(uninterrupted, repo.Dir, p.draft.local, id); err != nil {
		return fmt.Errorf("check out the commit for the pre-push hook: %w", err)
	}
	p.draft.local.Parent = commit.Parents[0]
	p.draft.local.Edits = p.draft.commit.Edits
	pushErr := push()
	_, err = repo.Output(uninterrupted, "reset", "--soft", commit.Parents[0].String())
	return errors.Join(pushErr, err)
}

// retarget returns copies of approval tags that point to another commit with the same content.
func retarget(tags []reviewTag, commit signing.Hash) []reviewTag {
	tags = slices.Clone(tags)
	for i := range tags {
		tags[i].commit = commit
		tags[i].name = approvalTagName(tags[i].scope, commit, tags[i].infix)
	}
	return tags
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

// pushOwnBranch pushes the commit to a new branch, after the git host has rejected the deployed branch. The edits leave
// the working tree, so that the next change does not include them.
func (p *editsPusher) pushOwnBranch(ctx context.Context, commit localgit.Commit, id signing.Hash) error {
	branch := "jaco/" + id.Short()
	fmt.Fprintf(p.session.out, "The git host refuses a push to %s.\n", p.workspace.branch.Name)
	if err := p.propose(ctx, id, branch, commit.Parent); err != nil {
		return err
	}
	_, err := p.workspace.repo.Output(ctx, "branch", "--force", "--no-track", branch, id.String())
	return err
}

// propose pushes a commit to a branch for a pull request, moves the clone to the commit checkout, and prints the next
// step. It adds the author's tags, which keep the approval through a squash merge.
func (p *editsPusher) propose(ctx context.Context, id signing.Hash, branch string, checkout signing.Hash) error {
	s := p.session
	w := p.workspace
	forecaster, err := newPullRequestForecaster(ctx, w.repo, w.branch, id, p.node)
	if err != nil {
		return err
	}
	var tags []reviewTag
	needsLaterReview := false
	for _, tag := range retarget(p.draft.group.tags, id) {
		without := predictTag(forecaster, tag, "").outcomes[0]
		switch tag.outcome = predictTag(forecaster, tag, p.key); {
		case !tag.outcome.cannotCount() && !tag.isWithheld:
			tags = append(tags, tag)
		case without.State == review.Waits && len(without.Have) == 0:
			needsLaterReview = true
		}
	}
	lists, err := s.signGroup(ctx, forecaster, tags, p.key)
	if err != nil {
		return err
	}
	head := w.repo.Remote(ctx) + "/" + branch
	push := func() error { return pushToBranch(ctx, w.repo, id, branch, lists) }
	fork := localgit.PushRemoteOf(ctx, w.repo.Dir, branch)
	isToFork := fork != "" && fork != w.repo.Remote(ctx)
	if isToFork {
		head = id.Short() // the tags bring the commit to the other approvers
		push = func() error { return pushToFork(ctx, w.repo, id, fork, branch) }
	}
	if err := p.asCommitted(ctx, id, push); err != nil {
		hint := "Your edits are still in the clone. To choose a branch's name, first run: git switch -c NAME"
		if len(lists) > 0 && !isToFork {
			hint += "\n" + allowTagsHint
		}
		return cli.WithHint(err, hint)
	}
	fmt.Fprintf(s.out, "Pushed %s to the branch %s\n", id.Short(), review.Printable(branch))
	if !isToFork {
		s.printPushed(lists)
	} else if len(lists) == 0 || s.pushTags(ctx, lists) != nil { // git has printed the reason
		needsLaterReview = true
	}
	p.updateClone(ctx, checkout)
	fmt.Fprintf(s.out, "Open a pull request that merges it into %s.\n", w.branch.Name)
	if waiting := waitingOutcomes(slices.Concat(tags, p.draft.group.tags)); len(waiting) > 0 && !needsLaterReview {
		fmt.Fprintf(s.out, "To approve it, %s runs: jaco audit review --head %s --sign\n",
			awaitedSigner(waiting[0]), review.Printable(status.ShellName(head)))
	}
	if needsLaterReview {
		fmt.Fprintln(s.out, "After the merge, each approver runs:", reviewCommand)
	}
	return nil
}

// updateClone replaces the pushed edits in the clone with a commit. All other edits stay.
func (p *editsPusher) updateClone(ctx context.Context, to signing.Hash) {
	// An interrupt must not leave the index between two commits.
	if err := localgit.Checkout(context.WithoutCancel(ctx), p.workspace.repo.Dir, p.draft.local, to); err != nil {
		fmt.Fprintln(
			p.session.out,
			"Your clone keeps its files, because you have further edits in them. To update it, run:",
			status.PullCommand,
		)
	}
}
