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

// TestUnsignedCommitsCanBeSquashed checks that a plan only warns of an unsigned commit if a forge
// may propose changes, because a squash merge leaves that commit out of the history.
func TestUnsignedCommitsCanBeSquashed(t *testing.T) {
	fleet := newFleet(t)
	hub := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "hub", "ed25519"))
	policy := strings.Replace(trustText, "\nsigners:\n", "\nsigners:\n  hub: {class: forge, commits: propose, keys: [keys/hub.pub]}\n", 1)
	rig.Must[string](t)(fleet.CommitFiles(t.Context(), map[string]string{"trust.yaml": policy, "keys/hub.pub": hub.Public}, rig.CommitOptions{Message: "trust"}))
	plan := &dryrun.Plan{Against: rig.Must[signing.Hash](t)(localgit.ReadID(t.Context(), fleet.Dir, "rev-parse", "HEAD")), TrustVersion: 1}
	rig.Must[string](t)(fleet.CommitFiles(t.Context(), map[string]string{"README.md": "more"}, rig.CommitOptions{Message: "unsigned"}))
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), &cli.Flags{}, fleet.Dir))
	defer repo.Close()
	verifyCommits(t.Context(), repo, nil, plan, false)
	if len(plan.Refused) != 0 || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "squash merge by hub") {
		t.Errorf("refused %+v, warnings %q", plan.Refused, plan.Warnings)
	}
}
