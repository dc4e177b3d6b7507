package plan

import (
	"strings"
	"testing"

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
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), fleet.Dir, nil))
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
