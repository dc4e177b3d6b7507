package runner

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// describeSkips returns one line that says what a run left out, and which command adds it. It takes the reason of
// each skipped test, and a description of the tests that the run did not select, which may be "".
func describeSkips(reasons []string, unselected string) string {
	var long, lackProgram, other int
	var programs []string
	for _, reason := range reasons {
		program, isMissing := strings.CutPrefix(strings.TrimPrefix(reason, gotest.OnPurpose), gotest.MissingProgram)
		switch {
		case isMissing:
			lackProgram++
			programs = append(programs, program)
		case isLongTest(reason):
			long++
		default:
			other++
		}
	}
	var parts []string
	if lackProgram > 0 {
		slices.Sort(programs)
		parts = append(parts, fmt.Sprintf("%s for lack of %s (build/deps.sh test, with micromamba on the PATH)",
			countTests(lackProgram), strings.Join(slices.Compact(programs), ", ")))
	}
	if unselected != "" {
		parts = append(parts, unselected)
	}
	if long > 0 {
		parts = append(parts, countTests(long)+" of the full form (make test-all)")
	}
	if other > 0 {
		parts = append(parts, countTests(other)+" for the reasons above")
	}
	if len(parts) == 0 {
		return "Skipped: nothing"
	}
	return "Skipped: " + strings.Join(parts, "; ")
}

// isLongTest reports whether a reason says that only the full form runs the test.
func isLongTest(reason string) bool { return strings.HasPrefix(reason, gotest.OnPurpose+"-short") }

// printSkips prints the reasons of the skipped tests, except for the tests of the full form.
func (r Result) printSkips(out io.Writer) {
	for _, reason := range slices.Compact(slices.Sorted(slices.Values(r.Skips))) {
		if !isLongTest(reason) {
			_, _ = fmt.Fprintf(out, "%s skipped tests: %s\n", r.Name, reason)
		}
	}
}

func countTests(n int) string {
	if n == 1 {
		return "1 test"
	}
	return fmt.Sprintf("%d tests", n)
}
