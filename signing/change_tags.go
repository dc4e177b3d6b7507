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

// Limits of the tags outside the waiting commits that are examined for one unit, newest first. Most of them are old,
// and examining a tag reads the files of its commit. A tag lasts longer if approvals combine.
const (
	maxHeadTags         = 16
	maxCombinedHeadTags = 64
)

// statement is a signer's approval of the change between two contents.
type statement struct {
	who      Approval
	tag      *tagOffer // nil for a trailer
	byAuthor bool      // who has signed the tagged commits, and not the tag; see authorOf
	from, to unitContent
	// moves and renames describe the diff that the signer has compared; see ChangePart.
	moves   bool
	renames string
}

// terms returns the tag whose trailers limit the statement, or nil.
func (s *statement) terms() *tagOffer {
	if s.byAuthor {
		return nil
	}
	return s.tag
}

// tagMatcher finds the changes that approval tags and Approves trailers cover, in one changeList.
type tagMatcher struct {
	step  *step
	list  *changeList
	scope site
	// since is the mainline commit that the printed approval command tags.
	since Hash
	// contentAt returns the content in a commit.
	contentAt func(commit Hash) (unitContent, error)
	// signer returns the signer of a tag, and whether the signature is valid.
	signer func(*tagOffer) (Approval, bool)
	// eligible reports whether a signer's approval can make a difference.
	eligible func(Approval) bool
	// heads reads the unit for tags on the heads of pull requests. It is nil if they do not count.
	heads *unitReader
	// history and commitSigner are set if approvals combine. commitSigner is like rangeVerifier.approvingSigner.
	history      unitHistory
	commitSigner func(*Commit) Approval

	line      map[Hash]int  // the mainline commits since the first change, by position
	merged    map[Hash]bool // all commits since the first change; nil until needed
	explained *history      // see mergeBase; nil until needed
}

// apply adds the approvals of all matching tags and trailers to the list.
func (m *tagMatcher) apply() error {
	if len(m.list.changes) == 0 {
		return nil
	}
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
		if from < 0 || from >= to {
			continue
		}
		// A tag admits an unsigned commit even if its signer has already approved the change.
		mainline := m.step.mainline()
		isUnsigned := mainline != nil && mainline.who.Signer == ""
		isTag := s.tag != nil && !s.tag.mergetag
		admits := isTag && isUnsigned && m.list.changes[to-1].Commit == m.step.commit.ID
		if added := m.list.approve(from, to, s); admits || added && s.tag != nil {
			m.step.countTag(s.tag)
		}
		m.step.covered = m.step.covered || admits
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
	limit := maxHeadTags
	if m.combines() {
		limit = maxCombinedHeadTags
	}
	// A tag with a future date would stay among the newest, and displace later reviews. Such tags have their own limit.
	var timely, early int
	for _, o := range newestFirst(tags) {
		heads := &timely
		if rv.rules.separatesFutureTags && o.tag.Tagger.Time.After(rv.opts.Now) {
			heads = &early
		}
		_, onLine := m.line[o.tag.Object]
		isHead := !onLine && !o.mergetag
		if isHead && (m.heads == nil || *heads == limit) {
			continue
		}
		who, valid := m.signer(o)
		if !valid || !m.eligible(who) {
			continue
		}
		*heads += count(isHead)
		if found, err = m.match(found, statement{who: who, tag: o}, o.tag.Object); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (m *tagMatcher) combines() bool { return m.commitSigner != nil }

func newestFirst(tags []*tagOffer) []*tagOffer {
	return slices.SortedStableFunc(slices.Values(tags), func(a, b *tagOffer) int { return b.tag.Tagger.Time.Compare(a.tag.Tagger.Time) })
}

// loadLine sets m.line. The line passes through every commit that is known to be on the mainline,
// even if a later "git pull" has put that commit on a side branch. These commits are also included
// beyond approvalReach.
func (m *tagMatcher) loadLine() error {
	var known []Hash
	for _, c := range m.list.changes {
		known = append(known, c.Parent, c.Commit)
	}
	known = append(known[1:], m.since, m.step.commit.ID)
	m.line = make(map[Hash]int)
	line := known[:1:1]
	for _, id := range known {
		if id.IsZero() || m.line[id] > 0 {
			continue
		}
		segment, err := m.step.verifier.history.line(line[len(line)-1], id)
		if err != nil {
			return err
		}
		if line = append(line, segment...); line[len(line)-1] != id { // after a reanchor
			line = append(line, id)
		}
		m.line[id] = len(line)
	}
	// Before a pull, the line may lead through a pull request, whose tag must not count as a tag on
	// the branch.
	for i := max(0, len(line)-approvalReach, slices.Index(line, m.step.lastPull())); i < len(line); i++ {
		m.line[line[i]] = i + 1
	}
	return nil
}

// match completes an approval of a commit and appends it to "found", if it covers waiting changes.
// An approval of a malformed or oversized history covers none.
func (m *tagMatcher) match(found []statement, s statement, named Hash) ([]statement, error) {
	rv := m.step.verifier
	statements, err := m.resolveWithAuthor(s, named)
	switch {
	case err == nil, errors.Is(err, errHeadTooLarge), !isSourceError(err):
		return append(found, statements...), nil
	case s.tag != nil && !s.tag.mergetag && rv.opts.SkipUnreadableTags:
		rv.tags.unreadable[s.tag.id] = true
		return found, nil
	}
	return nil, err
}

// resolveWithAuthor returns a statement if it counts. For the tag of a pull request, it adds the statement of the author.
func (m *tagMatcher) resolveWithAuthor(s statement, named Hash) ([]statement, error) {
	if why, err := m.resolve(&s, named); why != "" || err != nil {
		return nil, err
	}
	found := []statement{s}
	if _, onLine := m.line[named]; onLine || !m.combines() || s.tag == nil {
		return found, nil
	}
	who, err := m.authorOf(s, named)
	if err != nil || who.Signer == "" || !m.eligible(who) {
		return found, err
	}
	author := statement{who: who, tag: s.tag, byAuthor: true}
	why, err := m.resolve(&author, named)
	if why == "" && err == nil {
		found = append(found, author)
	}
	return found, err
}

// resolve sets s.from and s.to for an approval of a commit. It returns the reason why the approval does not count, or "".
func (m *tagMatcher) resolve(s *statement, named Hash) (Ignored, error) {
	_, onLine := m.line[named]
	if !onLine && (s.tag == nil || s.tag.mergetag) { // a trailer can name a commit that does not exist
		if merged, err := m.isMerged(named); err != nil || !merged {
			return IgnoredDiffers, err
		}
	}
	why, err := m.resolveExact(s, named)
	inexact := why != "" && err == nil
	if inexact && !onLine && m.combines() {
		return m.resolveCombined(s, named)
	}
	return why, err
}

// resolveExact is like resolve, if the branch must have exactly the content of the named commit.
func (m *tagMatcher) resolveExact(s *statement, named Hash) (why Ignored, err error) {
	position, onLine := m.line[named]
	if s.to, err = m.contentAt(named); err != nil {
		return "", err
	}
	to := m.list.index(s.to)
	if to <= 0 {
		return IgnoredDiffers, nil
	}
	last := m.list.changes[to-1]
	if onLine && position < m.line[last.Commit] {
		return IgnoredDiffers, nil // an earlier commit with the same content belongs to changes that were reverted
	}
	var bases []Hash // the commits that the signer has compared with
	if s.from = m.list.approved; !onLine {
		if bases, err = m.resolveHead(s, named, last); err != nil || bases == nil {
			return IgnoredOutdated, err
		}
	}
	if from, to, reviewed := reviewedChange(s.terms()); reviewed {
		// A review from later content would also release the earlier changes that others have approved.
		if from != s.from.String() || to != s.to.String() {
			return IgnoredReviewed, nil
		}
		return "", nil
	}
	base, err := m.baseOf(s.terms())
	if err != nil {
		return "", err
	}
	if !base.IsZero() {
		content, err := m.contentAt(base)
		if err != nil || !onLine && content != s.from {
			return IgnoredReviewed, err
		}
		s.from, bases = content, []Hash{base}
	}
	return m.hidesLines(s, bases, named)
}

// hidesLines returns the reason why a diff from one of the bases to a tagged commit may lack lines that would
// run, or "". Such a diff moves unapproved files, or makes files start to apply. It also sets s.moves and s.renames.
func (m *tagMatcher) hidesLines(s *statement, bases []Hash, tagged Hash) (Ignored, error) {
	if m.heads == nil {
		return "", nil
	}
	h := m.step.verifier.history
	for _, base := range bases {
		contents, err := m.heads.contentsAt(tagged, base)
		if err != nil {
			return "", err
		}
		if switched, err := m.heads.switchesFiles([]Hash{tagged, base}, contents); err != nil || switched && !contents[0].tree.IsZero() {
			return IgnoredUnseen, err
		}
		surfaces, settled, err := h.comparedWith(tagged, []Hash{base})
		if err != nil {
			return "", err
		}
		changes, err := h.changes(surfaces, settled)
		if err != nil {
			return "", err
		}
		e := &edit{who: s.who, base: base, tagged: tagged}
		e.setChanges(changes)
		if moves, err := m.step.movesUnapproved(e, m.heads.site); err != nil || moves {
			return IgnoredMoved, err
		}
		if !s.moves && slices.ContainsFunc(e.changes[m.heads.site.path()], func(c change) bool { return c.added }) {
			if s.moves, s.renames, err = m.step.movesFiles(e, m.heads.site); err != nil {
				return "", err
			}
		}
	}
	return "", nil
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
// has brought to the branch. It returns the merge bases, or nil if the approval does not count.
func (m *tagMatcher) resolveHead(s *statement, head Hash, last Change) ([]Hash, error) {
	if last.Parent.IsZero() {
		return nil, nil
	}
	graph := m.limitedHistory()
	bases, err := graph.mergeBases([]Hash{last.Commit}, head)
	if err == nil && slices.Contains(bases, head) { // the head was merged, and not squashed or rebased
		bases, err = graph.mergeBases([]Hash{last.lastParent()}, head)
	}
	if err != nil || len(bases) == 0 {
		return nil, err
	}
	for i, base := range bases {
		content, err := m.contentAt(base)
		if err != nil || i > 0 && content != s.from {
			return nil, err
		}
		s.from = content
	}
	from := m.list.index(s.from)
	if from < 0 || from >= m.list.index(s.to) || m.list.changes[from].Parent.IsZero() {
		return nil, nil
	}
	first := m.list.changes[from]
	missed, err := graph.commitsMissedBy(head, first.Parent, approvalReach)
	if err != nil {
		return nil, err
	}
	touched, err := m.heads.touchedIn(missed, first.After)
	if err != nil || len(touched) > 0 {
		return nil, err
	}
	return bases, nil
}

// limitedHistory returns a history for the commits that are read for one tag.
func (m *tagMatcher) limitedHistory() *history {
	full := m.step.verifier.history
	limited := newHistory(&limitedSource{src: full.src, objects: maxHeadCommits, bytes: maxHeadBytes})
	limited.refusesUnknownHeaders = full.refusesUnknownHeaders
	return limited
}

// errBadBase means that a tag's Base trailer is invalid. The tag then approves nothing.
var errBadBase = errors.New("the Base trailer does not name one ancestor of the tagged commit by its full hash")

// messageValues returns the values of a tag's trailers with the given name. It accepts them anywhere in
// the message, because a trailer that is overlooked would make the tag approve more.
func messageValues(tag *Tag, name string) []string {
	var values []string
	for line := range strings.Lines(tag.Message) {
		if key, value, found := strings.Cut(line, ":"); found && strings.EqualFold(strings.TrimSpace(key), name) {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// baseOf returns the commit that a tag names as its base, or zero.
func (m *tagMatcher) baseOf(o *tagOffer) (Hash, error) {
	if o == nil {
		return Hash{}, nil
	}
	values := messageValues(o.tag, BaseTrailer)
	if len(values) == 0 {
		return Hash{}, nil
	}
	base, err := ParseHash(values[0])
	if err != nil || len(values) > 1 || base.IsZero() {
		return Hash{}, errBadBase
	}
	// Search the commit first, so that a tag cannot make a node request an object that does not exist.
	if found, err := m.limitedHistory().descends(o.tag.Object, base); err != nil || !found {
		return Hash{}, cmp.Or(err, errBadBase)
	}
	return base, nil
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
