// Command unit runs unit tests. It prints one line per package and the output of failed tests. At
// the end it lists every skipped test with its reason, so that skips are noticed. The last line
// counts tests and subtests:
//
//	unit: N passed, N failed, N skipped
//
// The exit status is 1 if a test failed or no test ran. If JACO_REQUIRE_RIG is set or CI=true, it
// is also 1 if a test was skipped with a reason that does not start with "on purpose: ".
//
//	go run ./tests/harness/rig/cmd/unit [-timeout 20m] [-race] [-short] [-run REGEXP] [-skip REGEXP]
//		[-except PACKAGES] PACKAGE...
package main

import (
	"context"
	"io"

	"github.com/jaco-sh/jaco/tests/harness/rig/runner"
)

func main() { runner.Main("unit", run) }

func run(ctx context.Context, args []string, out io.Writer) (bool, error) {
	options, err := runner.ParseUnit(args)
	if err != nil {
		return false, err
	}
	result, err := runner.Unit(ctx, options, out)
	return result.OK, err
}
