package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// Retention sets how much evidence stays in the state, in addition to the objects that are in use.
type Retention struct {
	// The state keeps the newest Claims claims with their objects, or fewer claims if their unused
	// objects exceed Bytes. Older evidence is retired once it reaches either amount too.
	Claims, Bytes int
	// Commits is the number of recent commit objects that stay, without their trees.
	Commits int
}

// RecentCommits is the number of accepted commits that can be found by their id without reading an
// evidence segment.
const RecentCommits = 1000

// DefaultRetention returns the Retention of a real cluster.
func DefaultRetention() Retention {
	return Retention{Claims: 128, Bytes: 4 << 20, Commits: RecentCommits}
}

// Exceeded reports whether the state is large enough that Plan may return a command. It is much
// cheaper than finding the objects that are in use.
func (r Retention) Exceeded(s *Snapshot) bool {
	if last, _ := s.LastClaim(); last.Number-s.RetiredClaim() >= 2*uint64(r.Claims) {
		return true
	}
	total := 0
	knownObjects().walk(s.tables, func(k *knownObject) bool {
		total += k.Size
		return total < r.Bytes
	}, allRecords())
	return total >= r.Bytes
}

// Plan returns the commands that retire the evidence outside the retained window, except the
// objects in use. It returns nil until enough of such evidence has accumulated.
func (r Retention) Plan(s *Snapshot, inUse map[signing.Hash]bool) []*RetireEvidence {
	var unused []*knownObject
	knownObjects().walk(s.tables, func(k *knownObject) bool {
		if !inUse[k.ID] {
			unused = append(unused, k)
		}
		return true
	}, allRecords())
	slices.SortStableFunc(unused, func(a, b *knownObject) int { return cmp.Compare(a.Index, b.Index) })
	old, unused := r.outsideWindow(claims().list(s.tables, allRecords()), unused)
	size := 0
	for _, k := range unused {
		size += k.Size
	}
	if len(old) < r.Claims && size < r.Bytes {
		return nil
	}
	return retireCommands(s.RetiredClaim(), old, unused)
}

// outsideWindow removes the retained claims and objects from two lists that are sorted by raft
// index. The newest claim is always retained. A claim's objects are those that were stored after
// the previous claim.
func (r Retention) outsideWindow(all []Claim, unused []*knownObject) ([]Claim, []*knownObject) {
	size := 0
	for retained := 1; len(all) > 0; retained++ {
		previous := uint64(0)
		if len(all) > 1 {
			previous = all[len(all)-2].Index
		}
		first := len(unused)
		for ; first > 0 && unused[first-1].Index > previous; first-- {
			size += unused[first-1].Size
		}
		if retained > 1 && (retained > r.Claims || size > r.Bytes) {
			return all, unused
		}
		all, unused = all[:len(all)-1], unused[:first]
	}
	return nil, nil
}

// retireCommands splits claims and objects, both sorted by raft index, into commands.
func retireCommands(retired uint64, old []Claim, unused []*knownObject) []*RetireEvidence {
	var commands []*RetireEvidence
	for len(old)+len(unused) > 0 {
		c := &RetireEvidence{}
		for batch := (retireBatch{}); len(old)+len(unused) > 0; {
			if len(old) > 0 && (len(unused) == 0 || old[0].Index < unused[0].Index) {
				if !batch.addClaim(&old[0]) {
					break
				}
				retired, old = old[0].Number, old[1:]
				continue
			}
			if !batch.addObject(unused[0]) {
				break
			}
			c.Objects, unused = append(c.Objects, unused[0].ID), unused[1:]
		}
		c.Claim = retired
		slices.SortFunc(c.Objects, compareHash)
		commands = append(commands, c)
	}
	return commands
}

// Leftovers returns the ids of the objects in the ObjectStore that are not part of the state.
func (s *Snapshot) Leftovers() (map[signing.Hash]bool, error) {
	ids, err := s.objects.IDs()
	leftovers := map[signing.Hash]bool{}
	for _, id := range ids {
		if !s.HasObject(id) {
			leftovers[id] = true
		}
	}
	return leftovers, err
}

// DeleteRetired deletes the given objects from the ObjectStore, as far as an intact evidence
// segment on this node holds them and they are not part of the current state. It removes the
// objects that it finds in a segment from ids, and stops at a segment that it cannot read.
func (s *Snapshot) DeleteRetired(ids map[signing.Hash]bool) error {
	if len(ids) == 0 {
		return nil
	}
	for segment, err := range s.SegmentsBackward(EvidenceSegment) {
		if err != nil {
			return err
		}
		content, _, err := s.readEvidence(segment)
		if err != nil {
			return err
		}
		var retired []signing.Hash
		for _, o := range content.objects {
			if ids[o.ID] && checkObject(o.StoredObject) == nil {
				retired = append(retired, o.ID)
				delete(ids, o.ID)
			}
		}
		if err := s.state.deleteObjects(retired); err != nil {
			return fmt.Errorf("delete the objects of %s: %w", segment, err)
		}
		if len(ids) == 0 {
			break
		}
	}
	return nil
}

// deleteObjects deletes objects that are not part of the state. It excludes Apply and Load, which
// do not write an object that the store already has.
func (s *State) deleteObjects(ids []signing.Hash) error {
	s.applying.Lock()
	defer s.applying.Unlock()
	if ids = slices.DeleteFunc(ids, s.Read().HasObject); len(ids) == 0 {
		return nil
	}
	return s.objects.Delete(ids)
}

// KeepObjects copies retired objects into the ObjectStore. They do not become part of the state.
func (s *Snapshot) KeepObjects(objects []StoredObject) error {
	for _, o := range objects {
		// Apply relies on the store's copy if the log stores the same id again.
		if err := checkObject(o); err != nil {
			return fmt.Errorf("%w: an evidence segment holds a wrong object: %s", ErrCorrupt, err.Error())
		}
	}
	return s.objects.Put(objects)
}
