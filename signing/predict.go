package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Scenario is a history that continues with a merge and with tags that are not signed yet.
type Scenario struct {
	// From is the verification state to start from, and Tip is the newest real commit.
	From Position
	Tip  Hash
	// Merge is an optional commit on top of Tip.
	Merge *PlannedMerge
	Tags  []PlannedTag
	// ApprovePolicy adds a tag on the last commit for every root signer of the current and the new policy.
	ApprovePolicy bool
}

// PlannedMerge is the commit with which a pull request would reach the branch.
type PlannedMerge struct {
	Head, Tree Hash
	Squash     bool   // Head is not a parent of the commit
	Key        string // the fingerprint of the signing key, or "" for an unsigned commit
}

// PlannedTag is an approval tag that is not signed yet.
type PlannedTag struct {
	Name, Message string
	Commit        Hash
	Key           string // the fingerprint of the signing key
}

// Prediction is the result of verifying a Scenario. It approves nothing, and must only be displayed.
type Prediction struct {
	Verdict *Verdict
	// Trust is the policy in force at the end of the scenario.
	Trust *Trust
	// Tip is the last commit of the scenario. The repository does not have the commit of a PlannedMerge.
	Tip Hash
	// Source provides the repository's objects, the planned objects and the computed trees.
	Source Source

	planned plannedSource
	opts    Options // with the planned tags
}

// Predict verifies a scenario as a node would once its objects are signed and pushed. Options.Tags
// lists the real approval tags. The source need not have the computed trees of s.From.
func Predict(src Source, s Scenario, opts Options) (*Prediction, error) {
	objects, err := approvedTrees(src, s.From)
	if err != nil {
		return nil, err
	}
	p := scenarioBuilder{objects: objects, keys: plannedKeys{}, identity: fmt.Sprintf("jaco <jaco@invalid> %d +0000", opts.Now.Unix())}
	result := &Prediction{Tip: s.Tip, Source: objects.Over(src)}
	if s.Merge != nil {
		if result.Tip, err = p.addMerge(s.Tip, s.Merge); err != nil {
			return nil, err
		}
	}
	tags := s.Tags
	if s.ApprovePolicy {
		if tags, err = appendRootTags(slices.Clip(tags), result.Source, s, result.Tip, opts); err != nil {
			return nil, err
		}
	}
	opts.Tags, opts.SkipUnreadableTags = slices.Clip(opts.Tags), true
	for _, tag := range tags {
		id, err := p.addTag(tag)
		if err != nil {
			return nil, err
		}
		opts.Tags = append(opts.Tags, id)
	}
	planned := plannedSource{result.Source, p.keys}
	if result.Verdict, err = Verify(planned, s.From, result.Tip, opts); err != nil {
		return nil, err
	}
	maps.Copy(objects, result.Verdict.Computed)
	result.planned, result.opts = planned, opts
	result.Trust, err = result.Verdict.Position.Trust(planned)
	return result, err
}

// IgnoredTags returns the real and the planned tags that do not count; see the function IgnoredTags.
func (p *Prediction) IgnoredTags() ([]IgnoredTag, error) {
	at := p.Verdict.Position
	if p.Verdict.Unsigned != nil {
		at = p.Verdict.Unsigned.Position
	}
	return IgnoredTags(p.planned, at, p.opts)
}

// Pending returns the approvals that a unit still lacks, or nil.
func (p *Prediction) Pending(unit string) *Pending {
	all := p.Verdict.Pending
	if p.Verdict.Unsigned != nil {
		all = slices.Concat(p.Verdict.Unsigned.Pending, all)
	}
	if at := slices.IndexFunc(all, func(pending Pending) bool { return pending.Unit == unit }); at >= 0 {
		return &all[at]
	}
	return nil
}

// scenarioBuilder builds the objects of a scenario.
type scenarioBuilder struct {
	objects  Objects
	keys     plannedKeys
	identity string // the author, committer and tagger
}

func (p scenarioBuilder) add(kind ObjectType, text, key string) (Hash, error) {
	object := Object{Type: kind, Data: []byte(text)}
	id, err := HashObject(object)
	if p.objects[id] = object; key != "" {
		p.keys[id] = key
	}
	return id, err
}

func (p scenarioBuilder) addMerge(tip Hash, m *PlannedMerge) (Hash, error) {
	parents := fmt.Sprintf("parent %s\n", tip)
	if !m.Squash {
		parents += fmt.Sprintf("parent %s\n", m.Head)
	}
	return p.add(CommitObject, fmt.Sprintf("tree %s\n%sauthor %s\ncommitter %[3]s\n\nMerge the pull request\n", m.Tree, parents, p.identity), m.Key)
}

// addTag adds a tag with a placeholder for its signature. The placeholder has the key, so that equal
// tags of two signers get different ids.
func (p scenarioBuilder) addTag(t PlannedTag) (Hash, error) {
	return p.add(TagObject, fmt.Sprintf("object %s\ntype commit\ntag %s\ntagger %s\n\n%s\n-----BEGIN PLANNED SIGNATURE-----\n%s\n",
		t.Commit, t.Name, p.identity, strings.TrimSuffix(t.Message, "\n"), t.Key), t.Key)
}

// appendRootTags appends the tags for Scenario.ApprovePolicy.
func appendRootTags(tags []PlannedTag, src Source, s Scenario, tip Hash, opts Options) ([]PlannedTag, error) {
	current, err := s.From.Trust(src)
	if err != nil {
		return nil, err
	}
	policies := []*Trust{current}
	for _, commit := range []Hash{s.Tip, tip} {
		if next, err := LoadTrust(src, commit); err == nil { // Verify reports an invalid policy
			policies = append(policies, next)
		}
	}
	for _, t := range policies {
		for _, name := range t.usableRoot(opts.Now) {
			for _, key := range t.signer(name).Keys {
				tags = append(tags, PlannedTag{Name: approvePrefix + TrustUnit + "/planned", Message: "Approve", Commit: tip, Key: key.Fingerprint})
			}
		}
	}
	return tags, nil
}

// approvedTrees computes the approved trees of a position that are missing from the source; see Verdict.Computed.
func approvedTrees(src Source, at Position) (Objects, error) {
	trust, err := at.Trust(src)
	if err != nil {
		return nil, err
	}
	h := newHistory(src)
	h.environment = firstEnvironment(at.Environments)
	l := layout{history: h, pinned: at.Environments, declared: trust.Environments}
	for name, u := range at.Units {
		if name == ClusterUnit || u.Tree.IsZero() {
			continue
		}
		if _, err := src.Object(u.Tree); err == nil {
			continue
		}
		if _, err := l.approvedContent(CompareRequest{Unit: name, Base: u.Revision, BaseEnvironment: u.Environment}); err != nil {
			return nil, fmt.Errorf("read %s in commit %s: %w", name, u.Revision.Short(), err)
		}
	}
	return h.computed, nil
}

// AssumeApproved adds the units that a position lacks, as if their content in its commit were approved.
func AssumeApproved(src Source, at Position) (Position, error) {
	trust, err := at.Trust(src)
	if err != nil {
		return at, err
	}
	commit, err := ReadCommit(src, at.Commit)
	if err != nil {
		return at, err
	}
	all, _, err := trust.PositionOfTree(src, commit.Tree, at.Environments)
	if err != nil {
		return at, err
	}
	for name, u := range all.Units {
		u.Revision = at.Commit
		all.Units[name] = u
	}
	maps.Copy(all.Units, at.Units)
	at.Units = all.Units
	return at, nil
}
