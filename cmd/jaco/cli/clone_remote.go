package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// SetDeployed names the branch that the cluster follows. That branch selects the remote, and each fetch updates it.
func (c *Clone) SetDeployed(branch string) {
	if branch != c.deployed {
		c.deployed = branch
		c.remote = ""
	}
}

// Remote returns the name of the deployed branch's remote.
func (c *Clone) Remote(ctx context.Context) string {
	if c.remote == "" {
		c.remote = localgit.RemoteOf(ctx, c.Dir, c.deployed)
	}
	return c.remote
}

// TrackingRef returns the ref of the clone that follows a branch of the remote.
func (c *Clone) TrackingRef(ctx context.Context, branch string) string {
	return "refs/remotes/" + c.Remote(ctx) + "/" + branch
}

// Fetch updates the approval tags, the deployed branch and other branches, unless this run has already done so. It
// reports whether it has contacted the git host. A failure causes a warning, and makes predictions uncertain.
func (c *Clone) Fetch(ctx context.Context, others ...string) bool {
	branches := slices.DeleteFunc(append([]string{c.deployed}, others...), func(name string) bool { return name == "" })
	return c.fetcher.Fetch(ctx, c.Dir, c.Remote(ctx), slices.Compact(branches)...)
}

// FetchAgain is like Fetch, for a git host that is known to have changed.
func (c *Clone) FetchAgain(ctx context.Context) {
	c.fetcher.Expire()
	c.Fetch(ctx)
}

// FetchProposals is like Fetch, and also updates localgit.Proposals.
func (c *Clone) FetchProposals(ctx context.Context) {
	c.fetcher.WantsProposals = true
	c.Fetch(ctx)
}

// FetchUpstream fetches the upstream of the current branch, unless this run has already done so.
func (c *Clone) FetchUpstream(ctx context.Context) { c.fetcher.FetchUpstream(ctx, c.Dir) }

// FetchDeployed returns the head of the deployed branch. If the cluster has accepted a newer commit than an earlier
// fetch of this run has found, it fetches again. The commit may be zero.
func (c *Clone) FetchDeployed(ctx context.Context, accepted signing.Hash) (BranchTip, error) {
	isFresh := c.Fetch(ctx)
	tip, err := c.Branch(ctx, c.TrackingRef(ctx, c.deployed))
	mayBeBehind := !isFresh && !accepted.IsZero()
	if err == nil && mayBeBehind && !c.Contains(ctx, tip.Commit, accepted) {
		c.FetchAgain(ctx)
		tip, err = c.Branch(ctx, c.TrackingRef(ctx, c.deployed))
	}
	if err != nil {
		return tip, WithHint(fmt.Errorf("the clone has no branch %s of the remote %s", c.deployed, c.Remote(ctx)),
			"Check that this clone belongs to the fleet repository, and that `git fetch` works.")
	}
	return tip, nil
}

// FetchCommit parses a commit's full hash, and fetches if the clone does not have that commit.
func (c *Clone) FetchCommit(ctx context.Context, hash string) (signing.Hash, error) {
	id, err := signing.ParseHash(hash)
	if err != nil {
		return id, fmt.Errorf("the cluster's status names no valid commit: %w", err)
	}
	if _, err = signing.ReadCommit(c, id); errors.Is(err, signing.ErrNotFound) && !c.hasSearchedHost {
		c.hasSearchedHost = true
		c.FetchAgain(ctx)
		_, err = signing.ReadCommit(c, id)
	}
	if errors.Is(err, signing.ErrNotFound) {
		return id, WithHint(fmt.Errorf("the cluster names commit %s, which this clone does not have", id.Short()),
			"Check that the clone and the cluster belong to the same repository. "+
				"In a shallow clone, run `git fetch --unshallow`.")
	}
	return id, err
}

// Push sends refs to the remote, and records them in the clone as a fetch would. See localgit.Push for the errors.
func (c *Clone) Push(ctx context.Context, refs ...localgit.Ref) error {
	hasTagsForBranch := len(refs) > 1 && refs[0].Name == "refs/heads/"+c.deployed
	if err := localgit.Push(ctx, c.Dir, c.Remote(ctx), c.Messages(), hasTagsForBranch, refs...); err != nil {
		return err
	}
	var updates strings.Builder
	for _, ref := range refs {
		names := []string{ref.Name}
		if branch, isBranch := strings.CutPrefix(ref.Name, "refs/heads/"); isBranch {
			names = []string{c.TrackingRef(ctx, branch)}
		} else if name, isApproval := strings.CutPrefix(ref.Name, approvalRefs); isApproval {
			names = append(names, localgit.FetchedApprovals+name)
		}
		for _, name := range names {
			fmt.Fprintf(&updates, "update %s %s\n", name, ref.ID)
		}
	}
	_ = localgit.Feed(ctx, c.Dir, updates.String(), "update-ref", "--stdin") // the next fetch corrects the refs
	return nil
}
