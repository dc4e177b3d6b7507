package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/desired"
)

// renderReview prints one review. All text from the repository or the cluster passes through review.Printable.
func renderReview(out io.Writer, s reviewSection) {
	colours := newTable(out).colours
	list := func(heading string, c colour, lines []string) {
		if len(lines) > 0 && heading != "" {
			fmt.Fprintf(out, "\n%s\n", paint(heading, bold, colours))
		}
		for _, line := range lines {
			fmt.Fprintf(out, "  %s\n", paint(review.Printable(line), c, colours))
		}
	}
	fmt.Fprintln(out, paint(review.Printable(s.title), bold, colours))
	list("", noColour, s.notes)
	list("Dangerous changes:", red, s.Dangers)
	if s.Invalid != "" {
		list("The new files are invalid:", red, strings.Split(s.Invalid, "\n"))
	}
	list("Commits:", noColour, commitLines(s.Review))
	list("Effect:", noColour, effectLines(s.Review))
	for _, f := range s.Files {
		fmt.Fprintf(out, "\n%s\n", paint(strings.TrimSuffix("File "+f.Path+" ("+review.Printable(f.Note)+")", " ()"), bold, colours))
		for line := range strings.Lines(cmp.Or(f.ShortDiff, f.Diff)) {
			fmt.Fprintln(out, paint(strings.TrimSuffix(line, "\n"), map[byte]colour{'+': green, '-': red, '@': grey}[line[0]], colours))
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
		case c.Summarized:
		case c.Service == "":
			lines = append(lines, c.String())
		case c.Kind == desired.Added || c.Kind == desired.Removed:
			lines = append(lines, fmt.Sprintf("%s is %s, %s", c.Service, c.Kind, c.String()))
		default:
			lines = append(lines, c.Service+"  "+c.String())
		}
	}
	if len(lines) == 0 && r.Invalid == "" {
		return []string{"no setting changes"}
	}
	return lines
}
