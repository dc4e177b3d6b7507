package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Sync describes how far the cluster is in sync with the fleet repository.
type Sync struct {
	Repo     string            `json:"repo"`
	Branch   string            `json:"branch"`
	State    cluster.SyncState `json:"state"`
	Reason   string            `json:"reason"`
	Code     Code              `json:"code,omitempty"`
	Head     string            `json:"head"`     // the newest known tip of the branch
	Accepted string            `json:"accepted"` // the last accepted commit
	Claim    uint64            `json:"claim"`
	Anchor   string            `json:"anchor"` // the initial trust policy's commit, from the answering node's trust store
	// Verifying is set while the answering node has not verified the log's newest claim. The status then compares
	// the records with an outdated desired state, so a deployment may wrongly appear failed or converged.
	Verifying bool `json:"verifying,omitempty"`
	// FetchedAt is null until the leader has contacted the remote. It is not stored in the log.
	FetchedAt *time.Time `json:"fetched_at"`
	Signers   []string   `json:"signers"` // signers of the accepted commit
	Pending   []Pending  `json:"pending"`
	Refused   []Refusal  `json:"refused"` // newest first
	// Invalid is set if the newest approved cluster.yaml cannot be parsed. The last valid version
	// remains in effect.
	Invalid *Invalid `json:"invalid"`
	// Outdated lists the running deployments, and cluster.yaml, if they are PolicyOutdated or
	// Suspect. Each entry includes the remedy.
	Outdated []Outdated `json:"outdated,omitempty"`
	// Releases lists the releases that wait outside the branch. They hold back no other change.
	Releases []ProposedRelease `json:"releases,omitempty"`
	// Tags lists the run and backup tags that are pending, or that finished since the last
	// accepted commit.
	Tags []Tag `json:"tags,omitempty"`
	// IgnoredTags lists the approval tags that do not count for a waiting change, and all tags without a
	// valid signature. OmittedIgnoredTags is the number of further tags.
	IgnoredTags        []IgnoredTag `json:"ignored_tags,omitempty"`
	OmittedIgnoredTags int          `json:"omitted_ignored_tags,omitempty"`
	// ImageTagsBy lists the rules of trust.yaml under which a forge may change image tags without
	// an approval.
	ImageTagsBy []signing.ImageTagRule `json:"image_tags_by,omitempty"`
}

// PendingOf returns the waiting change of a deployment, or nil.
func (s *Sync) PendingOf(deployment string) *Pending {
	if i := slices.IndexFunc(s.Pending, func(p Pending) bool { return p.Deployment == deployment }); i >= 0 {
		return &s.Pending[i]
	}
	return nil
}

// IgnoredTagsOf returns the ignored tags that concern the waiting change of a deployment or another unit.
// For "", it returns the tags that concern no waiting change.
func (s *Sync) IgnoredTagsOf(unit string) []IgnoredTag {
	var tags []IgnoredTag
	for _, tag := range s.IgnoredTags {
		if tag.Deployment == unit {
			tags = append(tags, tag)
		}
	}
	return tags
}

// Invalid describes an approved revision whose content is invalid.
type Invalid struct {
	Revision string `json:"revision"`
	Reason   string `json:"reason"` // includes file:line
	Code     Code   `json:"code,omitempty"`
}

// Pending describes a change that is waiting for approvals: a change to a deployment, to
// cluster.yaml or to the trust policy, or a reanchor.
type Pending struct {
	Deployment string   `json:"deployment"`
	Revision   string   `json:"revision"`
	Have       []string `json:"have"`
	Need       int      `json:"need"`
	Eligible   []string `json:"eligible"`
	Command    string   `json:"command"`
	Reason     string   `json:"reason"`
	Code       Code     `json:"code,omitempty"`
	// Review is the command that shows the change and approves it. It is empty if an approval tag would not help.
	Review string `json:"review,omitempty"`
	// Base is the approved revision with which Review compares, if there is one. BaseEnvironment is set if
	// that revision has files for the environment.
	Base            string `json:"base,omitempty"`
	BaseEnvironment string `json:"base_environment,omitempty"`
	// ProposedBy is the forge that proposed the change or a part of it.
	ProposedBy string `json:"proposed_by,omitempty"`
	// Unsigned lists the first commits without a valid signature that an approval would cover.
	Unsigned []string `json:"unsigned,omitempty"`
	// Invalid is set if the trust policy on the branch needs a new commit, and no approval would help.
	// Command then restores the policy in force, or is empty.
	Invalid bool `json:"invalid,omitempty"`
	// Patchable is set if the policy's version was not increased, which "jaco status trust --patch" fixes.
	Patchable bool `json:"patchable,omitempty"`
	// Withdrawal is set if unapproved image tags hold back other changes.
	Withdrawal *Withdrawal `json:"withdrawal,omitempty"`
}

// PendingGroup holds the waiting changes that one command reviews. They belong to the environments of one folder.
type PendingGroup struct {
	Folder  string
	Changes []Pending
}

// GroupPending groups waiting changes by folder. A change with another remedy than a review has its own group.
func (c *Cluster) GroupPending(pending []Pending) (groups []PendingGroup) {
	type key struct{ folder, alone string }
	keyOf := func(p Pending) key {
		folder, _ := signing.SplitUnitName(c.Environments, p.Deployment)
		if p.Review == "" || p.Withdrawal != nil {
			return key{folder, p.Deployment}
		}
		return key{folder: folder}
	}
	for _, changes := range groupBy(pending, keyOf) {
		groups = append(groups, PendingGroup{Folder: keyOf(changes[0]).folder, Changes: changes})
	}
	return groups
}

// NextStep returns the command that a signer should run for all of the group's changes, or "".
func (g PendingGroup) NextStep() string { return g.Changes[0].NextStep() }

// PendingLine is a commit that waits for the same reason in one or more deployments.
type PendingLine struct {
	Revision, Reason string
	Deployments      []string
}

// Lines returns each commit and reason of the group once.
func (g PendingGroup) Lines() (lines []PendingLine) {
	for _, same := range groupBy(g.Changes, func(p Pending) [2]string { return [2]string{p.Revision, p.Summary()} }) {
		line := PendingLine{Revision: same[0].Revision, Reason: same[0].Summary()}
		for _, p := range same {
			line.Deployments = append(line.Deployments, p.Deployment)
		}
		lines = append(lines, line)
	}
	return lines
}

// groupBy groups the items that have the same key, in the order of their first appearance.
func groupBy[T any, K comparable](items []T, key func(T) K) (groups [][]T) {
	index := map[K]int{}
	for _, item := range items {
		k := key(item)
		if _, found := index[k]; !found {
			index[k] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	return groups
}

// Withdrawal offers to remove unapproved image tags that hold back other changes of a deployment.
type Withdrawal struct {
	Promotions []Promotion `json:"promotions"` // oldest first
	Command    string      `json:"command"`
}

// Promotion is an unapproved change of only a deployment's images.env, from the commit Base to the commit Revision.
type Promotion struct {
	Base     string `json:"base"`
	Revision string `json:"revision"`
}

// Steps returns the explanation and the command. A nil Withdrawal has no steps.
func (w *Withdrawal) Steps() []Step {
	if w == nil || len(w.Promotions) == 0 {
		return nil
	}
	commits := fmt.Sprintf("commit %.12s", w.Promotions[0].Revision)
	if more := len(w.Promotions) - 1; more > 0 {
		commits += fmt.Sprintf(" and %d more", more)
	}
	return []Step{
		{Text: "The unapproved image tags of " + commits + " hold back the other changes."},
		{Text: "To deploy those changes without these tags", Command: w.Command},
	}
}

// Outdated is a deployment or cluster.yaml that remains in effect although the current trust policy
// would not accept it. If an approval tag cannot fix that, Command is empty and Reason describes
// the remedy.
type Outdated struct {
	Sync SyncAxis `json:"sync"` // AxisPolicyOutdated or AxisSuspect
	Pending
}

// Refusal describes a branch head that was refused.
type Refusal struct {
	Revision string    `json:"revision"` // the commit that failed verification
	Reason   string    `json:"reason"`
	At       time.Time `json:"at"`
	Head     string    `json:"head"`
	Code     string    `json:"code"`   // signing.Reason
	Advice   string    `json:"advice"` // how to fix it, including commands
}

// TagState is the progress of the work that a tag requested.
type TagState string

// The states of a tag.
const (
	TagPending TagState = "pending" // the work is queued or in progress
	TagDone    TagState = "done"
	TagFailed  TagState = "failed" // the tag was refused or expired, or its run failed
)

// Tag is the outcome of a run, backup, exec, restart or retry tag.
type Tag struct {
	Tag        string   `json:"tag"`
	Deployment string   `json:"deployment"`
	State      TagState `json:"state"`
	Reason     string   `json:"reason"`
	Code       Code     `json:"code,omitempty"`
}

// IgnoredTag is an approval tag or request tag that does not count.
type IgnoredTag struct {
	Tag string `json:"tag"`
	// Deployment is the Pending.Deployment of the waiting change that the tag concerns, or "".
	Deployment string `json:"deployment,omitempty"`
	// Signer is "" if no listed signer signed the tag.
	Signer string          `json:"signer,omitempty"`
	Code   signing.Ignored `json:"code"`
	Reason string          `json:"reason"`
}

// String names the tag, its signer and the reason.
func (t IgnoredTag) String() string {
	if t.Signer == "" {
		return fmt.Sprintf("tag %s has no valid signature: %s", t.Tag, t.Reason)
	}
	return fmt.Sprintf("tag %s by %s does not count: %s", t.Tag, t.Signer, t.Reason)
}
