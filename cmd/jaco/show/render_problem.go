package show

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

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
	return problemWriter{out: out, width: min(terminal.Columns(out), lineWidth), wide: wide}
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
		fmt.Fprintln(w.out, terminal.Wrap(first+line, rest, w.width))
		first = rest
	}
}

// renderReleases prints the proposed releases of a deployment. For "", it prints those of all deployments.
func renderReleases(out io.Writer, st *status.Status, deployment string) {
	for _, r := range st.Sync.Releases {
		if deployment == "" || deployment == r.Deployment {
			fmt.Fprintln(out)
			name := st.Cluster.DisplayName(r.Deployment)
			newProblemWriter(out, false).problem(name, &status.Problem{Summary: r.String(), Steps: []status.Step{r.Step(name)}})
		}
	}
}

// renderFailingPaths prints the paths whose requests have failed most. For the service "", it prints those of all
// services.
func renderFailingPaths(out io.Writer, d *status.Deployment, service string) {
	label := "Failing  "
	for i := range d.Services {
		s := &d.Services[i]
		if service != "" && s.Name != service {
			continue
		}
		note := ""
		hasOutage := d.MayHave(status.FaultID{Kind: status.FaultOutage, Object: s.Name})
		if s.MissingURLs != nil && s.MissingURLs.Percent > 0 && !hasOutage {
			note = ", with status 404"
		}
		for _, p := range s.FailingPaths {
			fmt.Fprintf(out, "%s%s: %d for %q%s\n", label, s.Name, p.Failed, p.Path, note)
			label = strings.Repeat(" ", labelWidth)
		}
	}
}
