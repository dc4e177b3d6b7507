package signing

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// The code in this file only explains a verdict, and never changes it.

// maxIgnoredTags limits the result of IgnoredTags for one unit.
const maxIgnoredTags = 10

// IgnoredTag is an approval tag that concerns a waiting change, but does not count for it.
type IgnoredTag struct {
	Unit string `json:"unit"`
	Name string `json:"name"`
	// Signer is "" if the signature is not valid.
	Signer string  `json:"signer,omitempty"`
	Reason Ignored `json:"reason"`
}

// String returns a sentence that names the tag, its signer and the reason.
func (t IgnoredTag) String() string {
	if t.Signer == "" {
		return fmt.Sprintf("the tag %s does not count: %s", showPath(t.Name), t.Reason.ForTag())
	}
	return fmt.Sprintf("the tag %s by %s does not count: %s", showPath(t.Name), t.Signer, t.Reason.ForTag())
}

// IgnoredTags returns the tags of opts.Tags that concern the waiting changes of a position, but do not count. They are
// sorted by unit, and then newest first. The tags of earlier changes and of open pull requests are not listed. The
// position must come from Verify with the same tags. If the verdict has Verdict.Unsigned, use the position of that field.
func IgnoredTags(src Source, at Position, opts Options) ([]IgnoredTag, error) {
	rv, err := newRangeVerifier(src, at, opts)
	if err != nil {
		return nil, fmt.Errorf("load accepted commit %s: %w", at.Commit, err)
	}
	c, err := rv.history.commit(at.Commit)
	if err != nil {
		return nil, fmt.Errorf("load accepted commit %s: %w", at.Commit, err)
	}
	s := &step{verifier: rv, commit: c, surface: rv.surface, layout: rv.layout(), revisit: true}
	matchers := make(map[string]*tagMatcher)
	for name, state := range rv.units {
		if len(state.changes) == 0 || state.blocked != nil {
			continue
		}
		site, _, err := s.layout.locate(s.surface, name)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		matchers[name] = s.unitMatcher(site, state, state.since, slices.Collect(maps.Keys(state.vouched)), rv.trust)
	}
	if rv.policy != nil && len(rv.policy.Changes) > 0 {
		inForce, err := rv.history.policyAt(rv.policy.InForce)
		if err != nil {
			return nil, fmt.Errorf("read the trust policy: %w", err)
		}
		matchers[TrustUnit] = s.policyMatcher(&changeList{approved: inForce, changes: rv.policy.Changes}, rv.policy.Since)
	}
	var all []IgnoredTag
	for _, name := range slices.Sorted(maps.Keys(matchers)) {
		found, err := matchers[name].ignoredTags()
		if err != nil {
			return nil, fmt.Errorf("examine the tags of %s: %w", name, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// ignoredTags is IgnoredTags for one unit. It skips a tag whose commits cannot be read.
func (m *tagMatcher) ignoredTags() (found []IgnoredTag, err error) {
	rv := m.step.verifier
	tags, err := rv.tags.forUnit(rv.history, m.scope)
	if err != nil || len(tags) == 0 {
		return nil, err
	}
	if err := m.loadLine(); err != nil {
		return nil, err
	}
	counted := make(map[Hash]bool)
	for _, part := range m.list.parts() {
		for _, a := range part.Signers {
			counted[a.Commit] = true
		}
	}
	for _, o := range newestFirst(tags)[:min(len(tags), maxCombinedHeadTags)] {
		if counted[o.id] || len(found) == maxIgnoredTags || !m.concerns(o) {
			continue
		}
		if who, why := m.whyIgnored(o); why != "" {
			found = append(found, IgnoredTag{Unit: m.scope.unit, Name: o.tag.Name, Signer: who.Signer, Reason: why})
		}
	}
	return found, nil
}

// whyIgnored returns a tag's signer, and the reason why the tag adds no approval, or "".
func (m *tagMatcher) whyIgnored(o *tagOffer) (Approval, Ignored) {
	who, valid := m.signer(o)
	_, onLine := m.line[o.tag.Object]
	switch {
	case m.step.verifier.predatesReanchor(o.tag.Tagger):
		return who, IgnoredOld
	case m.step.verifier.withdrawals.CoversTag(who.Signer, o.tag.Name):
		return who, IgnoredWithdrawn
	case !valid && who.Signer == "":
		return who, IgnoredUnsigned
	case !valid, !m.eligible(who):
		return who, IgnoredSigner
	case !onLine && m.heads == nil:
		return who, IgnoredNotOnBranch
	}
	s := statement{who: who, tag: o}
	why, err := m.resolve(&s, o.tag.Object)
	switch {
	case errors.Is(err, errBadBase):
		return who, IgnoredReviewed
	case err != nil:
		return who, IgnoredTooLarge
	case why == IgnoredDiffers && !onLine && !m.combines() && m.isOutdated(o.tag.Object):
		return who, IgnoredOutdated
	}
	from, to := m.list.index(s.from), m.list.index(s.to)
	if why != "" || from < 0 || from >= to {
		return who, cmp.Or(why, IgnoredDiffers)
	}
	lacksSigner := func(p ChangePart) bool { return !slices.Contains(signerNames(p.Signers), who.Signer) }
	if slices.ContainsFunc(partsOf(m.list.changes[from:to]), lacksSigner) {
		return who, "" // the tag is newer than the position
	}
	return who, IgnoredRepeated
}

// isOutdated reports whether a pull request is based on content that is neither approved nor waiting.
func (m *tagMatcher) isOutdated(head Hash) bool {
	content, err := m.contentAt(m.mergeBase(head))
	return err == nil && m.list.index(content) < 0
}

// mergeBase returns a merge base of a commit and the branch before the waiting changes, or zero. All calls share one limit
// on the commits that they read, so call it for the newest tags first.
func (m *tagMatcher) mergeBase(head Hash) Hash {
	if m.explained == nil {
		m.explained = m.limitedHistory()
	}
	bases, err := m.explained.mergeBases([]Hash{m.list.changes[0].Parent}, head)
	if err != nil || len(bases) == 0 {
		return Hash{}
	}
	return bases[0]
}

// concerns guesses whether a tag on a commit was meant for the waiting changes. That is so if the commit has a waiting
// content or was merged with one, or if at least half of its edits of lines are waiting.
func (m *tagMatcher) concerns(o *tagOffer) bool {
	commit := o.tag.Object
	tagged, err := m.contentAt(commit)
	if err != nil || tagged == m.list.approved {
		return false
	}
	before := m.list.changes[0].Parent
	if _, onLine := m.line[commit]; m.heads == nil || onLine || before.IsZero() {
		return onLine || m.list.index(tagged) > 0
	}
	base, err := m.baseOf(o) // the search for the merge base of a used tag would read the history since its use
	if base.IsZero() || err != nil {
		base = m.mergeBase(commit)
	}
	own := lineEdits(*m.heads, base, commit)
	if merged, _ := m.isMerged(commit); len(own) == 0 || merged {
		return len(own) > 0
	}
	waiting, common := lineEdits(*m.heads, before, m.step.commit.ID), 0
	for e := range own {
		common += count(waiting[e])
	}
	return 2*common >= len(own)
}

// lineEdit is a line that a file gains or loses.
type lineEdit struct {
	path, line string
	added      bool
}

// lineEdits returns the lines of a unit that two commits differ in, wherever they are in their files. It leaves out
// what it cannot read.
func lineEdits(unit unitReader, from, to Hash) map[lineEdit]bool {
	contents, err := unit.contentsAt(from, to)
	if err != nil {
		return nil
	}
	files := clusterFileChanges(Content{Tree: contents[0].tree}, Content{Tree: contents[1].tree})
	if unit.site.unit != ClusterUnit {
		files, _ = unit.history.changedFiles(unit.site.path(), contents[0].tree, contents[1].tree)
	}
	edits, reader := make(map[lineEdit]bool), newContentMerger(unit)
	for _, f := range files {
		growth := make(map[string]int)
		for sign, blob := range map[int]Hash{-1: f.Old.Content, +1: f.New.Content} {
			if blob.IsZero() {
				continue
			}
			text, _ := reader.text(blob)
			for line := range bytes.Lines(text) {
				growth[string(line)] += sign
			}
		}
		for line, n := range growth {
			if n != 0 {
				edits[lineEdit{f.Path, line, n > 0}] = true
			}
		}
	}
	return edits
}
