// Package linemerge merges two edited versions of a text file, line by line.
//
// Every node must reach the same result, now and when it verifies an old claim. The result is therefore
// defined without reference to an algorithm, and no diff library is used:
//   - A line of the base is kept if every shortest diff keeps it, at the same position of the edited version.
//   - An edit is the text between two kept lines, if it differs.
//   - Two edits conflict unless a line that both versions keep lies between them. Equal edits conflict too.
//
// That is stricter than git, which picks one of the shortest diffs. An edit whose position is ambiguous, such as
// the removal of one of two equal lines, covers all of its possible positions.
package linemerge

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
)

// The errors of Merge.
var (
	ErrConflict = errors.New("the edits overlap")
	ErrTooLarge = errors.New("the files are too large or too different to merge")
)

// Budget is the work that merges may still do. A diff costs about the number of lines, times the number of
// changed lines that also occur in the other version. The cost of a merge decides verdicts: never change it.
type Budget int

// spend subtracts a cost, and fails if the budget was too small.
func (b *Budget) spend(cost int) error {
	if *b -= Budget(cost); *b < 0 {
		return ErrTooLarge
	}
	return nil
}

// Merge returns base with the edits of both ours and theirs. Binary files always conflict.
func Merge(base, ours, theirs []byte, budget *Budget) ([]byte, error) {
	if err := budget.spend(len(base) + len(ours) + len(theirs)); err != nil {
		return nil, err
	}
	if slices.ContainsFunc([][]byte{base, ours, theirs}, isBinary) {
		return nil, ErrConflict
	}
	lines := splitLines(base)
	var edits []edit
	for _, version := range [][]byte{ours, theirs} {
		found, err := diff(lines, splitLines(version), budget)
		if err != nil {
			return nil, err
		}
		edits = append(edits, found...)
	}
	slices.SortFunc(edits, func(a, b edit) int { return cmp.Compare(a.start, b.start) })

	var merged [][]byte
	next := 0
	for i, e := range edits {
		// Consecutive edits of one version have a kept line between them, so only different versions fail this test.
		if i > 0 && e.start <= next {
			return nil, ErrConflict
		}
		merged = append(merged, lines[next:e.start]...)
		merged = append(merged, e.lines...)
		next = e.end
	}
	return bytes.Join(append(merged, lines[next:]...), nil), nil
}

func isBinary(data []byte) bool { return bytes.IndexByte(data, 0) >= 0 }

// splitLines returns the lines of a text, each with its line break.
func splitLines(text []byte) [][]byte { return slices.Collect(bytes.Lines(text)) }
