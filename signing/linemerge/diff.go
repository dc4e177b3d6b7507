package linemerge

import (
	"math"
	"slices"
)

// maxCells limits the size of one table, and so the memory of a merge.
const maxCells = 4 << 20

// edit replaces the lines of the base from start up to, but not including, end.
type edit struct {
	start, end int
	lines      [][]byte
}

// match pairs a position in the base with a position in the edited version.
type match struct{ base, edited int }

// diff returns the edits that lead from base to edited, in order.
func diff(base, edited [][]byte, budget *Budget) ([]edit, error) {
	kept, err := keptLines(base, edited, budget)
	if err != nil {
		return nil, err
	}
	var edits []edit
	var from match
	for _, to := range append(kept, match{len(base), len(edited)}) {
		if to != from {
			edits = append(edits, edit{start: from.base, end: to.base, lines: edited[from.edited:to.edited]})
		}
		from = match{to.base + 1, to.edited + 1}
	}
	return edits, nil
}

// keptLines returns the matches that all shortest diffs have in common. Every shortest diff lies between the one
// that deletes as early as possible and the one that inserts as early as possible, so it compares only those two.
func keptLines(base, edited [][]byte, budget *Budget) ([]match, error) {
	numbers := make(map[string]int, len(base))
	for i, line := range base {
		numbers[string(line)] = i
	}
	// A line that only one version has can match nothing. Leaving it out keeps the table small.
	b := numberLines(edited, numbers)
	inEdited := make(map[string]int, len(b.numbers))
	for i, position := range b.positions {
		inEdited[string(edited[position])] = b.numbers[i]
	}
	a := numberLines(base, inEdited)

	t, err := newTable(a.numbers, b.numbers, budget)
	if err != nil {
		return nil, err
	}
	deletesFirst, insertsFirst := t.walk(deletion, keep, insertion), t.walk(insertion, keep, deletion)
	var kept []match
	for i, m := range deletesFirst {
		if m == insertsFirst[i] {
			kept = append(kept, match{a.positions[m.base], b.positions[m.edited]})
		}
	}
	return kept, nil
}

// numbered holds some lines of a text as numbers, and the position of each line.
type numbered struct{ numbers, positions []int }

// numberLines returns the lines that have a number.
func numberLines(lines [][]byte, numbers map[string]int) (n numbered) {
	for i, line := range lines {
		if number, found := numbers[string(line)]; found {
			n.numbers = append(n.numbers, number)
			n.positions = append(n.positions, i)
		}
	}
	return n
}

// move is one step of a diff. It advances in the base, in the edited version, or in both.
type move struct {
	base, edited int
	cost         int32
}

var (
	deletion  = move{base: 1, cost: 1}
	insertion = move{edited: 1, cost: 1}
	keep      = move{base: 1, edited: 1}
)

// unreachable is the distance of a position outside the table.
const unreachable = math.MaxInt32 / 2

// table holds the length of the shortest diff from a[i:] to b[j:], for the positions where j-i is between low and high.
type table struct {
	a, b      []int
	low, high int
	cells     []int32
}

// newTable returns a table that is wide enough for all shortest diffs.
func newTable(a, b []int, budget *Budget) (*table, error) {
	growth := len(b) - len(a)
	for margin := 4; ; margin *= 2 {
		t := &table{a: a, b: b, low: min(0, growth) - margin, high: max(0, growth) + margin}
		if len(a) >= maxCells/t.width() {
			return nil, ErrTooLarge
		}
		size := (len(a) + 1) * t.width()
		if err := budget.spend(size); err != nil {
			return nil, err
		}
		t.cells = make([]int32, size)
		t.fill()
		// A diff that leaves the table is longer than the table is wide.
		if int(t.distance(match{})) <= t.width() {
			return t, nil
		}
	}
}

func (t *table) width() int { return t.high - t.low + 1 }

func (t *table) cell(at match) int { return at.base*t.width() + at.edited - at.base - t.low }

func (t *table) fill() {
	end := match{len(t.a), len(t.b)}
	for i := end.base; i >= 0; i-- {
		for j := min(end.edited, i+t.high); j >= max(0, i+t.low); j-- {
			if at := (match{i, j}); at != end {
				t.cells[t.cell(at)] = min(t.through(at, keep), t.through(at, deletion), t.through(at, insertion))
			}
		}
	}
}

// distance returns the length of the shortest diff from a position to the end.
func (t *table) distance(at match) int32 {
	pastEnd := at.base > len(t.a) || at.edited > len(t.b)
	if offset := at.edited - at.base; pastEnd || offset < t.low || offset > t.high {
		return unreachable
	}
	return t.cells[t.cell(at)]
}

// through is like distance, for the diffs that start with the given move.
func (t *table) through(at match, m move) int32 {
	rest := t.distance(match{at.base + m.base, at.edited + m.edited})
	if rest == unreachable || m == keep && t.a[at.base] != t.b[at.edited] {
		return unreachable
	}
	return rest + m.cost
}

// walk returns the matches of the shortest diff that always takes the first possible move.
func (t *table) walk(moves ...move) (matches []match) {
	for at := (match{}); at != (match{len(t.a), len(t.b)}); {
		m := moves[slices.IndexFunc(moves, func(m move) bool { return t.through(at, m) == t.distance(at) })]
		if m == keep {
			matches = append(matches, at)
		}
		at = match{at.base + m.base, at.edited + m.edited}
	}
	return matches
}
