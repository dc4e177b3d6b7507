// Command suite runs end-to-end suites, which are the Go test packages under tests/ that need real
// Docker Engines. It builds the binaries once, streams the test output, and cleans up after a suite
// that crashed or timed out. Each suite ends with this line, which counts tests and subtests:
//
//	suite NAME: N passed, N failed, N skipped in 1m15s
//
// The exit status is 1 if a test failed or a suite ran no tests. If JACO_REQUIRE_RIG is set or
// CI=true, it is also 1 if a test was skipped with a reason that does not start with
// "on purpose: ".
//
// Suites spend much of their time waiting for engines, so -at-once can run several in parallel.
// Their output is not interleaved. The last messages of the failed tests are repeated at the end.
//
//	go run ./tests/harness/rig/cmd/suite [-short] [-run REGEXP] [-timeout 20m] [-count N] [-race] [-at-once N] [-quiet] NAME...
package main

import (
	"context"
	"io"

	"github.com/jaco-sh/jaco/tests/harness/rig/runner"
)

func main() { runner.Main("suite", run) }

func run(ctx context.Context, args []string, out io.Writer) (bool, error) {
	options, err := runner.ParseSuites(args)
	if err != nil {
		return false, err
	}
	results, err := runner.Suites(ctx, options, out)
	return runner.AllOK(results), err
}
