package review

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// MergeStyle is a way in which a pull request can reach the branch.
type MergeStyle string

// The merge styles, strictest first. The values appear in JSON.
const (
	Squash      MergeStyle = "squash"
	ForgeMerge  MergeStyle = "merge-commit"
	FastForward MergeStyle = "fast-forward"
	LocalMerge  MergeStyle = "local-merge"
)

// String returns the style's name for a sentence, with its article.
func (s MergeStyle) String() string {
	return map[MergeStyle]string{
		Squash: "a squash merge", ForgeMerge: "a merge commit", FastForward: "a fast-forward push", LocalMerge: "a merge commit that the author signs",
	}[s]
}

// PullRequest is a commit that is not on the branch yet.
type PullRequest struct {
	Head signing.Hash
	// Earlier lists the other commits of the pull request.
	Earlier []signing.Hash
	// Tree is the result of merging Head with the branch.
	Tree signing.Hash
	// Branch is the name of the branch for git commands, such as "origin/main".
	Branch string
	// UpToDate is set if Head contains the tip of the branch.
	UpToDate bool
	// Conflicts is set if Tree has conflict markers.
	Conflicts bool
	// Direct is set if the author will push the commits without a forge.
	Direct bool
	// CommitKey is set if a signer will push Tree as one commit on top of the branch. It is the fingerprint of their key.
	CommitKey string
	// Stack is set if the pull request builds on another pull request.
	Stack *Stack
}

// Stack describes another pull request that has some of a pull request's commits. A tag approves a change from one content
// to another. Once the other pull request is merged, the branch no longer has the content from which the tags start.
type Stack struct {
	Other string // the other branch
	// Scopes lists the units that both the shared and the later commits change, by their names in tags.
	Scopes []string
	// IsBelow is set if the other branch is known to be the lower pull request. Otherwise it may also be the upper one, or a
	// branch that a cluster follows.
	IsBelow bool
}

// adjust corrects the outcome of a unit that tags would approve if the pull request were not stacked.
func (s *Stack) adjust(o *Outcome, folder, environment string) {
	if !slices.Contains(s.Scopes, folder) && !slices.Contains(s.Scopes, signing.QualifiedName(folder, environment)) {
		return
	}
	if !s.IsBelow {
		o.Effect = "is approved"
		o.Notes = append(o.Notes, "If the pull request is stacked on "+s.Other+", it will wait after that merge. Then rebase it, and review it again.")
		return
	}
	o.State = Waits
	o.Reason = "the pull request is stacked on " + s.Other + ", and its approvals may stop counting once that branch is merged"
	o.Notes = append(o.Notes, "Merge "+s.Other+" first. Then rebase this pull request, and review it again.")
}

// merge is one way to merge a pull request. The field planned is nil for a fast-forward.
type merge struct {
	style   MergeStyle
	planned *signing.PlannedMerge
}

// merges returns the ways to merge that a policy admits, strictest first. The list is never empty.
func (p *PullRequest) merges(src signing.Source, trust *signing.Trust, now time.Time) (merges []merge) {
	add := func(style MergeStyle, key string) {
		merges = append(merges, merge{style, &signing.PlannedMerge{Head: p.Head, Tree: p.Tree, Squash: style == Squash, Key: key}})
	}
	if p.CommitKey != "" {
		add(Squash, p.CommitKey)
		return merges
	}
	var proposer, forge string
	for _, s := range trust.Signers {
		if key := usableKey(trust, s.Name, now); s.Proposes {
			proposer = cmp.Or(proposer, key)
		} else if s.Class == signing.Forge {
			forge = cmp.Or(forge, key)
		}
	}
	if !p.Direct && (proposer != "" || trust.UnsignedWait) {
		add(Squash, proposer)
	}
	if key := cmp.Or(proposer, forge); !p.Direct && key != "" {
		add(ForgeMerge, key)
	}
	if p.UpToDate {
		return append(merges, merge{style: FastForward})
	}
	var author signing.Approval
	if head, err := signing.ReadCommit(src, p.Head); err == nil {
		author, _ = trust.SignerOf(head, now) // zero for an unsigned commit
	}
	if author.Key != "" || len(merges) == 0 {
		add(LocalMerge, author.Key)
	}
	return merges
}

// usableKey returns the fingerprint of a key with which a signer can sign, or "".
func usableKey(trust *signing.Trust, signer string, now time.Time) string {
	for _, s := range trust.Signers {
		for _, key := range s.Keys {
			if s.Name != signer {
				break
			}
			if _, err := trust.KeySigner(key.Fingerprint, now); err == nil {
				return key.Fingerprint
			}
		}
	}
	return ""
}
