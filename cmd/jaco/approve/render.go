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

// renderReview prints one review. All text from the repository or the cluster passes through review.Printable.
func renderReview(out io.Writer, s reviewSection) {
	colours := terminal.NewTable(out).Colours
	list := func(heading string, c terminal.Colour, lines []string) {
		if len(lines) > 0 && heading != "" {
			fmt.Fprintf(out, "\n%s\n", terminal.Paint(heading, terminal.Bold, colours))
		}
		for _, line := range lines {
			fmt.Fprintf(out, "  %s\n", terminal.Paint(review.Printable(line), c, colours))
		}
	}
	fmt.Fprintln(out, terminal.Paint(review.Printable(s.title), terminal.Bold, colours))
	list("", terminal.NoColour, s.notes)
	list("Dangerous changes:", terminal.Red, s.Dangers)
	if s.Invalid != "" {
		list("The new files are invalid:", terminal.Red, strings.Split(s.Invalid, "\n"))
	}
	list("Commits:", terminal.NoColour, commitLines(s.Review))
	list("Effect:", terminal.NoColour, effectLines(s.Review))
	for _, f := range s.Files {
		fmt.Fprintf(out, "\n%s\n", terminal.Paint(strings.TrimSuffix("File "+f.Path+" ("+review.Printable(f.Note)+")", " ()"), terminal.Bold, colours))
		for line := range strings.Lines(cmp.Or(f.ShortDiff, f.Diff)) {
			fmt.Fprintln(out, terminal.Paint(strings.TrimSuffix(line, "\n"), map[byte]terminal.Colour{'+': terminal.Green, '-': terminal.Red, '@': terminal.Grey}[line[0]], colours))
		}
	}
	fmt.Fprintln(out)
}

func commitLines(r *review.Review) (lines []string) {
	if r.MoreCommits {
		lines = append(lines, "(earlier commits are not listed, but the diff includes them)")
	}
	for _, c := range r.Commits {
		lines = append(lines, fmt.Sprintf("%s  %s  %s", c.ID.Short(), cmp.Or(c.Signer, "NOT SIGNED ("+c.Problem+")"), c.Subject))
	}
	return lines
}

func effectLines(r *review.Review) (lines []string) {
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
