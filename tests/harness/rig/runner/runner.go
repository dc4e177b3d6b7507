// Package runner runs unit tests and end-to-end suites with go test, and reports their results. The
// commands unit, suite and test wrap it.
package runner

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// Main runs a command until it ends or is interrupted, and exits with 1 unless it reports success.
func Main(name string, run func(ctx context.Context, args []string, out io.Writer) (bool, error)) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ok, err := run(ctx, os.Args[1:], os.Stdout)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
	}
	stop()
	if err != nil || !ok {
		os.Exit(1)
	}
}

// Result is the result of the unit tests, or of one suite.
type Result struct {
	Name     string // such as "unit" or "suite push"
	OK       bool
	Counts   gotest.Counts
	Elapsed  time.Duration
	Failures []string // one line each
	Skips    []string // the reason of each skipped test
}

func (r Result) String() string {
	return fmt.Sprintf("%s: %s in %s", r.Name, r.Counts, r.Elapsed.Round(time.Second))
}

func (r Result) printFailures(out io.Writer) {
	for _, failure := range r.Failures {
		_, _ = fmt.Fprintf(out, "%s FAILED %s\n", r.Name, failure)
	}
}

// AllOK reports whether every result is a success.
func AllOK(results []Result) bool {
	return !slices.ContainsFunc(results, func(r Result) bool { return !r.OK })
}

// All runs unit tests and then suites, prints one summary, and reports whether everything passed. The
// argument "--" ends each list of arguments for ParseUnit. The last arguments are for ParseSuites.
// The arguments may start with -omits and a description of the tests that they do not select, for the summary.
func All(ctx context.Context, args []string, out io.Writer) (bool, error) {
	var omitted string
	if len(args) > 1 && args[0] == "-omits" {
		omitted = args[1]
		args = args[2:]
	}
	var units []UnitOptions
	for at := slices.Index(args, "--"); at >= 0; at = slices.Index(args, "--") {
		options, err := ParseUnit(args[:at])
		if err != nil {
			return false, err
		}
		units, args = append(units, options), args[at+1:]
	}
	suiteOptions, err := ParseSuites(args)
	if err != nil {
		return false, err
	}
	var results []Result
	for _, options := range units {
		result, err := Unit(ctx, options, out)
		if err != nil {
			return false, err
		}
		results = append(results, result)
	}
	suites, err := Suites(ctx, suiteOptions, out)
	results = append(results, suites...)
	if err != nil {
		results = append(results, Result{Name: "suites", Failures: []string{err.Error()}, Counts: gotest.Counts{Failed: 1}})
	}
	printSummary(out, results, omitted)
	return AllOK(results), nil
}

func printSummary(out io.Writer, results []Result, omitted string) {
	_, _ = fmt.Fprintln(out, "\nSummary")
	var total gotest.Counts
	var skips []string
	for _, r := range results {
		verdict := "ok"
		if !r.OK {
			verdict = "FAIL"
		}
		_, _ = fmt.Fprintf(out, "%-4s  %s\n", verdict, r)
		total.Passed += r.Counts.Passed
		total.Failed += r.Counts.Failed
		total.Skipped += r.Counts.Skipped
		skips = append(skips, r.Skips...)
	}
	for _, r := range results {
		r.printFailures(out)
	}
	_, _ = fmt.Fprintln(out, describeSkips(skips, omitted))
	_, _ = fmt.Fprintf(out, "test: %s\n", total)
}

// shortTags is the flag with which the short form builds all tests and programs, so that they share one build cache.
// With this tag, kopia creates repositories without scrypt, which otherwise runs in every backup operation.
const shortTags = "-tags=testing"
