package runner

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestParse(t *testing.T) {
	o, err := ParseSuites([]string{"-run", "TestX", "-timeout", "3m", "-at-once", "2", "push", "idle"})
	if err != nil {
		t.Fatal(err)
	}
	if o.run != "TestX" || o.timeout != 3*time.Minute || o.count != 1 || o.atOnce != 2 || strings.Join(o.names, " ") != "push idle" {
		t.Errorf("options %+v", o)
	}
	if _, err := ParseSuites(nil); err == nil || !strings.Contains(err.Error(), "usage:") {
		t.Errorf("parse without a suite name = %v, want a usage error", err)
	}
	if _, err := ParseSuites([]string{"-at-once", "0", "push"}); err == nil || !strings.Contains(err.Error(), "-at-once") {
		t.Errorf("parse with -at-once 0 = %v, want an error that names the flag", err)
	}
}

func TestUnknownSuite(t *testing.T) {
	results, err := Suites(t.Context(), SuiteOptions{names: []string{"no-such-suite"}}, &strings.Builder{})
	if err == nil || !strings.Contains(err.Error(), `no suite "no-such-suite"`) {
		t.Errorf("Suites: %v, %v", results, err)
	}
}

// TestSuiteSkippedWithoutRunner runs a suite with plain go test. The output must show that the
// suite did not run, and the run must fail if suites are required.
func TestSuiteSkippedWithoutRunner(t *testing.T) {
	t.Setenv(rig.BinEnv, "")
	for value, want := range map[string]string{"": "[no tests to run]", "1": "suite plan SKIPPED: not asked for"} {
		t.Setenv(rig.RequireEnv, value)
		output, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "github.com/jaco-sh/jaco/tests/e2e/plan").CombinedOutput()
		if required := value != ""; (err != nil) != required || !strings.Contains(string(output), want) {
			t.Errorf("%s=%q: %v, want %q in:\n%s", rig.RequireEnv, value, err, want, output)
		}
	}
}
