package plan

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestPlanCatchesWhatCanNeverRun makes mistakes that the cluster would accept but could never run.
func TestPlanCatchesWhatCanNeverRun(t *testing.T) {
	s := stage.New(t, stage.Config{})
	recipient := func(unit string) string { return strings.TrimSpace(s.Jaco("status", "recipient", unit)) }
	// wantRefused plans from a subfolder, and checks the fix that the plan prints.
	wantRefused := func(fix string) {
		t.Helper()
		if out := s.JacoFails(4, "status", "plan", filepath.Join(s.Repo.Dir, "deployments", "staging")); !strings.Contains(out, fix) {
			t.Errorf("the plan does not contain %q:\n%s", fix, out)
		}
	}
	const secret = "deployments/staging/db.sops.json"
	s.Check(s.Repo.Write(map[string]string{
		stage.Path("staging"): "services: {web: {image: \"web:1\", secrets: [db]}}\nsecrets: {db: {file: db.sops.json}}\n",
		secret:                stage.SecretFile(t, recipient("shop"), map[string]string{"password": "a"}),
	}))
	wantRefused("sops rotate --in-place --add-age " + recipient("staging") + " " + secret)
	s.Check(s.Repo.Write(map[string]string{secret: `{"password": "a"}`}))
	wantRefused("jaco bootstrap secret")
	s.Check(s.Repo.Write(map[string]string{secret: stage.SecretFile(t, recipient("staging"), map[string]string{"password": "a"})}))
	plan(t, s, 0)

	registry := func(unit string) map[string]string {
		armored := strings.TrimSpace(rig.Must[string](t)(stage.Encrypt(recipient(unit), []byte("a"))))
		return map[string]string{"cluster.yaml": "registries:\n  example.com:\n    username: ci\n    password: |\n      " + strings.ReplaceAll(armored, "\n", "\n      ") + "\n"}
	}
	s.Check(s.Repo.Write(registry("shop")))
	wantRefused("jaco bootstrap secret cluster")
	s.Check(s.Repo.Write(registry("cluster")))
	plan(t, s, 0)

	trust := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(s.Repo.Dir, "trust.yaml"))))
	trust = strings.ReplaceAll(trust, "deployments/**", "deployments/shop/**")
	s.Check(s.Repo.Write(map[string]string{"trust.yaml": trust}))
	wantRefused("version is 1, expected 2")
	s.Check(s.Repo.Write(map[string]string{"trust.yaml": strings.Replace(trust, "version: 1", "version: 2", 1)}))
	wantRefused(`- {paths: ["deployments/staging/**"], approvals: 1}`)
}
