package approve

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// renderReview prints the sections without their dangers, which belong to the verdict. Wide output adds the details
// that repeat or explain other lines. All text from the repository or the cluster passes through review.Printable.
func renderReview(out io.Writer, isWide bool, sections ...reviewSection) {
	for _, set := range setsOf(sections) {
		setPrinter{out: out, colours: terminal.NewTable(out).Colours, isWide: isWide, set: set}.print()
	}
}

// setPrinter prints the change of one deployment. It names the environments of each line or file that some of them lack.
type setPrinter struct {
	out     io.Writer
	colours bool
	isWide  bool
	set     sectionSet
}

var diffColours = map[byte]terminal.Colour{'+': terminal.Green, '-': terminal.Red, '@': terminal.Grey}

func (p setPrinter) print() {
	fmt.Fprintln(p.out, terminal.Paint(review.Printable(p.set.title()), terminal.Bold, p.colours))
	p.list("", terminal.NoColour, func(s reviewSection) []string { return s.notes })
	if p.isWide {
		p.list("", terminal.NoColour, func(s reviewSection) []string { return s.reasons })
	}
	p.list("", terminal.NoColour, p.commitLines)
	for _, f := range p.set.files(p.isWide) {
		p.printFile(f)
	}
	p.list("Effect:", terminal.NoColour, p.effectLines)
	p.list("The new files are invalid:", terminal.Red, problemLines)
	fmt.Fprintln(p.out)
}

func (p setPrinter) printFile(f sharedItem[shownFile]) {
	heading := "File " + f.item.path
	if len(f.in) < len(p.set) && f.item.path == f.in[0].anyEnvironment(f.item.path) {
		heading += " in " + f.in.environments()
	}
	if f.item.note != "" {
		heading += " (" + f.item.note + ")"
	}
	if f.item.summary != "" {
		heading = wrapLine(p.out, "", heading+": "+f.item.summary)
	}
	fmt.Fprintln(p.out, terminal.Paint(heading, terminal.Bold, p.colours))
	for line := range strings.Lines(f.item.diff) {
		fmt.Fprintln(p.out, terminal.Paint(strings.TrimSuffix(line, "\n"), diffColours[line[0]], p.colours))
	}
}

func (p setPrinter) list(heading string, colour terminal.Colour, linesOf func(reviewSection) []string) {
	lines := p.set.lines(linesOf)
	if len(lines) > 0 && heading != "" {
		fmt.Fprintln(p.out, terminal.Paint(heading, terminal.Bold, p.colours))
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

func (p setPrinter) commitLines(r reviewSection) (lines []string) {
	if r.isRenewal && !p.isWide {
		return nil
	}
	if r.MoreCommits {
		lines = append(lines, "(earlier commits are not listed, but the diff includes them)")
	}
	for _, c := range r.Commits {
		problem := c.Problem
		if !p.isWide { // further sentences are advice
			problem, _, _ = strings.Cut(problem, ". ")
		}
		signer := cmp.Or(c.Signer, "NOT SIGNED ("+problem+")")
		lines = append(lines, fmt.Sprintf("%s  %s  %s", c.ID.Short(), signer, c.Subject))
	}
	return lines
}

// maxEffectWidth is the length above which only wide output has the values of a changed setting.
const maxEffectWidth = 240

func (p setPrinter) effectLines(r reviewSection) (lines []string) {
	if r.isRenewal && !p.isWide { // the files already run
		return nil
	}
	if p.isWide || !summaryRepeatsFiles(r.Review) {
		lines = append(lines, r.Summary...)
	}
	for _, c := range r.Changes {
		text := c.String()
		if len(text) > maxEffectWidth && !p.isWide {
			text = c.Field + ": changed; -o wide shows the values"
		}
		switch {
		case c.Summarized, c.Redundant, c.IsInDiff && !p.isWide:
		case c.Service == "":
			lines = append(lines, text)
		case c.Kind == desired.Added || c.Kind == desired.Removed:
			lines = append(lines, fmt.Sprintf("%s is %s, %s", c.Service, c.Kind, text))
		default:
			lines = append(lines, c.Service+"  "+text)
		}
	}
	if len(r.Unpinned) > 0 && len(r.Changes) > 0 {
		lines = append(lines, desired.UnpinnedNote(r.Unpinned))
	}
	if len(r.Changes)+len(r.Summary) == 0 && r.Invalid == "" {
		return []string{"no setting changes"}
	}
	return lines
}

// summaryRepeatsFiles reports whether the lines of the encrypted files state everything that r.Summary does.
func summaryRepeatsFiles(r *review.Review) bool {
	isSummarized := func(f review.File) bool { return f.Summary != "" }
	isIrregular := func(f review.File) bool {
		_, isEncrypted := sops.FormatOf(f.Path)
		return isEncrypted && f.Summary == ""
	}
	return slices.ContainsFunc(r.Files, isSummarized) && !slices.ContainsFunc(r.Files, isIrregular) &&
		!r.HasUnnamedKeys()
}
