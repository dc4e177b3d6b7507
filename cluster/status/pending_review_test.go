package status

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

func TestReviewCommandShowsEveryWaitingLine(t *testing.T) {
	dir := t.TempDir()
	sh := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@b", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@b")
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		return strings.TrimSpace(string(out))
	}
	commit := func(script string) signing.Hash {
		id, err := signing.ParseHash(sh(script + "; git add -A; git commit -qm change; git rev-parse HEAD"))
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	approved := commit("git init -q; git remote add origin .; mkdir -p deployments/shop; echo old > deployments/shop/a; echo moved > b; echo '* -diff' > .gitattributes")
	commit(`printf "first\033[8mconcealed\n" > deployments/shop/a`)
	sh("git tag " + approved.Short())
	waiting := commit("git mv b deployments/shop/b")
	view := &verified.View{Approved: map[string]signing.Hash{"shop": approved}}
	for _, view := range []*verified.View{view, {}} { // also for a new deployment
		diff := sh("cd deployments; " + reviewCommand(view, signing.Pending{Unit: "shop", Revision: waiting, Command: "git tag"}))
		if !strings.Contains(diff, "+first^[[8mconcealed") || !strings.Contains(diff, "+moved") {
			t.Errorf("the review lacks a line:\n%s", diff)
		}
	}

	view = &verified.View{Environments: []string{"prod"}, OwnClusterFile: true}
	view.Approved = map[string]signing.Hash{signing.ClusterUnit: commit("mkdir clusters; echo own > clusters/prod.yaml; echo unused > cluster.yaml")}
	for _, step := range []struct {
		script  string
		applies bool
	}{{"echo edited > clusters/prod.yaml", false}, {"rm clusters/prod.yaml", true}} {
		diff := sh(reviewCommand(view, signing.Pending{Unit: signing.ClusterUnit, Revision: commit(step.script), Command: "git tag"}))
		if strings.Contains(diff, "+unused") != step.applies {
			t.Errorf("after %q, the review is:\n%s", step.script, diff)
		}
	}
}
