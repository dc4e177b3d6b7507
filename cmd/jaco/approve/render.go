package approve

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
)

// renderReview prints the sections. All text from the repository or the cluster passes through review.Printable.
func renderReview(out io.Writer, sections ...reviewSection) {
	for _, set := range setsOf(sections) {
		setPrinter{out: out, colours: terminal.NewTable(out).Colours, set: set}.print()
	}
}

// setPrinter prints the change of one deployment. It names the environments of each line or file that some of them lack.
type setPrinter struct {
	out     io.Writer
	colours bool
	set     sectionSet
}

var diffColours = map[byte]terminal.Colour{'+': terminal.Green, '-': terminal.Red, '@': terminal.Grey}

func (p setPrinter) print() {
	fmt.Fprintln(p.out, terminal.Paint(review.Printable(p.set.title()), terminal.Bold, p.colours))
	p.list("", terminal.NoColour, func(s reviewSection) []string { return s.notes })
	p.list("Dangerous changes:", terminal.Red, func(s reviewSection) []string { return s.Dangers })
	p.list("The new files are invalid:", terminal.Red, problemLines)
	p.list("Commits:", terminal.NoColour, commitLines)
	p.list("Effect:", terminal.NoColour, effectLines)
	for _, f := range p.set.files() {
		heading := "File " + f.item.path
		if len(f.in) < len(p.set) {
			heading += " in " + f.in.environments()
		}
		if f.item.note != "" {
			heading += " (" + f.item.note + ")"
		}
		fmt.Fprintf(p.out, "\n%s\n", terminal.Paint(heading, terminal.Bold, p.colours))
		if f.item.summary != "" {
			fmt.Fprintln(p.out, wrapLine(p.out, "  ", f.item.summary))
		}
		for line := range strings.Lines(f.item.diff) {
			fmt.Fprintln(p.out, terminal.Paint(strings.TrimSuffix(line, "\n"), diffColours[line[0]], p.colours))
		}
	}
	fmt.Fprintln(p.out)
}

func (p setPrinter) list(heading string, colour terminal.Colour, linesOf func(reviewSection) []string) {
	lines := p.set.lines(linesOf)
	if len(lines) > 0 && heading != "" {
		fmt.Fprintf(p.out, "\n%s\n", terminal.Paint(heading, terminal.Bold, p.colours))
	}
	indent, environments := "  ", p.set.environments()
	for _, line := range lines {
		if next := line.in.environments(); next != environments {
			indent, environments = "    ", next
			fmt.Fprintf(p.out, "  In %s:\n", environments)
		}
		fmt.Fprintln(p.out, terminal.Paint(wrapLine(p.out, indent, line.item), colour, p.colours))
	}
}

// wrapLine makes a text printable, and fits it to the terminal. Further lines are indented deeply, so that the rest of a commit's
// subject cannot pass for a line of the review.
func wrapLine(out io.Writer, indent, text string) string {
	return terminal.Wrap(indent+review.Printable(text), indent+"      ", terminal.Columns(out))
}

func problemLines(s reviewSection) []string {
	return strings.FieldsFunc(s.Invalid, func(r rune) bool { return r == '\n' })
}

func commitLines(r reviewSection) (lines []string) {
	if r.MoreCommits {
		lines = append(lines, "(earlier commits are not listed, but the diff includes them)")
	}
	for _, c := range r.Commits {
		lines = append(lines, fmt.Sprintf("%s  %s  %s", c.ID.Short(), cmp.Or(c.Signer, "NOT SIGNED ("+c.Problem+")"), c.Subject))
	}
	return lines
}

func effectLines(r reviewSection) (lines []string) {
	lines = append(lines, r.Summary...)
	for _, c := range r.Changes {
		switch {
		case c.Summarized, c.Redundant:
		case c.Service == "":
			lines = append(lines, c.String())
		case c.Kind == desired.Added || c.Kind == desired.Removed:
			lines = append(lines, fmt.Sprintf("%s is %s, %s", c.Service, c.Kind, c.String()))
		default:
			lines = append(lines, c.Service+"  "+c.String())
		}
	}
	if len(r.Unpinned) > 0 && len(r.Changes) > 0 {
		lines = append(lines, desired.UnpinnedNote(r.Unpinned))
	}
	if len(lines) == 0 && r.Invalid == "" {
		return []string{"no setting changes"}
	}
	return lines
}
