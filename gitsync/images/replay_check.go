package images

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// checkedCommits is the minimum number of commits that a replayCheck verifies in a long history.
const checkedCommits = 400

// replayCheck looks for the approval of a target's tags in the history. It takes an old commit by a root signer as approved,
// and verifies the later commits as a node does.
type replayCheck struct {
	repository Repository
	options    signing.Options
	source     *signing.Commit
	target     Target
}

// isApproved reports whether the history shows the approval. A cluster may have approved the tags even if it does not.
func (c replayCheck) isApproved() bool {
	start, err := c.findStart()
	for err == nil && start != nil {
		var verdict *signing.Verdict
		if verdict, err = c.verifyFrom(start); err != nil || c.waits(verdict) {
			return false
		}
		isAccepted, _ := c.sameFile(c.source, verdict.Position.Commit)
		if verdict.Refusal == nil || verdict.Refusal.Reason != signing.ReasonExpired {
			return isAccepted
		}
		// Nodes may have accepted the commit before its key expired. Skip the commit, unless it wrote the tags.
		if start, err = signing.ReadCommit(c.repository, verdict.Refusal.Chain); err != nil {
			return false
		}
		var isFinal bool
		if isFinal, err = c.sameFile(start, c.source.ID); isFinal && !isAccepted {
			return false
		}
	}
	return false
}

// approvedRevision returns the target's newest revision for which the history shows an approval, or zero.
func (c replayCheck) approvedRevision() signing.Hash {
	start, err := c.findStart()
	if err != nil || start == nil {
		return signing.Hash{}
	}
	verdict, err := c.verifyFrom(start)
	if err != nil || verdict.Position.Units[c.target.Folder].Tree.IsZero() {
		return signing.Hash{}
	}
	return cmp.Or(verdict.Position.Units[c.target.Folder].Revision, start.ID)
}

// findStart returns a commit by a root signer that is checkedCommits old, and that has another
// version of the target's file. In a shorter history, it returns the oldest commit by a root signer,
// or nil.
func (c replayCheck) findStart() (*signing.Commit, error) {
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
func (c replayCheck) isByRootSigner(commit *signing.Commit) bool {
	trust, err := signing.LoadTrust(c.repository, commit.ID)
	if err != nil {
		return false
	}
	by, err := trust.SignerOf(commit, c.options.Now)
	return err == nil && slices.Contains(trust.Root, by.Signer)
}

// sameFile reports whether the target's file is equal in two commits.
func (c replayCheck) sameFile(a *signing.Commit, other signing.Hash) (bool, error) {
	b, err := signing.ReadCommit(c.repository, other)
	if err != nil {
		return false, err
	}
	first, err := findEntry(c.repository, a.Tree, c.target.file())
	if err != nil {
		return false, err
	}
	second, err := findEntry(c.repository, b.Tree, c.target.file())
	return err == nil && first == second, err
}

// verifyFrom returns the verdict on the source commit of a node that has approved everything at start.
func (c replayCheck) verifyFrom(start *signing.Commit) (*signing.Verdict, error) {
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

// waits reports whether the target is blocked or lacks approvals.
func (c replayCheck) waits(verdict *signing.Verdict) bool {
	isPending := slices.ContainsFunc(verdict.Pending, func(p signing.Pending) bool { return p.Unit == c.target.Folder && len(p.Paths) > 0 })
	return isPending || verdict.Position.Units[c.target.Folder].Blocked != nil
}
