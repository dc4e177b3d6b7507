package plan

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// newFleet returns a clone with a trust policy and one deployment, both signed by alice.
func newFleet(t *testing.T) *rig.Repo {
	t.Helper()
	git, bare := rig.StartGit(t), t.TempDir()
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	check(t, git.InitBare(t.Context(), bare))
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, ""))
	for _, files := range []map[string]string{
		{"trust.yaml": trustText, "keys/alice.pub": alice.Public},
		{"deployments/shop/compose.yaml": "services:\n  api:\n    image: shop:1\n"},
	} {
		rig.Must[string](t)(repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "change", Key: alice}))
	}
	return repo
}

// TestCommitsOfAnOlderPolicy checks that a branch that forked under an older trust policy gets a
// warning instead of a refusal, because the signers may have changed since.
func TestCommitsOfAnOlderPolicy(t *testing.T) {
	fleet := newFleet(t)
	accepted := rig.Must[signing.Hash](t)(localgit.ReadID(t.Context(), fleet.Dir, "rev-parse", "HEAD"))
	rig.Must[string](t)(fleet.CommitFiles(t.Context(), map[string]string{"README.md": "more"}, rig.CommitOptions{Message: "unsigned"}))
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), &cli.Flags{}, fleet.Dir))
	defer repo.Close()
	for version, want := range map[int]struct {
		refused int
		warning string
	}{1: {1, ""}, 2: {0, "older version 1 of trust.yaml"}} {
		plan := &dryrun.Plan{Against: accepted, TrustVersion: version}
		verifyCommits(t.Context(), repo, nil, plan, false)
		if warnings := strings.Join(plan.Warnings, "\n"); len(plan.Refused) != want.refused || !strings.Contains(warnings, want.warning) || want.warning == "" && warnings != "" {
			t.Errorf("under version %d: refused %+v, warnings %q", version, plan.Refused, warnings)
		}
	}
}

// TestCommitWithAnUnknownHeader checks that the plan reports a commit from GitButler as the cluster's rules would.
func TestCommitWithAnUnknownHeader(t *testing.T) {
	fleet := newFleet(t)
	git := func(args ...string) string {
		return strings.TrimSpace(rig.Must[string](t)(localgit.Output(t.Context(), fleet.Dir, args...)))
	}
	accepted := rig.Must[signing.Hash](t)(signing.ParseHash(git("rev-parse", "HEAD")))
	rig.Must[string](t)(fleet.CommitFiles(t.Context(), map[string]string{"README.md": "more"}, rig.CommitOptions{Message: "change"}))
	file := filepath.Join(t.TempDir(), "commit")
	text := strings.Replace(git("cat-file", "commit", "HEAD"), "\n\n", "\ngitbutler-headers-version 2\n\n", 1)
	check(t, os.WriteFile(file, []byte(text+"\n"), 0o600))
	git("reset", "--hard", git("hash-object", "-t", "commit", "-w", file))
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), &cli.Flags{}, fleet.Dir))
	defer repo.Close()
	for rules, want := range map[signing.Rules]signing.Reason{
		signing.RulesRelease7: signing.ReasonMalformed,
		signing.RulesRelease8: signing.ReasonUnsigned,
	} {
		plan := &dryrun.Plan{Against: accepted, TrustVersion: 1}
		verifyCommits(t.Context(), repo, &rpc.Position{Rules: rules}, plan, false)
		if len(plan.Refused) != 1 || plan.Refused[0].Reason != string(want) || !strings.Contains(plan.Refused[0].Message, "gitbutler-headers-version") {
			t.Errorf("rules %d: refused %+v, warnings %q", rules, plan.Refused, plan.Warnings)
		}
	}
}
