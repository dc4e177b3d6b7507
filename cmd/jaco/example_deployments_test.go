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

// exampleFleet returns a fleet repository with one example, completed as examples/README.md describes.
func exampleFleet(t *testing.T, name, allow string, secrets []string) string {
	t.Helper()
	dir := t.TempDir()
	folder := filepath.Join(dir, "deployments", name)
	check(t, os.CopyFS(folder, os.DirFS(filepath.Join("../../examples", name))))
	encrypted, err := os.ReadFile("../../desired/sops/testdata/good/binary/token.sops.txt")
	check(t, err)
	for _, secret := range secrets {
		check(t, os.WriteFile(filepath.Join(folder, secret+".sops.txt"), encrypted, 0o600))
	}
	check(t, os.WriteFile(filepath.Join(dir, "trust.yaml"), []byte(planTrust+allow), 0o600))
	check(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte("backup: {targets: {nas: {path: /mnt/nas/jaco}}}\n"), 0o600))
	return dir
}

// TestExampleDeployments checks that status plan accepts each example, and ignores none of its fields.
func TestExampleDeployments(t *testing.T) {
	for name, example := range map[string]struct {
		allow   string
		secrets []string
	}{
		"admin":       {"allow:\n  - {deployment: admin, privileges: [\"network:databases\"]}\n", []string{"users"}},
		"app":         {secrets: []string{"db_password"}},
		"etcd":        {},
		"postgres-ha": {secrets: []string{"etcd_password", "api_password", "superuser_password", "replication_password", "app_password"}},
		"wordpress":   {secrets: []string{"db_password", "root_password"}},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			root := clitest.NewRoot()
			root.SetArgs([]string{"status", "plan", "--offline", "-o", "json", exampleFleet(t, name, example.allow, example.secrets)})
			root.SetOut(&out)
			if err := root.ExecuteContext(t.Context()); err != nil {
				t.Fatalf("%v\n%s", err, &out)
			}
			var plan dryrun.Plan
			check(t, json.Unmarshal(out.Bytes(), &plan))
			if len(plan.Deployments) != 1 || len(plan.Deployments[0].Ignored) > 0 {
				t.Errorf("the plan has the deployments %+v", plan.Deployments)
			}
			for _, warning := range plan.Warnings {
				t.Log(warning)
			}
		})
	}
}
