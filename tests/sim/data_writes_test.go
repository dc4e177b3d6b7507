package sim

import (
	"fmt"
	"time"
)

// write is one acknowledged write.
type write struct {
	parent int // the newest write that its volume held before
	at     time.Time
	// foreign marks a write of the other cluster.
	foreign bool
	// discarded marks a write that a signed Give-Up or an announced prune allows JACO to destroy.
	discarded bool
	// destroyed marks a write whose last volume a fault has destroyed, until the write is live again.
	destroyed bool
	// unrecoverable marks a destroyed write that was in no verified backup.
	unrecoverable bool
}

// history lists all writes; the index identifies a write. A volume or backup holds a set of writes,
// stored as one number: the set consists of that write and its ancestors. 0 is the empty set.
type history []write

func newHistory() history { return history{{}} }

// add records a write and returns the set that its volume holds afterwards.
func (h *history) add(w write) int {
	*h = append(*h, w)
	return len(*h) - 1
}

// missing returns the writes of set that are in none of the others, newest first.
func (h history) missing(set int, others ...int) (ids []int) {
	others = append([]int(nil), others...)
	for ; set != 0; set = h[set].parent {
		for i := range others {
			for others[i] > set { // a parent is older than its child
				others[i] = h[others[i]].parent
			}
			if others[i] == set {
				return ids
			}
		}
		ids = append(ids, set)
	}
	return ids
}

// describe summarizes the result of missing.
func (h history) describe(ids []int) string {
	oldest, newest := h[ids[len(ids)-1]], h[ids[0]]
	return fmt.Sprintf("%d acknowledged writes (from %s to %s)", len(ids), clockTime(oldest.at), clockTime(newest.at))
}

// place identifies a copy of a volume, or a backup.
type place struct {
	node   string // empty for a backup
	volume string // its name on the engine, or the id of the backup
}

func (p place) String() string {
	if p.node == "" {
		return "backup " + p.volume
	}
	return p.node + "/" + p.volume
}

// clockTime formats a time as the story does, in seconds since the start.
func clockTime(at time.Time) string { return fmt.Sprintf("%.1fs", at.Sub(dataStart).Seconds()) }
