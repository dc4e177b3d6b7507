package runner

import (
	"io"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

func TestDescribeSkips(t *testing.T) {
	reasons := []string{
		gotest.OnPurpose + gotest.MissingProgram + "sops",
		gotest.MissingProgram + "sops",
		gotest.MissingProgram + "act",
		gotest.OnPurpose + "-short; waits for a minute",
		gotest.OnPurpose + "this kernel has no WireGuard",
		"needs root",
	}
	const want = "Skipped: 3 tests for lack of act, sops (build/deps.sh test, with micromamba on the PATH); " +
		"other suites (make more); 1 test of the full form (make test-all); 2 tests for the reasons above"
	if got := describeSkips(reasons, "other suites (make more)"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := describeSkips(nil, ""); got != "Skipped: nothing" {
		t.Errorf("without skips: %s", got)
	}
}

func TestMissingProgramFailsIfInstallable(t *testing.T) {
	for _, test := range []struct {
		program       string
		hasMicromamba bool
		wantOK        bool
	}{
		{"sops", false, true},
		{"sops", true, false},
		{"jq", false, false},
	} {
		r := newReport(io.Discard)
		reason := gotest.MissingReason(test.program, test.hasMicromamba)
		line := "    x_test.go:1: " + reason + "\n"
		r.handleEvent(gotest.Event{Action: "output", Package: "p", Test: "TestX", Output: line})
		r.handleEvent(gotest.Event{Action: "skip", Package: "p", Test: "TestX"})
		if ok := r.finish(true, true); ok != test.wantOK {
			t.Errorf("%+v: the strict run returns %t", test, ok)
		}
	}
}
