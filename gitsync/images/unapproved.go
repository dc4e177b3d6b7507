package images

import (
	"fmt"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// A commit's signature approves the whole new version of each file that the commit changes. If the
// bot edited a file that holds another signer's unapproved lines, it would approve those lines too.
// The bot does not know the cluster's state, so it verifies the file's recent history itself.

// maxFileChanges limits how many earlier changes of a file are searched for the current content.
const maxFileChanges = 10

// fileChange is a commit that changes a file, compared with its first parent.
type fileChange struct {
	commit *signing.Commit
	entry  signing.TreeEntry // zero if the commit deletes the file
}

// lastChange returns the newest change of a file among a commit and its first-parent ancestors. The
// result's commit is nil if the file has not existed since its folder was created.
func lastChange(src signing.Source, from *signing.Commit, file string) (fileChange, error) {
	entry, err := findEntry(src, from.Tree, file)
	if err != nil {
		return fileChange{}, err
	}
	commit := from
	for len(commit.Parents) > 0 {
		parent, err := signing.ReadCommit(src, commit.Parents[0])
		if err != nil {
			return fileChange{}, err
		}
		folder, err := findEntry(src, parent.Tree, path.Dir(file))
		if err != nil {
			return fileChange{}, err
		}
		if folder.Mode != signing.ModeTree {
			break
		}
		before, err := findEntry(src, folder.ID, path.Base(file))
		if err != nil || before != entry {
			return fileChange{commit, entry}, err
		}
		commit = parent
	}
	if entry.ID.IsZero() {
		return fileChange{}, nil
	}
	return fileChange{commit, entry}, nil
}

// approvalChecker finds unapproved changes for one attempt.
type approvalChecker struct {
	*Updater
	head *snapshot
}

// policies returns the environments whose rules can apply to a target. A folder without
// environments follows the rules of each cluster's first environment, which the bot does not know.
func (c approvalChecker) policies(t Target) []string {
	if t.Environment != "" {
		return []string{t.Environment}
	}
	return append([]string{""}, c.head.trust.Environments...)
}

// requirement returns the approvals that the target's file needs under an environment's rules.
func (c approvalChecker) requirement(t Target, environment string) signing.Requirement {
	return c.head.trust.In(environment).AlsoApproves(t.file(), t.file(), signing.Unit{}, c.Now())
}

// checkEdit returns an error if the signer's commit would approve someone else's unapproved change
// of the target's file.
func (c approvalChecker) checkEdit(t Target, signer string) error {
	for _, environment := range c.policies(t) {
		if slices.Contains(c.requirement(t, environment).Eligible, signer) {
			if err := c.checkApproved(c.head.commit, t, environment, signer); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkApproved returns an error unless the target's file at a commit is approved under an
// environment's rules, or was written by the given signer. Pass "" to require approval in any case.
func (c approvalChecker) checkApproved(at *signing.Commit, t Target, environment, signer string) error {
	newest, err := lastChange(c.Repository, at, t.file())
	if err != nil {
		return fmt.Errorf("read the history of %s: %w", t.file(), err)
	}
	if newest.commit == nil {
		return nil
	}
	if by, err := c.head.trust.SignerOf(newest.commit, c.Now()); err == nil && len(newest.commit.Parents) == 1 {
		needs := c.requirement(t, environment)
		if by.Signer == signer || needs.Need == 1 && slices.Contains(needs.Eligible, by.Signer) {
			return nil
		}
	}
	// A revert needs no approval, so an earlier commit may have introduced the approved content.
	change := newest
	for n := 0; n < maxFileChanges && change.commit != nil; n++ {
		if len(change.commit.Parents) == 0 {
			if change.entry == newest.entry && n == 0 {
				return nil // the file is as old as the repository
			}
			break
		}
		parent, err := readSnapshot(c.Repository, change.commit.Parents[0])
		if err != nil {
			return err
		}
		if change.entry == newest.entry {
			if approved, err := c.approvedSince(parent, at, t, environment, n == 0); approved || err != nil {
				return err
			}
		}
		if change, err = lastChange(c.Repository, parent.commit, t.file()); err != nil {
			return fmt.Errorf("read the history of %s: %w", t.file(), err)
		}
	}
	return fmt.Errorf("commit %s changed %s and is not approved, and the bot's signature would approve it; "+
		"run `jaco status sync` for the approval command, or commit the correct file with the key of an eligible signer", newest.commit.ID.Short(), t.file())
}

// checkProposals returns an error if the target's file at a commit still holds a forge's unapproved
// change. A later edit by an eligible signer passes checkApproved, but does not approve that change.
func (c approvalChecker) checkProposals(at *signing.Commit, t Target) error {
	forges, from := c.head.trust.Proposers(), at
	for n := 0; n < maxFileChanges && len(forges) > 0; n++ {
		change, err := lastChange(c.Repository, from, t.file())
		if err != nil {
			return fmt.Errorf("read the history of %s: %w", t.file(), err)
		}
		if change.commit == nil || len(change.commit.Parents) == 0 {
			break
		}
		parent, err := readSnapshot(c.Repository, change.commit.Parents[0])
		if err != nil {
			return err
		}
		from = parent.commit
		if by, err := c.head.trust.SignerOf(change.commit, c.Now()); err != nil || !slices.Contains(forges, by.Signer) {
			continue
		}
		approved, err := c.approvedSince(parent, at, t, t.Environment, true)
		if err == nil && !approved {
			err = fmt.Errorf("commit %s proposed a change of %s that is not approved; run `jaco status sync` for the approval command", change.commit.ID.Short(), t.file())
		}
		return err
	}
	return nil
}

// approvedSince reports whether a node that had approved everything at base would approve the
// target's file at tip. If "direct" is set, a refused commit after the first commit of that range
// does not count against the file.
func (c approvalChecker) approvedSince(base *snapshot, tip *signing.Commit, t Target, environment string, direct bool) (bool, error) {
	if base.trust == nil {
		return direct, nil // the file is as old as the trust policy
	}
	var pinned []string
	if environment != "" {
		pinned = []string{environment}
	}
	position, computed, err := base.trust.PositionOfTree(c.Repository, base.commit.Tree, pinned)
	if err != nil {
		return false, fmt.Errorf("read commit %s: %w", base.commit.ID.Short(), err)
	}
	position.Commit = base.commit.ID
	verdict, err := signing.Verify(computed.Over(c.Repository), position, tip.ID, signing.Options{Now: c.Now(), Branch: c.Branch, Tags: c.Repository.Tags(), SkipUnreadableTags: true})
	if err != nil {
		return false, fmt.Errorf("verify the history of %s: %w", t.file(), err)
	}
	if verdict.Refusal != nil && (!direct || verdict.Position.Commit == base.commit.ID) {
		return false, nil
	}
	if verdict.Position.Units[t.Folder].Blocked != nil {
		return false, nil
	}
	return !slices.ContainsFunc(verdict.Pending, func(p signing.Pending) bool { return slices.Contains(p.Paths, t.file()) }), nil
}
