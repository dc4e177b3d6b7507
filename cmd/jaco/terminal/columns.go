package terminal

import (
	"slices"
	"strings"
)

// columnGap is the number of spaces between two columns.
const columnGap = 2

// ReasonColumn is the header of a column whose cells all come from Table.Reason. If it is omitted, the reasons follow the table.
const ReasonColumn = "REASON"

// MayOmit names the columns that a narrow terminal need not show, the most useful first. It does nothing for wide output.
func (t *Table) MayOmit(wide bool, headers ...string) {
	if !wide {
		t.optional = headers
	}
}

// minTextWidth is the narrowest column in which a table wraps text.
const minTextWidth = 30

// WrapLast marks the last column as text, which wraps on a narrow terminal.
func (t *Table) WrapLast() { t.wrapsLast = true }

// wrapLastCell breaks the row's last cell into lines that start below each other.
func (t *Table) wrapLastCell(row []Cell, widths []int) {
	last, start := len(row)-1, 0
	for _, width := range widths[:last] {
		start += width + columnGap
	}
	width := max(t.Width-start, minTextWidth)
	var lines []string
	for line := range strings.SplitSeq(Wrap(row[last].Text, "", width), "\n") {
		if strings.Contains(line, " ") { // only a command can be too long
			lines = append(lines, line)
			continue
		}
		for part := range slices.Chunk([]rune(line), width) {
			lines = append(lines, string(part))
		}
	}
	row[last].Text = HangingIndent(strings.Join(lines, "\n"), start)
}

// fits reports whether the columns with the given indexes fit side by side.
func (t *Table) fits(columns, widths []int) bool {
	total := -columnGap
	for _, i := range columns {
		total += widths[i] + columnGap
	}
	return t.Width == 0 || total <= t.Width
}

// chooseColumns returns the indexes of the columns to print, and the headers of the omitted columns that have values.
func (t *Table) chooseColumns(widths []int) (shown []int, omitted []string) {
	for i := range widths {
		shown = append(shown, i)
	}
	if t.fits(shown, widths) {
		return shown, nil
	}
	optional := map[string]int{}
	shown = []int{0}
	for i := 1; i < len(widths); i++ {
		hasValue := func(row []Cell) bool { return i < len(row) && row[i] != TextCell("") }
		switch header := t.Rows[0]; {
		case !slices.ContainsFunc(t.Rows[1:], hasValue):
		case i < len(header) && slices.Contains(t.optional, header[i].Text):
			optional[header[i].Text] = i
		default:
			shown = append(shown, i)
		}
	}
	for _, header := range t.optional {
		switch i, hasValues := optional[header]; {
		case !hasValues:
		case t.fits(append(shown, i), widths):
			shown = append(shown, i)
		default:
			omitted = append(omitted, header)
		}
	}
	slices.Sort(shown)
	return shown, omitted
}

// splitColumns divides the columns into tables that fit. Each table starts with the first column.
func (t *Table) splitColumns(columns, widths []int) (parts [][]int) {
	part := []int{0}
	for _, i := range columns[1:] {
		if len(part) > 1 && !t.fits(append(part, i), widths) {
			parts, part = append(parts, part), []int{0}
		}
		part = append(part, i)
	}
	return append(parts, part)
}
