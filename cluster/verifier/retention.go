package verifier

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/signing"
)

// Retirements returns the commands with which the leader moves old evidence out of the state, or
// nil if too little has accumulated. The error wraps ErrUnsettled unless this node has accepted the
// state's newest claim.
func (v *Verifier) Retirements(snapshot *cluster.Snapshot, retention cluster.Retention) ([]*cluster.RetireEvidence, error) {
	record := v.Record()
	if last, _ := snapshot.LastClaim(); v.Problem() != nil || v.View() == nil || record.Accepted != markOf(last) {
		return nil, ErrUnsettled
	}
	if !retention.Exceeded(snapshot) {
		return nil, nil
	}
	inUse := newObjectSet(v.config.Objects)
	inUse.addRecord(&record)
	inUse.addRecentCommits(record.Position.Commit, retention.Commits)
	for _, replica := range snapshot.Replicas() { // the agent looks up the commits of its containers
		inUse.ids[replica.Revision] = true
	}
	inUse.addRequests(&record, slices.DeleteFunc(snapshot.TagRequests(), func(q cluster.TagRequest) bool {
		return q.Refused != "" || errors.Is(claimcheck.CheckTagTime(q.SignedAt, v.config.Now(), cluster.ClockTolerance), claimcheck.ErrTagTooOld)
	}))
	if inUse.err != nil {
		return nil, fmt.Errorf("find the git objects in use: %w", inUse.err)
	}
	return retention.Plan(snapshot, inUse.ids), nil
}

// collectObjects deletes retired objects from this node's store, once for each new evidence
// segment. It keeps the objects of this node's own record, whatever the leader has retired
// (guarantee G5). A failure only wastes space, and is logged.
func (v *Verifier) collectObjects(snapshot *cluster.Snapshot) {
	record, newest := v.Record(), snapshot.LastSegment(cluster.EvidenceSegment)
	if newest == v.collected || v.Problem() != nil || record.Accepted.Number < newest.Claim {
		return
	}
	v.collected = newest
	if err := v.deleteLeftovers(snapshot, &record); err != nil {
		v.config.Logger.Warn("cannot delete retired git objects; the next retirement tries again", "error", err)
	}
}

func (v *Verifier) deleteLeftovers(snapshot *cluster.Snapshot, record *Record) error {
	leftovers, err := snapshot.Leftovers()
	if err != nil || len(leftovers) == 0 {
		return err
	}
	inUse := newObjectSet(v.config.Objects)
	if inUse.addRecord(record); inUse.err != nil {
		return inUse.err
	}
	maps.DeleteFunc(v.unarchived, func(id signing.Hash, _ bool) bool { return !leftovers[id] })
	maps.DeleteFunc(leftovers, func(id signing.Hash, _ bool) bool { return inUse.ids[id] || v.unarchived[id] })
	if err := snapshot.DeleteRetired(leftovers); err != nil {
		return err
	}
	maps.Copy(leftovers, v.unarchived)
	v.unarchived = leftovers
	return nil
}

// objectSet collects the ids of the git objects that are in use. It also lists objects that the
// source lacks, because evidence covers only a part of the repository.
type objectSet struct {
	src   signing.Source
	ids   map[signing.Hash]bool
	trees map[signing.Hash]bool // the trees whose entries were added
	err   error                 // a failure of the source
}

func newObjectSet(src signing.Source) *objectSet {
	return &objectSet{src: src, ids: map[signing.Hash]bool{}, trees: map[signing.Hash]bool{}}
}

// Object implements signing.Source, and adds the object to the set.
func (s *objectSet) Object(id signing.Hash) (signing.Object, error) {
	s.ids[id] = true
	object, err := s.src.Object(id)
	if err != nil && !errors.Is(err, signing.ErrNotFound) {
		s.err = err
	}
	return object, err
}

// addRecord adds the accepted commit with its files, and the content of every approved, pending and
// pinned revision. It adds the commits of those revisions without their trees.
func (s *objectSet) addRecord(r *Record) {
	commit, err := signing.ReadCommit(s, r.Position.Commit)
	if err != nil {
		s.err = err
		return
	}
	s.addTree(commit.Tree)
	if r.Position.Policy != nil {
		s.addPolicy(r.Position.Policy.InForce)
	}
	for name, unit := range r.Position.Units {
		s.addContent(name, unit.Revision, unit.Tree)
		s.addContent(name, unit.Since, unit.Waits)
	}
	for name, unit := range r.Units {
		for _, pin := range unit.pins() {
			s.addContent(name, pin.Revision, pin.Tree)
		}
		if unit.Invalid != nil {
			s.addContent(name, unit.Invalid.Revision, unit.Invalid.Tree)
		}
	}
}

// addPolicy adds a commit with its trust.yaml and keys/.
func (s *objectSet) addPolicy(id signing.Hash) {
	commit, err := signing.ReadCommit(s, id)
	if err != nil {
		s.err = err
		return
	}
	root, _ := signing.ReadTree(s, commit.Tree) // s records a failure of the source
	for _, entry := range root {
		switch entry.Name {
		case "trust.yaml":
			s.ids[entry.ID] = true
		case "keys", "clusters": // signing reads the folder clusters/ together with every root tree
			s.addTree(entry.ID)
		}
	}
}

// addContent adds a commit, and a unit's content at that commit.
func (s *objectSet) addContent(unit string, commit, content signing.Hash) {
	s.ids[commit], s.ids[content] = true, true
	if unit != signing.ClusterUnit && !content.IsZero() {
		s.addTree(content)
	}
}

// addTree adds a tree and everything below it.
func (s *objectSet) addTree(root signing.Hash) {
	for open := []signing.Hash{root}; len(open) > 0; {
		id := open[len(open)-1]
		if open = open[:len(open)-1]; s.trees[id] {
			continue
		}
		s.trees[id] = true
		entries, _ := signing.ReadTree(s, id) // verification cannot look below a missing or malformed tree either
		for _, entry := range entries {
			if s.ids[entry.ID] = true; entry.Mode == signing.ModeTree {
				open = append(open, entry.ID)
			}
		}
	}
}

// addRecentCommits adds the commits that a request tag may point to, and those that
// verified.CommitsSince lists.
func (s *objectSet) addRecentCommits(head signing.Hash, limit int) {
	searchAncestors(s, head, limit, signing.Hash{})
	for range limit {
		commit, err := signing.ReadCommit(s, head)
		if err != nil || len(commit.Parents) == 0 {
			return
		}
		head = commit.Parents[0]
	}
}

// addRequests adds the objects that a node reads to verify request tags.
func (s *objectSet) addRequests(r *Record, requests []cluster.TagRequest) {
	check := claimcheck.RequestCheck{Objects: s, Position: r.Position, Revision: r.revision}
	var tagged []signing.Hash
	for i := range requests {
		if tag, err := signing.DecodeTag(requests[i].Content); err == nil {
			tagged = append(tagged, tag.Object)
			check.HasContentOf(requests[i].Deployment, tag.Object, requests[i].Revision)
		}
	}
	searchAncestors(s, r.Position.Commit, maxTagDepth, tagged...)
}
