// Package terminal formats tables and text for the CLI's output. Sanitize and TextCell replace control
// characters, so that untrusted text cannot control the terminal.
package terminal

import (
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// Colour is an ANSI code for a text colour or style.
type Colour string

// The colours and styles of text.
const (
	NoColour Colour = ""
	Bold     Colour = "1"
	Red      Colour = "31"
	Green    Colour = "32"
	Yellow   Colour = "33"
	Grey     Colour = "90"
)

// Cell is one field of a table.
type Cell struct {
	Text   string
	Colour Colour
}

// Table prints rows in aligned columns. It does not use text/tabwriter, which would count colour
// codes towards the column width.
type Table struct {
	out     io.Writer
	Colours bool
	// Width is the number of columns that the table must fit, or 0 for no limit.
	Width int
	Rows  [][]Cell
	Notes []string // long reasons, printed below the rows

	optional     []string // see MayOmit
	wrapsLast    bool     // see WrapLast
	shortReasons []string // the reasons in cells, as notes
}

// NewTable returns a table with the given header. It uses colours if out is a terminal and NO_COLOR
// is unset or empty (see no-color.org).
func NewTable(out io.Writer, header ...string) *Table {
	t := &Table{out: out, Width: Columns(out), Colours: IsTerminal(out) && os.Getenv("NO_COLOR") == ""}
	row := make([]Cell, len(header))
	for i, h := range header {
		row[i] = Cell{h, Bold}
	}
	t.Rows = append(t.Rows, row)
	return t
}

// Add appends a row.
func (t *Table) Add(row ...Cell) { t.Rows = append(t.Rows, row) }

// maxReasonWidth is the length of the longest reason that fits in a cell.
const maxReasonWidth = 60

// Reason returns the cell for a reason that must be shown in full, because the reason may contain a
// remedy. A long or multi-line reason is printed below the table instead, with the parameter
// subject as its heading.
func (t *Table) Reason(subject, reason string) Cell {
	lines := strings.Split(strings.TrimSpace(reason), "\n")
	if len(lines) == 1 && utf8.RuneCountInString(lines[0]) <= maxReasonWidth {
		if lines[0] != "" {
			t.shortReasons = append(t.shortReasons, Sanitize(subject+": "+lines[0])+"\n")
		}
		return TextCell(lines[0])
	}
	for i := range lines {
		lines[i] = Sanitize(lines[i])
	}
	t.Notes = append(t.Notes, Sanitize(subject)+":\n"+Indent(strings.Join(lines, "\n"))+"\n")
	return TextCell("see below")
}

// Flush prints the table and its notes. The last column is not padded. A table that is wider than Width loses its empty
// and optional columns. If it is still too wide, the remaining columns follow as further tables, which repeat the first column.
func (t *Table) Flush() error {
	var widths []int
	for _, row := range t.Rows {
		widths = Widen(widths, row)
	}
	last, wraps := len(widths)-1, t.wrapsLast && t.Width > 0
	if wraps {
		widths[last] = min(widths[last], minTextWidth)
	}
	var b strings.Builder
	shown, omitted := t.chooseColumns(widths)
	for i, columns := range t.splitColumns(shown, widths) {
		if i > 0 {
			b.WriteByte('\n')
		}
		for _, row := range t.Rows {
			cells, cellWidths := selectColumns(row, columns), selectColumns(widths, columns)
			if wraps && slices.Contains(columns, last) {
				t.wrapLastCell(cells, cellWidths)
			}
			b.WriteString(t.Line(cells, cellWidths))
		}
	}
	if slices.ContainsFunc(omitted, func(header string) bool { return header != ReasonColumn }) {
		b.WriteString(Paint("(-o wide shows more columns)", Grey, t.Colours) + "\n")
	}
	notes := t.Notes
	if slices.Contains(omitted, ReasonColumn) && len(t.shortReasons) > 0 {
		notes = append([]string{strings.Join(t.shortReasons, "")}, notes...)
	}
	for _, note := range notes {
		b.WriteByte('\n')
		for line := range strings.Lines(note) {
			b.WriteString(Wrap(strings.TrimSuffix(line, "\n"), "    ", t.Width) + "\n")
		}
	}
	_, err := io.WriteString(t.out, b.String())
	return err
}

func selectColumns[T any](row []T, columns []int) (selected []T) {
	for _, i := range columns {
		if i < len(row) {
			selected = append(selected, row[i])
		}
	}
	return selected
}

// Widen increases the column widths so that row fits, and returns them.
func Widen(widths []int, row []Cell) []int {
	for i, c := range row {
		if i == len(widths) {
			widths = append(widths, 0)
		}
		widths[i] = max(widths[i], utf8.RuneCountInString(c.Text))
	}
	return widths
}

// Line formats one row, including the newline.
func (t *Table) Line(row []Cell, widths []int) string {
	var b strings.Builder
	for i, c := range row {
		b.WriteString(Paint(c.Text, c.Colour, t.Colours))
		if i < len(row)-1 {
			b.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(c.Text)+columnGap))
		}
	}
	b.WriteByte('\n')
	return b.String()
}

// Paint returns text in the colour c. If on is false, it returns text unchanged.
func Paint(text string, c Colour, on bool) string {
	if !on || c == NoColour || text == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// IsTerminal reports whether stream is a file that refers to a terminal.
func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// TextCell returns an uncoloured cell with the sanitized text. For empty text it returns a grey
// dash, so that the columns stay recognizable.
func TextCell(s string) Cell {
	if s == "" {
		return Cell{"-", Grey}
	}
	return Cell{Sanitize(s), NoColour}
}

// ReasonCell returns a cell with the first line of a reason. Except in wide output, the line is
// truncated to maxReasonWidth characters.
func ReasonCell(reason string, wide bool) Cell {
	line, _, more := strings.Cut(strings.TrimSpace(reason), "\n")
	if !wide && len([]rune(line)) > maxReasonWidth {
		line, more = string([]rune(line)[:maxReasonWidth-3]), true
	}
	if more {
		line += "…"
	}
	return TextCell(line)
}
