// Command test runs unit tests, and then end-to-end suites, even if a unit test has failed. It ends with
// one summary, whose last line counts tests and subtests:
//
//	test: N passed, N failed, N skipped
//
// Each "--" ends the arguments for one run of the command unit. The last arguments are those of the
// command suite. The first arguments may be -omits and a text that names the tests that this run does not
// select. The summary prints that text in its line about skipped tests.
//
//	go run ./tests/harness/rig/cmd/test -short ./... -- -short push dns
package main

import (
	"github.com/jaco-sh/jaco/tests/harness/rig/runner"
)

func main() { runner.Main("test", runner.All) }
