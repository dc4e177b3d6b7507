package cluster

import (
	"cmp"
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
