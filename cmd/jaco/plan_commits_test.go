package main

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestCommitsOfAnOlderPolicy checks that a branch that forked under an older trust policy gets a
// warning instead of a refusal, because the signers may have changed since.
func TestCommitsOfAnOlderPolicy(t *testing.T) {
	s := newSignedCluster(t)
	accepted := rig.Must[signing.Hash](t)(localgit.ReadID(t.Context(), s.repo.Dir, "rev-parse", "HEAD"))
	rig.Must[string](t)(s.repo.CommitFiles(t.Context(), map[string]string{"README.md": "more"}, rig.CommitOptions{Message: "unsigned"}))
	repo := rig.Must[*reviewClone](t)(openReviewClone(t.Context(), s.repo.Dir, nil))
	defer repo.Close()
	for version, want := range map[int]struct {
		refused int
		warning string
	}{1: {1, ""}, 2: {0, "older version 1 of trust.yaml"}} {
		plan := &preview.Plan{Against: accepted, TrustVersion: version}
		verifyCommits(t.Context(), repo, plan, false)
		if warnings := strings.Join(plan.Warnings, "\n"); len(plan.Refused) != want.refused || !strings.Contains(warnings, want.warning) || want.warning == "" && warnings != "" {
			t.Errorf("under version %d: refused %+v, warnings %q", version, plan.Refused, warnings)
		}
	}
}
