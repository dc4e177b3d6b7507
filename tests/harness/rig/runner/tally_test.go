package runner

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

func TestTally(t *testing.T) {
	const (
		passes = `{"Action":"run","Test":"TestA"}
{"Action":"output","Test":"TestA","Output":"=== RUN   TestA\n"}
{"Action":"output","Test":"TestA","Output":"    a_test.go:1: fine\n"}
{"Action":"pass","Test":"TestA"}
`
		skips = `{"Action":"output","Test":"TestB","Output":"    b_test.go:2: no engine\n"}
{"Action":"skip","Test":"TestB"}
`
		mute     = `{"Action":"skip","Test":"TestC"}` + "\n"
		purposed = `{"Action":"output","Test":"TestD","Output":"    d_test.go:3: on purpose: x\n"}
{"Action":"skip","Test":"TestD"}
`
		fails  = `{"Action":"fail","Test":"TestE"}` + "\n"
		broken = `{"Action":"build-output","Output":"x.go:1: undefined\n"}
{"Action":"output","Output":"FAIL\n"}
`
		whole = `{"Action":"skip"}` + "\n"
	)
	for name, c := range map[string]struct {
		events      string
		bad, strict bool // whether go test failed; whether this is CI
		want        bool
		output      string
	}{
		"all pass": {events: passes, strict: true, want: true, output: "    a_test.go:1: fine\nsuite s: 1 passed, 0 failed, 0 skipped in 1m15s\n"},
		"one skips": {events: passes + skips, want: true, output: "    a_test.go:1: fine\n    b_test.go:2: no engine\n" +
			"suite s SKIPPED TestB: no engine\nsuite s skipped tests: CI would fail\nsuite s: 1 passed, 0 failed, 1 skipped in 1m15s\n"},
		"two skip in CI": {events: passes + skips + mute, strict: true, output: "    a_test.go:1: fine\n    b_test.go:2: no engine\n" +
			"suite s SKIPPED TestB: no engine\nsuite s SKIPPED TestC: no reason given\n" +
			"suite s skipped tests: that counts as a failure here\nsuite s: 1 passed, 0 failed, 2 skipped in 1m15s\n"},
		"on purpose": {events: passes + purposed, strict: true, want: true, output: "    a_test.go:1: fine\n    d_test.go:3: on purpose: x\n" +
			"suite s: 1 passed, 0 failed, 1 skipped in 1m15s\n"},
		"one fails":    {events: passes + fails, bad: true, output: "    a_test.go:1: fine\nsuite s: 1 passed, 1 failed, 0 skipped in 1m15s\n"},
		"no compiling": {events: broken, bad: true, output: "x.go:1: undefined\nsuite s: 0 passed, 1 failed, 0 skipped in 1m15s\n"},
		"no test":      {events: whole, output: "suite s ran no test: that counts as a failure\nsuite s: 0 passed, 0 failed, 0 skipped in 1m15s\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			suite := newTally(&out)
			if err := gotest.Read(strings.NewReader(c.events), &out, suite.handleEvent); err != nil {
				t.Fatal(err)
			}
			got := suite.finish("s", 75*time.Second, !c.bad, c.strict)
			if diff := cmp.Diff(c.output, out.String()); diff != "" || got != c.want {
				t.Errorf("ok = %t, want %t; output (-want +got):\n%s", got, c.want, diff)
			}
		})
	}
}

func TestFailureMessages(t *testing.T) {
	suite := newTally(&strings.Builder{})
	for _, line := range []string{
		"    a_test.go:1: one\n", "    a_test.go:2: two\n", "    a_test.go:3: three\n", "    a_test.go:4: refused\n", "        and more\n",
		"    testing.go:5: --- /tmp/jacod.log\n", "        level=INFO\n", "--- FAIL: TestA (1.00s)\n",
	} {
		suite.handleEvent(gotest.Event{Action: "output", Test: "TestA", Output: line})
		suite.handleEvent(gotest.Event{Action: "output", Test: "TestB", Output: line})
	}
	suite.handleEvent(gotest.Event{Action: "fail", Test: "TestA"})
	suite.handleEvent(gotest.Event{Action: "pass", Test: "TestB"})
	want := []string{"TestA: a_test.go:2: two", "TestA: a_test.go:3: three", "TestA: a_test.go:4: refused"}
	if diff := cmp.Diff(want, suite.failures); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestFailedTestEndsWithItsReason(t *testing.T) {
	const verdict = "--- FAIL: TestA/step (1.00s)\n"
	var out strings.Builder
	suite := newTally(&out)
	for _, text := range []string{
		"    a_test.go:1: " + strings.Repeat("earlier ", 2000) + "\n",
		"    a_test.go:2: wait for ", "the shop\n", "        n1: Degraded\n", "        --- /tmp/n1/jacod.log\n", "        level=INFO\n",
		"    testing.go:5: --- /tmp/n2/jacod.log\n", "        level=INFO\n", verdict,
	} {
		suite.handleEvent(gotest.Event{Action: "output", Test: "TestA/step", Output: text})
	}
	suite.handleEvent(gotest.Event{Action: "fail", Test: "TestA/step"})
	const want = "\n    a_test.go:2: wait for the shop\n        n1: Degraded\n"
	if _, end, _ := strings.Cut(out.String(), verdict); !strings.HasSuffix(end, want) || len(end) > 6000 {
		t.Errorf("the output after the verdict is %q, want a short text that ends with %q", end, want)
	}
}
