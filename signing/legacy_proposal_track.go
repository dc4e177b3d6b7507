package signing

import (
	"errors"
	"maps"
	"slices"
)

// proposalTracker finds the paths that become proposed in one step: the paths that a forge changes,
// and the paths to which another signer moves or copies proposed content. It makes no distinction
// between parallel side branches, which can only require more tags.
type proposalTracker struct {
	added proposalSet

	loaded   bool                // the next three fields include the proposals of earlier steps
	paths    proposalSet         // all proposals
	contents map[Hash]Proposal   // by the id of each version that a proposed path has had
	folders  map[string]Proposal // by topFolder
	stored   int                 // how many contents come from earlier steps

	// The proposals that were pending at an older commit are no longer known. So if a side branch
	// forks there, every file that the branch has replaced since may have been proposed.
	forks            map[Hash]bool
	outdatedPaths    map[string]bool
	outdatedContents map[Hash]bool
}

// load adds the stored proposals of all units, once.
func (t *proposalTracker) load(units map[string]unitState) {
	if t.loaded {
		return
	}
	*t = proposalTracker{
		loaded: true, added: proposalSet{}, paths: proposalSet{}, contents: map[Hash]Proposal{}, folders: map[string]Proposal{},
		forks: map[Hash]bool{}, outdatedPaths: map[string]bool{}, outdatedContents: map[Hash]bool{},
	}
	for _, name := range slices.Sorted(maps.Keys(units)) {
		for _, p := range units[name].proposed {
			t.index(p)
		}
	}
	t.stored = len(t.contents)
}

func (t *proposalTracker) index(p Proposal) {
	t.paths[p.Path], t.folders[topFolder(p.Path)] = p, p
	if !p.Content.IsZero() {
		t.contents[p.Content] = p
	}
}

// size returns a measure of the memory that the step has added to the tracker.
func (t *proposalTracker) size() int { return len(t.added) + max(0, len(t.contents)-t.stored) }

// add makes a changed path proposed.
func (t *proposalTracker) add(c change, by Approval, edited bool) {
	p := Proposal{Path: c.path, Content: c.now.id, By: by, Edited: edited}
	t.added[p.Path] = p
	t.index(p)
}

// follow handles the changes of a commit that no forge signed. A file with the content of a
// proposed path is a copy. A commit that removes a file from a folder with proposals may be a rename
// with edits, so all files that the commit writes become proposed.
func (t *proposalTracker) follow(changes []change) {
	var source Proposal
	moves := false
	for _, c := range changes {
		if !c.now.id.IsZero() {
			continue
		}
		if p, found := t.folders[topFolder(c.path)]; found {
			source, moves = p, true
		}
		moves = moves || t.outdatedPaths[c.path]
	}
	for _, c := range changes {
		if c.area == areaTrust || c.now.id.IsZero() {
			continue
		}
		original, copied := t.contents[c.now.id]
		edited, isEdit := t.paths.covering(c.path)
		switch {
		case copied && original.Path != c.path:
			t.add(c, original.By, true)
		case moves || t.outdatedContents[c.now.id]:
			t.add(c, source.By, true)
		case isEdit:
			edited.Path = c.path
			t.contents[c.now.id] = edited
		}
	}
}

// tracksProposals reports whether the step can add or move proposals.
func (s *legacyStep) tracksProposals() bool {
	rv := s.verifier
	for _, state := range rv.units {
		if len(state.proposed) > 0 {
			return true
		}
	}
	return len(rv.trust.Proposers()) > 0
}

// trackProposals records the proposals that a verified commit makes, moves or copies.
func (s *legacyStep) trackProposals(c *Commit, changes []change, who Approval) error {
	rv := s.verifier
	if len(changes) == 0 || !s.proposals.loaded && !s.tracksProposals() {
		return nil
	}
	s.proposals.load(rv.units)
	if rv.trust.FirstParent && len(c.Parents) > 1 && !rv.trust.proposes(who.Signer) {
		return s.trackMergedProposals(c, changes)
	}
	return s.trackCommit(c, changes, who, s.members)
}

// trackCommit is trackProposals for one of the given commits, which are the step's new commits.
func (s *legacyStep) trackCommit(c *Commit, changes []change, who Approval, members []Hash) error {
	t := &s.proposals
	if !s.verifier.trust.proposes(who.Signer) {
		if err := s.loadForks(members); err != nil {
			return err
		}
		t.follow(changes)
		return nil
	}
	for _, change := range changes {
		if change.area != areaTrust {
			t.add(change, Approval{Signer: who.Signer, Key: who.Key, Commit: c.ID}, false)
		}
	}
	return nil
}

// loadForks finds the accepted commits from which the step's commits fork, and records their files
// that the branch has replaced since. It does that once for each step.
func (s *legacyStep) loadForks(members []Hash) error {
	rv, t := s.verifier, &s.proposals
	if len(t.forks) > 0 {
		return nil
	}
	t.forks[rv.commit] = true
	for _, id := range members {
		t.forks[id] = true
	}
	for _, id := range members {
		for _, parent := range rv.history.nodes[id].parents {
			if t.forks[parent] {
				continue
			}
			t.forks[parent] = true
			then, err := rv.history.surface(parent)
			if err != nil {
				return err
			}
			replaced, err := rv.history.changes([]surface{then, rv.surface}, same)
			if err != nil {
				return err
			}
			for _, old := range replaced {
				if !old.now.id.IsZero() {
					t.outdatedPaths[old.path], t.outdatedContents[old.now.id] = true, true
				}
			}
			if len(t.outdatedPaths)+len(t.outdatedContents) > maxStepPaths {
				return refuse(ReasonTooLarge, "the merged commits fork from commits that differ in more than %d paths", maxStepPaths)
			}
		}
	}
	return nil
}

// trackMergedProposals handles a person's merge under "history: first-parent", where the merged
// commits are not verified. They can still include a forge's commits, for example after "git pull".
// If they cannot be examined, all of the merge's changes become proposed.
func (s *legacyStep) trackMergedProposals(merge *Commit, brought []change) error {
	err := s.trackSideBranch(merge)
	if _, refused := errors.AsType[*refusalError](blame(merge.ID, err)); refused {
		for _, c := range brought {
			s.proposals.add(c, Approval{}, true)
		}
		return nil
	}
	return err
}

// trackSideBranch calls trackCommit for a merge and for the commits that it brings in.
func (s *legacyStep) trackSideBranch(merge *Commit) error {
	rv := s.verifier
	members, err := rv.history.newCommits(merge.ID, rv.opts.MaxStep-1, rv.commit)
	if err != nil {
		return err
	}
	members = append(members, merge.ID)
	for _, id := range members {
		c, err := rv.history.commit(id)
		if err != nil {
			return err
		}
		who, _ := rv.trust.signature(c.Payload, c.Signature, rv.opts.Now) // a merged commit needs no signature
		changes, err := rv.history.ownChanges(c)
		if err != nil {
			return err
		}
		if err := s.trackCommit(c, changes, who, members); err != nil {
			return err
		}
		if s.proposals.size() > maxStepPaths {
			return refuse(ReasonTooLarge, "the merged commits change more than %d paths", maxStepPaths)
		}
	}
	return nil
}

// proposedChanges returns the changes for which a forge with "commits: propose" is responsible. It
// refuses a change of the trust policy.
//
// A merge of more than two parents, or without a single merge base, has no clear automatic result.
// The forge is then responsible for every path in which the merge differs from any parent.
func (s *legacyStep) proposedChanges(c *Commit, who Approval) ([]change, error) {
	rv := s.verifier
	own, err := s.signedChanges(c)
	if err != nil {
		return nil, err
	}
	for _, change := range own {
		if change.area == areaTrust {
			return nil, refuse(ReasonTrust, "%s is a forge and may not change %s: a root signer must commit such a change directly to %s",
				who.Signer, showPath(change.path), rv.opts.Branch)
		}
	}
	if len(c.Parents) < 2 || rv.trust.FirstParent {
		return own, nil
	}
	if len(c.Parents) == 2 {
		if bases, err := rv.history.mergeBases(c.Parents[:1], c.Parents[1]); err != nil || len(bases) == 1 {
			return own, err
		}
	}
	var surfaces []surface
	for _, id := range append([]Hash{c.ID}, c.Parents...) {
		at, err := rv.history.surface(id)
		if err != nil {
			return nil, err
		}
		at[surfaceTrust], at[surfaceKeys] = version{}, version{}
		surfaces = append(surfaces, at)
	}
	return rv.history.changes(surfaces, same)
}

// listAllPaths adds every path of the step's tree to held, without an approval. It replaces
// vouchForAll if the first commit after an anchor is a proposal, so that all units become pending.
func (s *legacyStep) listAllPaths(held vouches) error {
	all, err := s.verifier.history.changes([]surface{s.surface, {}}, same)
	for _, change := range all {
		if change.area != areaTrust {
			held.add(change.path, []vouch{{content: change.now}})
		}
	}
	return err
}
