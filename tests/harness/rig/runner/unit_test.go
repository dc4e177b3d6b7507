package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// runReport feeds events to a report and returns what it prints.
func runReport(t *testing.T, events string, ok, strict bool) (string, bool) {
	t.Helper()
	var out strings.Builder
	r := newReport(&out)
	if err := gotest.Read(strings.NewReader(events), &out, r.handleEvent); err != nil {
		t.Fatal(err)
	}
	good := r.finish(ok, strict)
	return out.String(), good
}

const skips = `{"Action":"run","Package":"p","Test":"TestRoot"}
{"Action":"output","Package":"p","Test":"TestRoot","Output":"    p_test.go:1: needs root\n"}
{"Action":"output","Package":"p","Test":"TestRoot","Output":"--- SKIP: TestRoot (0.00s)\n"}
{"Action":"skip","Package":"p","Test":"TestRoot"}
{"Action":"output","Package":"p","Test":"TestLive","Output":"    p_test.go:2: on purpose: the suite runs it\n"}
{"Action":"skip","Package":"p","Test":"TestLive"}
{"Action":"skip","Package":"p","Test":"TestMute"}
{"Action":"output","Package":"p","Test":"TestLoud","Output":"    p_test.go:3: nobody wants to know\n"}
{"Action":"pass","Package":"p","Test":"TestLoud"}
{"Action":"output","Package":"p","Output":"PASS\n"}
{"Action":"output","Package":"p","Output":"ok  \tp\t0.1s\n"}
{"Action":"pass","Package":"p"}
`

func TestReportListsSkips(t *testing.T) {
	got, ok := runReport(t, skips, true, false)
	want := `ok  	p	0.1s

SKIPPED, 3 in all:
        p TestLive: on purpose: the suite runs it
  GAP   p TestMute: no reason given
  GAP   p TestRoot: needs root
2 of them not on purpose: CI would fail
unit: 1 passed, 0 failed, 3 skipped
`
	if diff := cmp.Diff(want, got); diff != "" || !ok {
		t.Errorf("ok = %t, want true; output (-want +got):\n%s", ok, diff)
	}
	if got, ok := runReport(t, skips, true, true); ok || !strings.Contains(got, "2 of them not on purpose: that counts as a failure here\nunit: ") {
		t.Errorf("strict mode: ok = %t, want false and a count of unexpected skips:\n%s", ok, got)
	}
	purposeful := strings.ReplaceAll(skips, "needs root", "on purpose: x")
	purposeful = strings.ReplaceAll(purposeful, `{"Action":"skip","Package":"p","Test":"TestMute"}`+"\n", "")
	if got, ok := runReport(t, purposeful, true, true); !ok || !strings.HasSuffix(got, "\nunit: 1 passed, 0 failed, 2 skipped\n") {
		t.Errorf("strict mode with only deliberate skips: ok = %t, want true and a summary:\n%s", ok, got)
	}
}

func TestReportFailures(t *testing.T) {
	for name, c := range map[string]struct{ events, want string }{
		"a test": {
			`{"Action":"output","Package":"p","Test":"TestA/sub","Output":"    p_test.go:1: bad\n"}
{"Action":"fail","Package":"p","Test":"TestA/sub"}
{"Action":"output","Package":"p","Test":"TestA","Output":"--- FAIL: TestA (0.00s)\n"}
{"Action":"fail","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Output":"FAIL\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\t0.1s\n"}
{"Action":"fail","Package":"p"}`,
			"    p_test.go:1: bad\n--- FAIL: TestA (0.00s)\nFAIL\tp\t0.1s\n" +
				"\nFAILED, and why is further up:\n        p TestA/sub\n        p TestA\nunit: 0 passed, 2 failed, 0 skipped\n",
		},
		"the process ended in a test": {
			`{"Action":"run","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestA","Output":"panic: oh\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\t0.1s\n"}
{"Action":"fail","Package":"p"}`,
			"panic: oh\nFAIL\tp\t0.1s\n\nFAILED, and why is further up:\n        p TestA, which had not ended\nunit: 0 passed, 1 failed, 0 skipped\n",
		},
		"no compiling": {
			`{"ImportPath":"p","Action":"build-output","Output":"p.go:1: undefined\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp [build failed]\n"}
{"Action":"fail","Package":"p","FailedBuild":"p"}`,
			"p.go:1: undefined\nFAIL\tp [build failed]\n\nFAILED, and why is further up:\n        p no test, but the package\nunit: 0 passed, 1 failed, 0 skipped\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, ok := runReport(t, c.events, false, false)
			if diff := cmp.Diff(c.want, got); diff != "" || ok {
				t.Errorf("ok = %t, want false; output (-want +got):\n%s", ok, diff)
			}
		})
	}
	if got, ok := runReport(t, "", true, false); ok || !strings.Contains(got, "no test ran") {
		t.Errorf("with no tests: ok = %t, want false and \"no test ran\":\n%s", ok, got)
	}
}

// TestRun runs a module whose only test is skipped for a missing prerequisite.
func TestRun(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":    "module example.com/x\n\ngo 1.26\n",
		"x_test.go": "package x\n\nimport \"testing\"\n\nfunc TestX(t *testing.T) { t.Skip(\"needs root\") }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	t.Setenv("GOFLAGS", "")
	for _, strict := range []bool{false, true} {
		var out strings.Builder
		result, err := Unit(t.Context(), UnitOptions{packages: []string{"."}, strict: strict}, &out)
		if err != nil || result.OK == strict {
			t.Errorf("Unit(strict=%t) = %+v, %v; want no error, and a failure only in strict mode", strict, result, err)
		}
		for _, want := range []string{"GAP   example.com/x TestX: needs root\n", "\nunit: 0 passed, 0 failed, 1 skipped\n"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("output lacks %q:\n%s", want, out.String())
			}
		}
	}
	if _, err := ParseUnit(nil); err == nil || !strings.Contains(err.Error(), "usage:") {
		t.Errorf("run without a package = %v, want a usage error", err)
	}
}
