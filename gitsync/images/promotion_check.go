package images

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// checkedCommits is the minimum number of commits that a promotion verifies in a long history.
const checkedCommits = 400

// promotionCheck checks that the tags to promote are approved in their environment. Nodes cannot
// check this, because a promotion is the bot's own change to the other environment.
//
// The bot does not know the cluster's state. It takes an old commit by a root signer as
// approved, and verifies the later commits as a node does.
type promotionCheck struct {
	repository Repository
	options    signing.Options
	source     *signing.Commit
	target     Target
}

func (c promotionCheck) run() error {
	start, err := c.findStart()
	if err != nil {
		return fmt.Errorf("read the history of %s: %w", c.target.file(), err)
	}
	if start == nil {
		return fmt.Errorf("cannot verify %s, because no commit by a root signer precedes %s; pass a later --revision", c.target, c.source.ID.Short())
	}
	for {
		verdict, err := c.verifyFrom(start)
		if err != nil {
			return fmt.Errorf("verify the history of %s: %w", c.target, err)
		}
		if err := c.checkUnit(verdict); err != nil {
			return err
		}
		refusal := verdict.Refusal
		if refusal == nil {
			return c.checkFileAccepted(verdict.Position.Commit, "it is not signed")
		}
		if refusal.Reason != signing.ReasonExpired {
			return c.checkFileAccepted(verdict.Position.Commit, refusal.Detail)
		}
		// Nodes may have accepted the commit before its key expired. Skip the commit, unless it wrote
		// the tags to promote.
		if start, err = signing.ReadCommit(c.repository, refusal.Chain); err != nil {
			return err
		}
		final, err := c.sameFile(start, c.source.ID)
		if err == nil && final {
			err = c.checkFileAccepted(verdict.Position.Commit, refusal.Detail)
		}
		if err != nil {
			return err
		}
	}
}

// findStart returns a commit by a root signer that is checkedCommits old, and that has another
// version of the target's file. In a shorter history, it returns the oldest commit by a root signer,
// or nil.
func (c promotionCheck) findStart() (*signing.Commit, error) {
	var ancestors []*signing.Commit
	depth := map[signing.Hash]int{c.source.ID: 0}
	for queue := []signing.Hash{c.source.ID}; len(queue) > 0; queue = queue[1:] {
		commit, err := signing.ReadCommit(c.repository, queue[0])
		if err != nil {
			return nil, err
		}
		if depth[commit.ID] >= checkedCommits {
			same, err := c.sameFile(commit, c.source.ID)
			if err != nil || !same && c.isByRootSigner(commit) {
				return commit, err
			}
		}
		ancestors = append(ancestors, commit)
		for _, parent := range commit.Parents {
			if _, seen := depth[parent]; !seen {
				depth[parent], queue = depth[commit.ID]+1, append(queue, parent)
			}
		}
	}
	for _, commit := range slices.Backward(ancestors) {
		if c.isByRootSigner(commit) {
			return commit, nil
		}
	}
	return nil, nil
}

// isByRootSigner reports whether a commit has a valid policy, and the signature of a root signer of
// that policy.
func (c promotionCheck) isByRootSigner(commit *signing.Commit) bool {
	trust, err := signing.LoadTrust(c.repository, commit.ID)
	if err != nil {
		return false
	}
	by, err := trust.SignerOf(commit, c.options.Now)
	return err == nil && slices.Contains(trust.Root, by.Signer)
}

// sameFile reports whether the target's file is equal in two commits.
func (c promotionCheck) sameFile(a *signing.Commit, other signing.Hash) (bool, error) {
	b, err := signing.ReadCommit(c.repository, other)
	if err != nil {
		return false, err
	}
	first, err := findEntry(c.repository, a.Tree, c.target.file())
	if err != nil {
		return false, err
	}
	second, err := findEntry(c.repository, b.Tree, c.target.file())
	return first == second, err
}

// verifyFrom returns the verdict on the source commit of a node that has approved everything at start.
func (c promotionCheck) verifyFrom(start *signing.Commit) (*signing.Verdict, error) {
	trust, err := signing.LoadTrust(c.repository, start.ID)
	if err != nil {
		return nil, err
	}
	position, computed, err := trust.PositionOfTree(c.repository, start.Tree, []string{c.target.Environment})
	if err != nil {
		return nil, err
	}
	position.Commit = start.ID
	options := c.options
	options.SkipUnreadableTags = true
	return signing.Verify(computed.Over(c.repository), position, c.source.ID, options)
}

// checkUnit returns an error if the target is blocked or lacks approvals.
func (c promotionCheck) checkUnit(verdict *signing.Verdict) error {
	if blocked := verdict.Position.Units[c.target.Folder].Blocked; blocked != nil {
		return fmt.Errorf("%s is not approved: %s", c.target, blocked.Message(c.target.Folder))
	}
	for _, p := range verdict.Pending {
		if p.Unit != c.target.Folder || len(p.Paths) == 0 {
			continue
		}
		if p.Command == "" {
			return fmt.Errorf("%s is not approved: %s", c.target, p.Reason)
		}
		return fmt.Errorf("%s is not approved: %s; to approve it, run: %s", c.target, p.Reason, verified.ApproveCommand(c.target.String()))
	}
	return nil
}

// checkFileAccepted returns an error if the target's file changes after the last accepted commit.
func (c promotionCheck) checkFileAccepted(accepted signing.Hash, reason string) error {
	same, err := c.sameFile(c.source, accepted)
	if err != nil || same {
		return err
	}
	return fmt.Errorf("%s is not approved, because the commit after %s is not accepted: %s; run `jaco status sync` for the remedy",
		c.target.file(), accepted.Short(), reason)
}
