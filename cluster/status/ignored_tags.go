package status

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/signing"
)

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

// reportedTags returns the list of the node that polls the repository.
func reportedTags(in Input) liveness.IgnoredTags {
	leader, meta := in.Soft.FromLeader, in.Snapshot.Meta()
	switch {
	case leader == nil || len(in.Soft.IgnoredTags.Tags) > 0:
		return in.Soft.IgnoredTags
	case meta == nil || meta.Repo.Owner == "" || meta.Repo.Owner == leader.Leader:
		return leader.IgnoredTags
	case meta.Repo.Owner == in.Soft.Node:
		return in.Soft.IgnoredTags // newer than this node's last heartbeat
	}
	return leader.Nodes[meta.Repo.Owner].IgnoredTags
}

// waits reports whether a change of the unit waits for approval.
func (s *Sync) waits(unit string) bool {
	return slices.ContainsFunc(s.Pending, func(p Pending) bool { return p.Deployment == unit })
}

// addIgnoredTags sets the ignored tags of the sync and of each deployment.
func addIgnoredTags(in Input, s *Status) {
	reported := reportedTags(in)
	s.Sync.OmittedIgnoredTags = reported.Omitted
	for _, tag := range reported.Tags {
		if tag.Unit == "" || s.Sync.waits(tag.Unit) { // the list can be older than this node's state
			s.Sync.IgnoredTags = append(s.Sync.IgnoredTags, IgnoredTag{Tag: tag.Name, Deployment: tag.Unit, Signer: tag.Signer, Code: tag.Code, Reason: tag.Reason})
		}
	}
	for i := range s.Deployments {
		s.Deployments[i].IgnoredTags = s.Sync.IgnoredTagsOf(s.Deployments[i].Name)
	}
}

// ignoredTagWarnings returns a warning about the tags that would matter now if they had a valid signature. These
// are approvals of a waiting change, and requests that have neither expired nor been handled.
func ignoredTagWarnings(in Input) causes {
	reported := reportedTags(in)
	if len(reported.Tags) == 0 {
		return nil
	}
	handled := map[string]bool{}
	for _, q := range in.Snapshot.TagRequests() {
		handled[q.Tag] = true
	}
	var current []liveness.IgnoredTag
	counted := map[string]bool{} // a tag can concern several deployments
	for _, tag := range reported.Tags {
		expired := !tag.CreatedAt.IsZero() && in.Now.Sub(tag.CreatedAt) > cluster.RunRequestAge
		openRequest := signing.RequestKindOf(tag.Name).Action != "" && !expired && !handled[tag.Name]
		if tag.Signer == "" && (tag.Unit != "" || openRequest) && !counted[tag.Name] {
			current, counted[tag.Name] = append(current, tag), true
		}
	}
	if len(current) == 0 {
		return nil
	}
	count := fmt.Sprintf("%d %s", len(current), cluster.OneOrMany(len(current), "tag is", "tags are"))
	if reported.Omitted > 0 {
		count = "at least " + count
	}
	return causes{{Code: CodeTagIgnored, Tag: current[0].Name, Message: fmt.Sprintf("%s ignored for lack of a valid signature by a signer in trust.yaml, such as %q: %s\n"+
		"Create tags with `git tag -s`. List the ignored tags with `jaco status sync -o wide`, and delete a tag with `git push --delete origin TAG`.",
		count, current[0].Name, current[0].Reason)}}
}
