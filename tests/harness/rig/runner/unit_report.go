package runner

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// report prints the relevant parts of go test's events as they arrive.
type report struct {
	out    io.Writer
	counts gotest.Counts
	// output holds the output of running tests, by package and test name. A package's own output is
	// stored under the empty test name.
	output  map[string]map[string][]string
	failed  map[string][]string // by package, the tests that failed or were still running when it failed
	skipped []skip
}

// skip is a test that did not run.
type skip struct{ pkg, test, reason string }

func newReport(out io.Writer) *report {
	return &report{out: out, output: map[string]map[string][]string{}, failed: map[string][]string{}}
}

func (r *report) handleEvent(ev gotest.Event) {
	r.counts.Take(ev)
	switch ev.Action {
	case "build-output":
		r.print(ev.Output)
	case "run", "output":
		tests := r.output[ev.Package]
		if tests == nil {
			tests = map[string][]string{}
			r.output[ev.Package] = tests
		}
		if ev.Action == "run" {
			tests[ev.Test] = nil
		} else if !gotest.Noise(ev.Output) {
			tests[ev.Test] = append(tests[ev.Test], ev.Output)
		}
	case "pass", "fail", "skip":
		if ev.Test == "" {
			r.endPackage(ev)
		} else {
			r.endTest(ev)
		}
	}
}

// endTest prints the output of a test that failed.
func (r *report) endTest(ev gotest.Event) {
	lines := r.output[ev.Package][ev.Test]
	delete(r.output[ev.Package], ev.Test)
	switch ev.Action {
	case "fail":
		r.failed[ev.Package] = append(r.failed[ev.Package], ev.Test)
		r.print(lines...)
	case "skip":
		r.skipped = append(r.skipped, skip{ev.Package, ev.Test, gotest.SkipReason(lines)})
	}
}

// endPackage prints the package's result line. If the package failed, it first prints the output of
// the unfinished tests, because one of them probably ended the process.
func (r *report) endPackage(ev gotest.Event) {
	tests := r.output[ev.Package]
	delete(r.output, ev.Package)
	if ev.Action != "fail" {
		if lines := tests[""]; len(lines) > 0 {
			r.print(lines[len(lines)-1])
		}
		return
	}
	crashed := len(r.failed[ev.Package]) == 0 // or did not compile, or timed out
	for _, test := range slices.Sorted(maps.Keys(tests)) {
		if test != "" {
			r.print(tests[test]...)
			r.failed[ev.Package] = append(r.failed[ev.Package], test+", which had not ended")
		}
	}
	r.print(tests[""]...)
	if crashed {
		r.counts.Failed++
	}
	if len(r.failed[ev.Package]) == 0 {
		r.failed[ev.Package] = []string{"no test, but the package"}
	}
}

func (r *report) print(lines ...string) {
	for _, line := range lines {
		_, _ = io.WriteString(r.out, line)
	}
}

// failures returns the package and the name of each failed test.
func (r *report) failures() (names []string) {
	for _, pkg := range slices.Sorted(maps.Keys(r.failed)) {
		for _, test := range r.failed[pkg] {
			names = append(names, pkg+" "+test)
		}
	}
	return names
}

// finish lists the skipped and failed tests, prints the summary and reports whether the run passed.
// ok is whether go test succeeded.
func (r *report) finish(ok, strict bool) bool {
	gaps := 0
	if len(r.skipped) > 0 {
		r.print(fmt.Sprintf("\nSKIPPED, %d in all:\n", len(r.skipped)))
	}
	slices.SortFunc(r.skipped, func(a, b skip) int { return cmp.Or(cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.test, b.test)) })
	for _, s := range r.skipped {
		mark := "        "
		if !strings.HasPrefix(s.reason, gotest.OnPurpose) {
			gaps++
			mark = "  GAP   "
		}
		r.print(fmt.Sprintf("%s%s %s: %s\n", mark, s.pkg, s.test, cmp.Or(s.reason, "no reason given")))
	}
	if len(r.failed) > 0 {
		r.print("\nFAILED, and why is further up:\n") // possibly far up, because a timeout dumps all goroutines
	}
	for _, failure := range r.failures() {
		r.print("        " + failure + "\n")
	}
	switch {
	case gaps > 0 && strict:
		r.print(fmt.Sprintf("%d of them not on purpose: that counts as a failure here\n", gaps))
	case gaps > 0:
		r.print(fmt.Sprintf("%d of them not on purpose: CI would fail\n", gaps))
	}
	if r.counts == (gotest.Counts{}) {
		ok = false
		r.print("no test ran: that counts as a failure\n")
	}
	r.print(fmt.Sprintf("unit: %s\n", r.counts))
	return ok && r.counts.Failed == 0 && (gaps == 0 || !strict)
}
