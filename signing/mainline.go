package signing

import (
	"container/heap"
	"fmt"
	"slices"
)

// The mainline is the path of commits from the accepted commit to the branch tip. All other commits
// that the mainline's merges add to the history are on side branches.
//
// The mainline normally follows first parents. The exception is a merge of the branch into local
// work, as "git pull" creates. There the mainline follows the parent that contains the accepted
// commit, and the local work is the side branch.

// chain returns the mainline after the accepted commit up to the tip, oldest first. It returns a
// refusal if the tip does not descend from the accepted commit.
func (h *history) chain(accepted, tip Hash) ([]Hash, error) {
	chain, err := h.line(accepted, tip)
	if err == nil && chain == nil && tip != accepted {
		err = &refusalError{commit: tip, reason: ReasonRewritten, detail: fmt.Sprintf(
			"the branch no longer contains the accepted commit %s, probably because of a force push", accepted.Short())}
	}
	return chain, err
}

// line returns the commits on the path from..to, oldest first. As in git, the range excludes its
// start and includes its end. The result is nil if the start is not an ancestor of the end. At a
// merge, the path follows the first parent whose history contains the start.
func (h *history) line(from, to Hash) ([]Hash, error) {
	var line []Hash
	var holds map[Hash]bool // nil while following first parents
	older := h.ancestryOf(from)
	for id := to; id != from; {
		n, err := h.node(id)
		if err != nil {
			return nil, blame(id, err)
		}
		at := slices.IndexFunc(n.parents, func(parent Hash) bool { return holds == nil || holds[parent] })
		if at >= 0 && !older.has(id, n.date) {
			line = append(line, id)
			id = n.parents[at]
			continue
		}
		// Following first parents did not reach the start of the range. Begin again, and consider
		// all parents.
		if holds, err = h.containing(from, to, older); err != nil || !holds[to] {
			return nil, err
		}
		line, id = nil, to
	}
	slices.Reverse(line)
	return line, nil
}

// containing searches the history of the second commit for the first commit, sought. The returned
// map reports, for each visited commit, whether its history contains sought. The search visits each
// commit once, and does not continue past sought or a commit in older.
func (h *history) containing(sought, behind Hash, older *ancestry) (map[Hash]bool, error) {
	holds := map[Hash]bool{sought: true}
	for stack := []Hash{behind}; len(stack) > 0; {
		id := stack[len(stack)-1]
		if _, known := holds[id]; known {
			stack = stack[:len(stack)-1]
			continue
		}
		n, err := h.node(id)
		if err != nil {
			return nil, blame(id, err)
		}
		if older.has(id, n.date) {
			holds[id] = false
			continue
		}
		open, found := false, false
		for _, parent := range n.parents {
			held, known := holds[parent]
			if !known {
				stack, open = append(stack, parent), true
			}
			found = found || held
		}
		if !open {
			holds[id] = found
		}
	}
	return holds, nil
}

// maxAncestrySteps limits the commits that one call of ancestry.has expands, so that a false date
// cannot cause a long walk.
const maxAncestrySteps = 64

// ancestry discovers the ancestors of one commit on demand, newest first. A search for that commit
// can stop at any of its ancestors, and so does not have to read the rest of an old history.
type ancestry struct {
	history *history
	date    int64 // the date of the commit
	found   map[Hash]bool
	queue   dateQueue // commits whose parents have not been added to found
}

// ancestryOf returns the ancestry of a commit, or nil if searches must read the whole history.
func (h *history) ancestryOf(id Hash) *ancestry {
	if !h.stopAtAncestors {
		return nil
	}
	n, err := h.node(id)
	if err != nil {
		return nil
	}
	return &ancestry{history: h, date: n.date, found: map[Hash]bool{}, queue: dateQueue{{id: id, date: n.date}}}
}

// has reports whether a commit with the given date is known to be an ancestor. True is always
// correct. False may be wrong, because dates are untrusted and unreadable commits are skipped, but
// that only makes the caller's search longer.
func (a *ancestry) has(id Hash, date int64) bool {
	if a == nil || date >= a.date {
		return false
	}
	for step := 0; step < maxAncestrySteps && !a.found[id] && len(a.queue) > 0 && a.queue[0].date >= date; step++ {
		newest := heap.Pop(&a.queue).(dated)
		for _, parent := range a.history.nodes[newest.id].parents {
			if a.found[parent] {
				continue
			}
			a.found[parent] = true
			if n, err := a.history.node(parent); err == nil {
				heap.Push(&a.queue, dated{id: parent, date: n.date})
			}
		}
	}
	return a.found[id]
}
