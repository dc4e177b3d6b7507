package show

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// lineWidth is the number of columns that the output of status should fit.
const lineWidth = 100

// problemWriter prints problems. It wraps lines only on a terminal, so that a log can be searched for a phrase.
type problemWriter struct {
	out   io.Writer
	width int // 0 disables wrapping
	wide  bool
}

func newProblemWriter(out io.Writer, wide bool) problemWriter {
	w := problemWriter{out: out, wide: wide}
	if file, ok := out.(*os.File); ok {
		if columns, _, err := term.GetSize(int(file.Fd())); err == nil {
			w.width = min(columns, lineWidth)
		}
	}
	return w
}

// deployment prints problems of d, each after an empty line. Wide output adds the whole reason.
func (w problemWriter) deployment(d *status.Deployment, problems []status.Problem) {
	for i := range problems {
		fmt.Fprintln(w.out)
		w.problem(d.DisplayName(), &problems[i])
	}
	renderIgnoredTags(w.out, d.IgnoredTags, w.wide)
	if w.wide && len(problems) > 0 && len(d.Problems) > 0 {
		w.text("  Reason: ", "    ", d.Reason)
	}
}

// problem prints what is wrong with subject, what still runs, and what to do.
func (w problemWriter) problem(subject string, p *status.Problem) {
	w.text("", "    ", subject+": "+p.Summary)
	for _, detail := range p.Details {
		w.text("    ", "      ", detail)
	}
	w.text("  ", "    ", p.Running)
	for _, step := range p.Steps {
		w.step(step)
	}
	if count := len(p.Alternatives); count > 0 && !w.wide {
		fmt.Fprintf(w.out, "  -o wide shows %d more %s.\n", count, cluster.OneOrMany(count, "option, which hides data", "options, which hide data"))
		return
	}
	for _, step := range p.Alternatives {
		w.step(step)
	}
}

// step prints a step. Its command is never wrapped, so that it can be copied.
func (w problemWriter) step(s status.Step) {
	switch {
	case s.Command == "":
		w.text("  ", "    ", s.Text)
	case utf8.RuneCountInString("  "+s.String()) <= lineWidth:
		fmt.Fprintf(w.out, "  %s\n", terminal.Sanitize(s.String()))
	default:
		fmt.Fprintf(w.out, "  %s, run:\n    %s\n", terminal.Sanitize(s.Text), terminal.Sanitize(s.Command))
	}
}

// text prints the lines of a text. The first line gets the prefix first, and all others get rest.
func (w problemWriter) text(first, rest, text string) {
	for line := range strings.Lines(text) {
		line = terminal.Sanitize(strings.TrimSuffix(line, "\n"))
		fmt.Fprintln(w.out, wrapLine(first+line, rest, w.width))
		first = rest
	}
}

// wrapLine breaks a line at spaces so that it fits width, and indents the continuation lines. It never breaks inside
// backticks, which enclose commands and YAML, or after "run:". A width of 0 disables wrapping.
func wrapLine(line, indent string, width int) string {
	if width == 0 {
		return line
	}
	var b strings.Builder
	column := 0
	for i, word := range unbreakableWords(line) {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case column+1+length > width && column > len(indent):
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String()
}

func unbreakableWords(line string) (words []string) {
	prose, command, hasCommand := strings.Cut(line, " run: ")
	quoted := false
	for word := range strings.SplitSeq(prose, " ") {
		if quoted {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
		}
		quoted = quoted != (strings.Count(word, "`")%2 == 1)
	}
	if hasCommand {
		words = append(words, "run:", command)
	}
	return words
}
