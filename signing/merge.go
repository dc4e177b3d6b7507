package signing

import (
	"bytes"
	"cmp"
	"container/heap"
	"maps"
	"slices"
)

// maxWalk limits the number of commits that are visited to find where a side branch forked.
const maxWalk = 10_000

// Marks that a painter propagates from a commit to its ancestors.
const (
	ours   uint8 = 1 << iota // reachable from the first side
	theirs                   // reachable from the second side
	below                    // an ancestor of a merge base
)

// painter propagates marks from commits to their ancestors, newest first, like git's merge-base
// search. It reads commits on demand, so it only visits the history back to where the sides meet.
type painter struct {
	history   *history
	marks     map[Hash]uint8
	queue     dateQueue
	queued    map[Hash]bool
	open      int                // number of queued commits for which the function undecided returns true
	undecided func(m uint8) bool // reports whether a commit with these marks requires the walk to continue
	walked    int
}

func newPainter(h *history, undecided func(m uint8) bool) *painter {
	return &painter{history: h, marks: make(map[Hash]uint8), queued: make(map[Hash]bool), undecided: undecided}
}

// paint adds marks to a commit, and queues the commit if its marks changed.
func (p *painter) paint(id Hash, add uint8) error {
	before := p.marks[id]
	after := before | add
	if after == before {
		return nil
	}
	p.marks[id] = after
	if p.queued[id] {
		p.open += count(p.undecided(after)) - count(p.undecided(before))
		return nil
	}
	n, err := p.history.node(id)
	if err != nil {
		return blame(id, err)
	}
	p.queued[id] = true
	p.open += count(p.undecided(after))
	heap.Push(&p.queue, dated{id: id, date: n.date})
	return nil
}

// next removes and returns the newest queued commit.
func (p *painter) next() (dated, uint8, error) {
	if p.walked++; p.walked > maxWalk {
		return dated{}, 0, refuse(ReasonTooLarge,
			"the merged branch diverged more than %d commits ago", maxWalk)
	}
	at := heap.Pop(&p.queue).(dated)
	p.queued[at.id] = false
	marks := p.marks[at.id]
	p.open -= count(p.undecided(marks))
	return at, marks, nil
}

// spread adds the marks to the commit's parents.
func (p *painter) spread(id Hash, marks uint8) error {
	n, err := p.history.node(id)
	if err != nil {
		return blame(id, err)
	}
	for _, parent := range n.parents {
		if err := p.paint(parent, marks); err != nil {
			return err
		}
	}
	return nil
}

// newCommits returns the side branch commits that a merge adds to the history. They are reachable
// from the merge's other parents, but not from its mainline parent. The parameter "line" holds the
// mainline parent, or all candidates if that parent is unknown. If the number of commits exceeds
// the limit, the error is a refusal.
func (h *history) newCommits(merge Hash, limit int, line ...Hash) ([]Hash, error) {
	top, err := h.node(merge)
	if err != nil {
		return nil, blame(merge, err)
	}
	others := slices.DeleteFunc(slices.Clone(top.parents), func(parent Hash) bool { return slices.Contains(line, parent) })
	if !h.exactMerges {
		return h.exclusiveAncestors(merge, others, line, limit)
	}
	side, err := h.exclusiveAncestors(merge, others, line, maxWalk)
	if err == nil {
		side, err = h.withoutAncestors(side, line)
	}
	if err == nil && len(side) > limit {
		return nil, errTooManyCommits(len(side), limit)
	}
	return side, err
}

func errTooManyCommits(n, limit int) error {
	return refuse(ReasonTooLarge, "the merge adds %d commits, the limit is %d", n, limit)
}

// withoutAncestors removes the commits that are reachable from the tips from a result of
// exclusiveAncestors. With a false date, that result includes accepted commits, whose signatures and
// trailers would then count a second time.
func (h *history) withoutAncestors(commits, tips []Hash) ([]Hash, error) {
	var kept []Hash
	isNew, isOld, walked := make(map[Hash]bool), make(map[Hash]bool), 0
	for _, id := range commits {
		if !isOld[id] && !slices.ContainsFunc(h.nodes[id].parents, func(parent Hash) bool { return isNew[parent] }) {
			p, err := h.paintDownTo(id, tips)
			if err != nil {
				return nil, err
			}
			if walked += p.walked; walked > 10*maxWalk {
				return nil, refuse(ReasonTooLarge, "the merged commits fork from too many old commits")
			}
			for reached, marks := range p.marks {
				isOld[reached] = isOld[reached] || marks&ours != 0
			}
		}
		if !isOld[id] {
			isNew[id], kept = true, append(kept, id)
		}
	}
	return kept, nil
}

// paintDownTo marks a commit as "ours" if it is reachable from the tips, whatever the dates are. The
// walk ends only when all queued commits are ancestors of the commit, and so cannot lead to it.
func (h *history) paintDownTo(commit Hash, tips []Hash) (*painter, error) {
	p := newPainter(h, func(m uint8) bool { return m == ours })
	for _, id := range tips {
		if err := p.paint(id, ours); err != nil {
			return nil, err
		}
	}
	if err := p.paint(commit, theirs); err != nil {
		return nil, err
	}
	for p.open > 0 && p.marks[commit] == theirs {
		at, marks, err := p.next()
		if err == nil {
			err = p.spread(at.id, marks)
		}
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

// exclusiveAncestors is like "git rev-list SOME --not OTHERS", where SOME and OTHERS are the two
// lists of commits. Each commit in the first list must be the commit top or a parent of it. The
// order of the result is deterministic, with parents before children. If the number of commits
// exceeds the limit, the error is a refusal. If commit dates are skewed, the result may have extra
// commits.
func (h *history) exclusiveAncestors(top Hash, some, others []Hash, limit int) ([]Hash, error) {
	p := newPainter(h, func(m uint8) bool { return m == theirs })
	for _, id := range others {
		if err := p.paint(id, ours); err != nil {
			return nil, err
		}
	}
	for _, id := range some {
		if err := p.paint(id, theirs); err != nil {
			return nil, err
		}
	}
	// A commit whose only mark is "theirs" may still be reachable from the excluded side, through
	// any queued commit that is at least as new. Keep walking until the queue holds no such commit.
	side := make(map[Hash]bool)
	var oldest int64
	for len(p.queue) > 0 && (p.open > 0 || len(side) > 0 && p.queue[0].date >= oldest) {
		at, marks, err := p.next()
		if err != nil {
			return nil, err
		}
		if marks == theirs {
			if len(side) == 0 || at.date < oldest {
				oldest = at.date
			}
			side[at.id] = true
		} else {
			delete(side, at.id)
		}
		if err := p.spread(at.id, marks); err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(side, func(id Hash, _ bool) bool { return p.marks[id] != theirs })
	if len(side) > limit {
		return nil, errTooManyCommits(len(side), limit)
	}
	return h.sorted(top, side), nil
}

// sorted returns the set in topological order, visiting the parents of each commit in order.
func (h *history) sorted(from Hash, set map[Hash]bool) []Hash {
	type frame struct {
		id   Hash
		next int // index of the next parent to visit
	}
	var order []Hash
	seen := make(map[Hash]bool)
	for stack := []frame{{id: from}}; len(stack) > 0; {
		top := &stack[len(stack)-1]
		parents := h.nodes[top.id].parents
		if top.next == len(parents) {
			if set[top.id] {
				order = append(order, top.id)
			}
			stack = stack[:len(stack)-1]
			continue
		}
		parent := parents[top.next]
		top.next++
		if set[parent] && !seen[parent] {
			seen[parent] = true
			stack = append(stack, frame{id: parent})
		}
	}
	return order
}

// mergeBases is like "git merge-base --all": it returns the newest common ancestors of a single
// commit and a hypothetical merge of the listed commits, sorted by id. If commit dates are skewed,
// it may also return older ancestors. That is safe, because extra bases only make threeWay
// stricter.
func (h *history) mergeBases(others []Hash, one Hash) ([]Hash, error) {
	p := newPainter(h, func(m uint8) bool { return m&below == 0 })
	for _, id := range others {
		if err := p.paint(id, ours); err != nil {
			return nil, err
		}
	}
	if err := p.paint(one, theirs); err != nil {
		return nil, err
	}
	bases := make(map[Hash]bool)
	var oldest int64
	for len(p.queue) > 0 && (p.open > 0 || len(bases) > 0 && p.queue[0].date >= oldest) {
		at, marks, err := p.next()
		if err != nil {
			return nil, err
		}
		if marks == ours|theirs {
			if len(bases) == 0 || at.date < oldest {
				oldest = at.date
			}
			bases[at.id] = true
			marks |= below
		}
		if err := p.spread(at.id, marks); err != nil {
			return nil, err
		}
	}
	var result []Hash
	for id := range bases {
		if p.marks[id]&below == 0 {
			result = append(result, id)
		}
	}
	slices.SortFunc(result, func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
	return result, nil
}

// dated is a commit in a dateQueue.
type dated struct {
	id   Hash
	date int64
}

// dateQueue is a heap of commits, newest first.
type dateQueue []dated

func (q dateQueue) Len() int { return len(q) }

func (q dateQueue) Less(i, j int) bool {
	if c := cmp.Compare(q[j].date, q[i].date); c != 0 {
		return c < 0
	}
	return bytes.Compare(q[i].id[:], q[j].id[:]) < 0
}

func (q dateQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

// Push implements heap.Interface.
func (q *dateQueue) Push(x any) { *q = append(*q, x.(dated)) }

// Pop implements heap.Interface.
func (q *dateQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// threeWay merges the versions of one path as git does. It applies a change that only one side
// made, or that both sides made identically. If the sides differ, one side must equal every merge
// base. Otherwise the sides conflict, and threeWay returns false.
func threeWay(bases []version, ours, theirs version) (version, bool) {
	if ours == theirs {
		return ours, true
	}
	all := func(v version) bool {
		return !slices.ContainsFunc(bases, func(b version) bool { return b != v })
	}
	switch {
	case all(ours):
		return theirs, true
	case all(theirs):
		return ours, true
	}
	return version{}, false
}

// mergeShape describes the layout of a []version that holds one path's versions in a merge. The
// order is:
//   - the version in the merge commit;
//   - the version in each parent;
//   - for each parent after the first, the versions in its merge bases with the preceding parents.
type mergeShape struct {
	parents int
	bases   []int // number of merge bases for each parent after the first
}

// isAutomatic reports whether the merge's version equals the result of threeWay. If that is true
// for a tree, it is also true for every path in the tree.
func (m mergeShape) isAutomatic(v []version) bool {
	result := v[1]
	rest := v[1+m.parents:]
	for i, n := range m.bases {
		merged, ok := threeWay(rest[:n], result, v[2+i])
		if !ok {
			return false
		}
		result, rest = merged, rest[n:]
	}
	return result == v[0]
}
