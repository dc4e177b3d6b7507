package runner

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// tally prints a suite's output as it arrives and collects the results.
type tally struct {
	out             io.Writer
	counts          gotest.Counts
	output          map[string][]string // output of each running test
	skips           []string            // the reason of each skipped test
	unexpectedSkips []string            // tests that were skipped without gotest.OnPurpose, with their reasons
	failures        []string            // last messages of the failed tests
}

func newTally(out io.Writer) *tally { return &tally{out: out, output: map[string][]string{}} }

func (t *tally) handleEvent(ev gotest.Event) {
	t.counts.Take(ev)
	switch ev.Action {
	case "output", "build-output":
		if gotest.Noise(ev.Output) {
			return
		}
		_, _ = io.WriteString(t.out, ev.Output)
		if ev.Test != "" {
			t.output[ev.Test] = append(t.output[ev.Test], ev.Output)
		}
	case "pass", "fail", "skip":
		reason := gotest.SkipReason(t.output[ev.Test])
		if ev.Action == "fail" {
			t.reportFailure(ev.Test)
		}
		delete(t.output, ev.Test)
		if ev.Action != "skip" || ev.Test == "" {
			return
		}
		t.skips = append(t.skips, reason)
		if !strings.HasPrefix(reason, gotest.OnPurpose) {
			t.unexpectedSkips = append(t.unexpectedSkips, ev.Test+": "+cmp.Or(reason, "no reason given"))
		}
	}
}

// reportFailure repeats a failed test's last messages after its log excerpts, and keeps their first lines for the summary.
func (t *tally) reportFailure(test string) {
	if reason := gotest.FailureReason(t.output[test]); reason != "" {
		_, _ = fmt.Fprintf(t.out, "Last messages of %s:\n%s", test, reason)
	}
	for _, words := range gotest.LastWords(t.output[test]) {
		t.failures = append(t.failures, test+": "+words)
	}
}

// finish prints the suite's summary and reports whether the suite passed. ok is whether go test
// succeeded. If strict is set, a skip without gotest.OnPurpose counts as a failure.
func (t *tally) finish(name string, took time.Duration, ok, strict bool) bool {
	if !ok && t.counts.Failed == 0 {
		t.counts.Failed = 1 // the suite did not compile, crashed or timed out
	}
	for _, gap := range t.unexpectedSkips {
		_, _ = fmt.Fprintf(t.out, "suite %s SKIPPED %s\n", name, gap)
	}
	switch {
	case ok && t.counts.Passed == 0:
		_, _ = fmt.Fprintf(t.out, "suite %s ran no test: that counts as a failure\n", name)
	case len(t.unexpectedSkips) > 0 && strict:
		_, _ = fmt.Fprintf(t.out, "suite %s skipped tests: that counts as a failure here\n", name)
	case len(t.unexpectedSkips) > 0:
		_, _ = fmt.Fprintf(t.out, "suite %s skipped tests: CI would fail\n", name)
	}
	_, _ = fmt.Fprintf(t.out, "suite %s: %s in %s\n", name, t.counts, took.Round(time.Second))
	return ok && t.counts.Failed == 0 && t.counts.Passed > 0 && (len(t.unexpectedSkips) == 0 || !strict)
}
