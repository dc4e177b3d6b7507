package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// TestMonitoringExample checks that status plan accepts examples/monitoring with the privileges of
// its allow.yaml, and ignores none of its fields.
func TestMonitoringExample(t *testing.T) {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS("../../examples/monitoring")))
	allow, err := os.ReadFile(filepath.Join(dir, "allow.yaml"))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "trust.yaml"), []byte(planTrust+string(allow)), 0o600))
	var out bytes.Buffer
	root := clitest.NewRoot()
	root.SetArgs([]string{"status", "plan", "--offline", "-o", "json", dir})
	root.SetOut(&out)
	if err := root.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	var plan dryrun.Plan
	check(t, json.Unmarshal(out.Bytes(), &plan))
	if len(plan.Deployments) != 2 {
		t.Fatalf("the plan has the deployments %+v, want two", plan.Deployments)
	}
	for _, d := range plan.Deployments {
		if len(d.Ignored) > 0 {
			t.Errorf("ignored fields: %+v", d.Ignored)
		}
	}
}
