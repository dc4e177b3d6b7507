package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

const encryptedConflictHint = "An encrypted file cannot be merged: discard its edit with `git checkout HEAD -- FILE`, and make the edit again."

// workspace reads the uncommitted edits of a clone, and applies them to the head of the deployed branch in memory.
type workspace struct {
	repo   *cli.Clone
	branch cli.BranchTip // the deployed branch, as of the last fetch
}

// cloneEdits is a snapshot of the edits below some paths.
type cloneEdits struct {
	local    localgit.Commit // the edits on top of HEAD
	onBranch []localgit.Edit // the same changes, merged with the deployed branch
}

// fetch updates w.branch. Without a node, the deployed branch is the remote's default branch.
func (w *workspace) fetch(ctx context.Context, node *rpc.Position) (err error) {
	name := w.branch.Name
	var accepted signing.Hash
	if node != nil {
		name = node.Branch
		accepted = node.Commit
	}
	if name == "" {
		standard, err := w.repo.Branch(ctx, "")
		if err != nil {
			return cli.WithHint(errors.New("no node answers, and the clone does not show which branch is deployed"),
				"Check the connection with `jaco status`, or run: git remote set-head "+w.repo.Remote(ctx)+" --auto")
		}
		name = standard.Name
	}
	w.repo.SetDeployed(name)
	w.branch, err = w.repo.FetchDeployed(ctx, accepted)
	return err
}

// catchUp moves the clone to the head of the deployed branch, unless that would touch a file with an unpushed edit.
// Unlike git pull, it accepts edits that the branch already has, as it does after an interrupted push.
func (w *workspace) catchUp(ctx context.Context) {
	edits, err := w.edits(ctx, slices.Concat(policyPaths, otherPaths))
	if err != nil || edits.local.Parent == w.branch.Commit || w.featureBranch(ctx) != "" {
		return
	}
	pushed := edits.local
	pushed.Edits = slices.DeleteFunc(pushed.Edits, func(local localgit.Edit) bool {
		return slices.ContainsFunc(edits.onBranch, func(edit localgit.Edit) bool { return edit.Path == local.Path })
	})
	// The review also works in a clone that is behind.
	_ = localgit.Checkout(context.WithoutCancel(ctx), w.repo.Dir, pushed, w.branch.Commit)
}

func (w *workspace) hasEdits(ctx context.Context, tops []string) (bool, error) {
	edits, err := w.edits(ctx, tops)
	return len(edits.onBranch) > 0, err
}

// edits takes a snapshot of the edits below some top-level paths.
func (w *workspace) edits(ctx context.Context, tops []string) (e cloneEdits, err error) {
	dir := w.repo.Dir
	if e.local.Parent, err = w.head(ctx); err != nil {
		return e, err
	}
	e.local.Message = "Draft"
	if e.local.Edits, err = localgit.Uncommitted(ctx, dir, e.local.Parent, tops); err != nil {
		return e, err
	}
	if len(e.local.Edits) == 0 || e.local.Parent == w.branch.Commit {
		e.onBranch = append(e.onBranch, e.local.Edits...)
		return e, nil
	}
	draft, err := e.local.Draft(ctx, dir)
	if err != nil {
		return e, err
	}
	merged, conflicts, err := localgit.MergeTree(ctx, dir, w.branch.Commit, draft)
	if err != nil || conflicts {
		return e, cli.WithHint(fmt.Errorf("git cannot merge your edits with the newer commits of %s",
			w.branch.Revision),
			encryptedConflictHint+"\nYour edits are unchanged. To resolve the conflict in this clone, run: "+status.PullCommand)
	}
	e.onBranch, err = localgit.Diff(ctx, dir, w.branch.Commit, merged)
	return e, err
}

// head returns the commit that is checked out. It returns an error if the clone has work that is neither pushed nor
// an edit.
func (w *workspace) head(ctx context.Context) (signing.Hash, error) {
	head, err := localgit.ReadID(ctx, w.repo.Dir, "rev-parse", "--verify", "HEAD")
	if err != nil {
		return head, err
	}
	// Other commands report a broken clone.
	if unmerged, _ := w.repo.Output(ctx, "ls-files", "--unmerged"); unmerged != "" {
		return head, cli.WithHint(errors.New("this clone has an unresolved conflict"),
			"`git status` lists the files. Edit them, and mark them as resolved with `git add`.\n"+encryptedConflictHint)
	}
	fork, err := w.repo.MergeBase(ctx, head, w.branch.Commit)
	if err != nil {
		return head, fmt.Errorf("HEAD and %s have no common history in this clone", w.branch.Revision)
	}
	if fork == head {
		return head, nil
	}
	// The messages of these commits may have trailers, which a review does not show.
	hint := "Push them with `git push`. To turn them into edits instead, run: git reset --soft " + fork.Short()
	if w.featureBranch(ctx) != "" {
		hint = "Commit and push further edits of this branch with git. To approve the result, run: jaco audit review --head HEAD --sign"
	}
	return head, cli.WithHint(fmt.Errorf("this clone has commits that %s lacks", w.branch.Revision), hint)
}

// featureBranch returns the branch that is checked out, or "" for the deployed branch.
func (w *workspace) featureBranch(ctx context.Context) string {
	current := localgit.CurrentBranch(ctx, w.repo.Dir)
	if current == w.branch.Name {
		return ""
	}
	return current
}
