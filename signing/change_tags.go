package signing

import (
	"cmp"
	"container/heap"
	"errors"
	"slices"
	"strings"
)

// BaseTrailer starts the line with which an approval tag names the commit that its signer compared
// against. The tag then approves only the change from that commit's content.
const BaseTrailer = "Base"

// maxHeadTags limits the tags outside the waiting commits that are examined for one unit, newest
// first. Most of them are old, and examining a tag reads the files of its commit.
const maxHeadTags = 16

// statement is a signer's approval of the change between two contents.
type statement struct {
	who      Approval
	tag      *tagOffer // nil for a trailer
	from, to unitContent
}

// tagMatcher finds the changes that approval tags and Approves trailers cover, in one changeList.
type tagMatcher struct {
	step  *step
	list  *changeList
	scope site
	// contentAt returns the content in a commit.
	contentAt func(commit Hash) (unitContent, error)
	// signer returns the signer of a tag, and whether the signature is valid.
	signer func(*tagOffer) (Approval, bool)
	// eligible reports whether a signer's approval can make a difference.
	eligible func(Approval) bool
	// heads reads the unit for tags on the heads of pull requests. It is nil if they do not count.
	heads *unitReader

	line   map[Hash]int  // the mainline commits since the first change, by position
	merged map[Hash]bool // all commits since the first change; nil until needed
}

// apply adds the approvals of all matching tags and trailers to the list.
func (m *tagMatcher) apply() error {
	statements, err := m.statements()
	if err != nil {
		return err
	}
	// An approval joins the changes that it covers, so apply the narrow approvals first.
	width := func(s statement) int { return m.list.index(s.to) - m.list.index(s.from) }
	slices.SortStableFunc(statements, func(a, b statement) int { return cmp.Compare(width(a), width(b)) })
	for _, s := range statements {
		s.who.Tree = wholeUnit(version{id: s.to.tree})
		from, to := m.list.index(s.from), m.list.index(s.to)
		if from >= 0 && from < to && m.list.approve(from, to, s.who) && s.tag != nil {
			m.step.countTag(s.tag)
		}
	}
	return nil
}

// statements returns the approvals that the step's trailers and all tags give.
func (m *tagMatcher) statements() ([]statement, error) {
	rv := m.step.verifier
	trailers := slices.DeleteFunc(slices.Clone(m.step.trailers), func(t trailerApproval) bool { return !m.scope.inScope(t.unit) || !m.eligible(t.who) })
	tags, err := rv.tags.forUnit(rv.history, m.scope)
	tags = slices.DeleteFunc(slices.Concat(tags, m.step.mergeTags), func(o *tagOffer) bool { return !m.scope.inScope(o.scope) })
	if err != nil || len(trailers)+len(tags) == 0 {
		return nil, err
	}
	if err := m.loadLine(); err != nil {
		return nil, err
	}
	var found []statement
	for _, t := range trailers {
		if found, err = m.match(found, statement{who: t.who}, t.named); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(tags, func(a, b *tagOffer) int { return b.tag.Tagger.Time.Compare(a.tag.Tagger.Time) })
	heads := 0
	for _, o := range tags {
		_, onLine := m.line[o.tag.Object]
		isHead := !onLine && !o.mergetag
		if isHead && (m.heads == nil || heads == maxHeadTags) {
			continue
		}
		who, valid := m.signer(o)
		if !valid || !m.eligible(who) {
			continue
		}
		heads += count(isHead)
		if found, err = m.match(found, statement{who: who, tag: o}, o.tag.Object); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// loadLine sets m.line. A change's own commit is included even if it is beyond approvalReach, or if
// a later merge has put it on a side branch.
func (m *tagMatcher) loadLine() error {
	line, err := m.step.verifier.history.line(m.list.changes[0].Commit, m.step.commit.ID)
	m.line = make(map[Hash]int)
	for i := max(0, len(line)-approvalReach); i < len(line); i++ {
		m.line[line[i]] = i + 1
	}
	for _, c := range m.list.changes {
		m.line[c.Commit] = 1 + slices.Index(line, c.Commit)
	}
	return err
}

// match completes an approval of a commit and appends it to "found", if it covers waiting changes.
// An approval of a malformed or oversized history covers none.
func (m *tagMatcher) match(found []statement, s statement, named Hash) ([]statement, error) {
	rv := m.step.verifier
	counts, err := m.resolve(&s, named)
	switch {
	case err == nil && counts:
		return append(found, s), nil
	case errors.Is(err, errHeadTooLarge), !isSourceError(err):
		return found, nil
	case s.tag != nil && !s.tag.mergetag && rv.opts.SkipUnreadableTags:
		rv.tags.unreadable[s.tag.id] = true
		return found, nil
	}
	return nil, err
}

// resolve sets s.from and s.to for an approval of a commit, and reports whether it counts.
func (m *tagMatcher) resolve(s *statement, named Hash) (bool, error) {
	position, onLine := m.line[named]
	if !onLine && (s.tag == nil || s.tag.mergetag) { // a trailer can name a commit that does not exist
		if merged, err := m.isMerged(named); err != nil || !merged {
			return false, err
		}
	}
	var err error
	if s.to, err = m.contentAt(named); err != nil {
		return false, err
	}
	to := m.list.index(s.to)
	if to <= 0 {
		return false, nil
	}
	last := m.list.changes[to-1]
	base, namesBase, err := m.baseOf(s.tag)
	if err != nil {
		return false, err
	}
	if onLine {
		if s.from = m.list.approved; namesBase {
			s.from = base
		}
		// An earlier commit with the same content belongs to changes that were reverted.
		return named == last.Commit || position > m.line[last.Commit], nil
	}
	counts, err := m.resolveHead(s, named, last)
	return counts && (!namesBase || base == s.from), err
}

// isMerged reports whether a commit has entered the history with the waiting changes.
func (m *tagMatcher) isMerged(id Hash) (bool, error) {
	at := slices.IndexFunc(m.list.changes, func(c Change) bool { return !c.Parent.IsZero() })
	if m.heads == nil || at < 0 {
		return false, nil
	}
	if m.merged == nil {
		var err error
		if m.merged, err = m.step.verifier.history.commitsMissedBy(m.list.changes[at].Parent, m.step.commit.ID, approvalReach); err != nil {
			return false, err
		}
	}
	return m.merged[id], nil
}

// resolveHead sets s.from for an approval of a pull request's head, whose content the change "last"
// has brought to the branch. It reports whether the approval counts.
func (m *tagMatcher) resolveHead(s *statement, head Hash, last Change) (bool, error) {
	if last.Parent.IsZero() {
		return false, nil
	}
	graph := m.limitedHistory()
	bases, err := graph.mergeBases([]Hash{last.Commit}, head)
	if err == nil && slices.Contains(bases, head) { // the head was merged, and not squashed or rebased
		bases, err = graph.mergeBases([]Hash{last.Parent}, head)
	}
	if err != nil || len(bases) == 0 {
		return false, err
	}
	for i, base := range bases {
		content, err := m.contentAt(base)
		if err != nil || i > 0 && content != s.from {
			return false, err
		}
		s.from = content
	}
	from := m.list.index(s.from)
	if from < 0 || from >= m.list.index(s.to) || m.list.changes[from].Parent.IsZero() {
		return false, nil
	}
	first := m.list.changes[from]
	missed, err := graph.commitsMissedBy(head, first.Parent, approvalReach)
	if err != nil {
		return false, err
	}
	touched, err := m.heads.touchedIn(missed, first.After)
	return err == nil && len(touched) == 0, err
}

// limitedHistory returns a history for the commits that are read for one tag.
func (m *tagMatcher) limitedHistory() *history {
	return newHistory(&limitedSource{src: m.step.verifier.history.src, objects: maxHeadCommits, bytes: maxHeadBytes})
}

// errBadBase means that a tag's Base trailer is invalid. The tag then approves nothing.
var errBadBase = errors.New("the Base trailer does not name one ancestor of the tagged commit by its full hash")

// namedBases returns the values of a tag's Base trailers. It accepts them anywhere in the message,
// because a trailer that is overlooked would make the tag approve more.
func namedBases(tag *Tag) []string {
	var values []string
	for line := range strings.Lines(tag.Message) {
		if key, value, found := strings.Cut(line, ":"); found && strings.EqualFold(strings.TrimSpace(key), BaseTrailer) {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// baseOf returns the content that a tag names as its base, and whether it names one.
func (m *tagMatcher) baseOf(o *tagOffer) (content unitContent, named bool, err error) {
	if o == nil {
		return content, false, nil
	}
	values := namedBases(o.tag)
	if len(values) == 0 {
		return content, false, nil
	}
	base, err := ParseHash(values[0])
	if err != nil || len(values) > 1 {
		return content, true, errBadBase
	}
	// Search the commit first, so that a tag cannot make a node request an object that does not exist.
	if found, err := m.limitedHistory().descends(o.tag.Object, base); err != nil || !found {
		return content, true, cmp.Or(err, errBadBase)
	}
	content, err = m.contentAt(base)
	return content, true, err
}

// descends reports whether a commit is, or descends from, another commit. It reads only ancestors of
// the first commit, newest first.
func (h *history) descends(commit, ancestor Hash) (bool, error) {
	seen, queue := map[Hash]bool{commit: true}, dateQueue{{id: commit}}
	for len(queue) > 0 && !seen[ancestor] {
		n, err := h.node(heap.Pop(&queue).(dated).id)
		if err != nil {
			return false, err
		}
		for _, parent := range n.parents {
			if !seen[parent] {
				seen[parent] = true
				heap.Push(&queue, dated{id: parent, date: n.date})
			}
		}
	}
	return seen[ancestor], nil
}
