package signing

import (
	"cmp"
	"slices"
)

// resolveCombined is like resolveHead for a pull request that the branch has combined with other changes. It sets s.from
// and s.to to the contents before and after the waiting changes that brought the pull request.
func (m *tagMatcher) resolveCombined(s *statement, head Hash) (Ignored, error) {
	base, err := m.baseOf(s.terms())
	if err != nil {
		return "", err
	}
	graph, namesBase := m.limitedHistory(), !base.IsZero()
	sinceFork := func(h unitHistory) (unitHistory, error) {
		missed, err := graph.commitsMissedBy(head, m.step.commit.ID, approvalReach)
		return h.sinceFork(missed), err
	}
	if !namesBase {
		since, err := sinceFork(m.history)
		if err != nil || len(since) == 0 {
			return IgnoredOldBase, err
		}
		base = since[0].Commit
	}
	contents, err := m.heads.contentsAt(base, head)
	if err != nil {
		return "", err
	}
	p := newProposal(*m.heads, contents[0], contents[1])
	from, to, reviewed := reviewedChange(s.terms())
	if reviewed && (from != p.from.String() || to != p.to.String()) {
		return IgnoredReviewed, nil
	}
	first, why, err := m.findApplied(s, p)
	if why != "" || err != nil {
		return why, err
	}
	since, err := sinceFork(m.history.upTo(first.After))
	if err != nil {
		return "", err
	}
	if why, err := p.check(since); why != "" || err != nil {
		return why, err
	}
	mergeBases, err := graph.mergeBases([]Hash{first.Parent}, head)
	if err != nil {
		return "", err
	}
	if mergedEarlier := slices.Contains(mergeBases, head); mergedEarlier {
		return IgnoredDiffers, nil // that merge has dropped or changed the tagged edits
	}
	if reviewed {
		return "", nil
	}
	bases := []Hash{base}
	if !namesBase { // the signer has seen the diff from the merge base
		last := m.list.changes[m.list.index(s.to)-1]
		if bases, err = graph.mergeBases([]Hash{last.Commit}, head); err != nil {
			return "", err
		}
		if slices.Contains(bases, head) { // the head was merged, and not squashed or rebased
			bases = mergeBases
		}
		seen, err := m.heads.contentsAt(bases...)
		sawProposal := len(seen) > 0 && !slices.ContainsFunc(seen, func(c unitContent) bool { return c != p.from })
		if err != nil || !sawProposal {
			return IgnoredBase, err
		}
	}
	return m.hidesLines(s, bases, head)
}

// findApplied finds the waiting changes that together apply exactly a proposal. It sets s.from and s.to, and returns
// the first of those changes.
func (m *tagMatcher) findApplied(s *statement, p *proposal) (Change, Ignored, error) {
	problem := IgnoredDiffers
	for i, c := range m.list.changes {
		if c.Parent.IsZero() {
			continue
		}
		before, err := m.heads.contentAt(c.Parent)
		if err != nil {
			return Change{}, "", err
		}
		after, why, err := p.appliedTo(before)
		switch {
		case err != nil:
			return Change{}, "", err
		case why == "" && m.list.index(before) == i && m.list.index(after) > i:
			s.from, s.to = before, after
			return c, "", nil
		case why != "" && i == 0:
			problem = why
		}
	}
	return Change{}, problem, nil
}

// authorOf returns the approval of the key that has signed every commit of a tagged pull request, apart from merges of
// the branch that only combine. The tag keeps the commits available, so their signatures outlast a squash or a rebase. The
// approval is zero if there is no such key.
func (m *tagMatcher) authorOf(s statement, head Hash) (author Approval, err error) {
	graph, first := m.limitedHistory(), m.list.changes[m.list.index(s.from)]
	commits, err := graph.commitsMissedBy(first.Parent, head, m.step.verifier.opts.MaxStep)
	if err != nil {
		return Approval{}, err
	}
	side := &forks{history: graph, accepted: first.Parent, members: commits, missed: make(map[Hash]map[Hash]bool)}
	if combines, err := side.combines(head, *m.heads, m.history.upTo(first.After)); !combines || err != nil {
		return Approval{}, err
	}
	merges, _ := side.lineOf(head)
	for id := head; commits[id]; {
		if last := len(merges) - 1; last >= 0 && merges[last].commit == id {
			id, merges = merges[last].side, merges[:last]
			continue
		}
		c, err := graph.commit(id)
		if err != nil {
			return Approval{}, err
		}
		who := m.commitSigner(c)
		author = cmp.Or(author, who)
		signedByAuthor := who.Signer != "" && who.sameKey(author)
		if !signedByAuthor {
			return Approval{}, nil
		}
		if followsMerge := len(merges) > 0; followsMerge { // the commit could move a file that the merge has added elsewhere
			changes, err := graph.ownChanges(c)
			if err != nil || slices.ContainsFunc(changes, func(c change) bool { return c.now.id.IsZero() }) {
				return Approval{}, err
			}
		}
		id = c.Parents[0]
	}
	return author, nil
}

// approvingSigner returns the signer of a commit if the signature approves the commit's change, and zero otherwise.
func (rv *rangeVerifier) approvingSigner(c *Commit, trust *Trust) Approval {
	who, err := trust.signature(c.Payload, c.Signature, rv.opts.Now)
	switch {
	case err != nil:
	case trust.isForge(who.Signer):
	case rv.predatesReanchor(c.Committer):
	case rv.withdrawals.coversCommit(who.Signer, c.ID):
	case !rv.isMeantForBranch(c):
	default:
		who.Commit = c.ID
		return who
	}
	return Approval{}
}
