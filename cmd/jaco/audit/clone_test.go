package audit

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// TestVerifyClone compares a verified bundle with matching and mismatching clones.
func TestVerifyClone(t *testing.T) {
	signed := signedlog.New(t)
	ctx, repo := t.Context(), signed.Repo
	report := rig.Must[*proof.BundleReport](t)(proof.VerifyBundle(bytes.NewReader(signed.Bundle), proof.BundleOptions{Anchor: &signed.Anchor}))
	verify := func(want string) []string {
		t.Helper()
		copied := *report
		err := verifyClone(ctx, &copied, listOf(t, report.Claims...), repo.Dir)
		var failed *cli.ExitCodeError
		switch {
		case want == "" && err != nil:
			t.Error(err)
		case want != "" && (!errors.As(err, &failed) || failed.Code != cli.ExitVerification || !strings.Contains(err.Error(), want)):
			t.Errorf("error %v, want %q with code %d", err, want, cli.ExitVerification)
		}
		return copied.Warnings[len(report.Warnings):]
	}
	verify("")

	// A tag that a claim relies on is first present, then deleted, then moved.
	id := rig.Must[string](t)(repo.Tag(ctx, "approve/shop/1", "HEAD", rig.CommitOptions{Message: "approve"}))
	report.Claims[0].Tags = []proof.BundleTag{{ID: rig.Must[signing.Hash](t)(signing.ParseHash(id)), Name: "approve/shop/1"}}
	verify("")
	rig.Must[string](t)(repo.Git(ctx, "tag", "-d", "approve/shop/1"))
	if warnings := verify(""); len(warnings) != 1 || !strings.Contains(warnings[0], "approve/shop/1") {
		t.Errorf("warnings %q", warnings)
	}
	rig.Must[string](t)(repo.Tag(ctx, "approve/shop/1", "HEAD~1", rig.CommitOptions{Message: "moved"}))
	verify("tag approve/shop/1 was moved")
	rig.Must[string](t)(repo.Git(ctx, "tag", "-d", "approve/shop/1"))

	// A clone that is ahead of the cluster passes. A clone that is behind or lacks the commit
	// fails.
	tip := report.Accepted.String()
	rig.Must[string](t)(repo.CommitFiles(ctx, map[string]string{"README": "newer"}, rig.CommitOptions{Message: "newer"}))
	verify("")
	check(t, repo.Reset(ctx, tip+"~1"))
	verify("is in the clone, but not on branch main")
	report.Claims[0].Commit = signing.Hash{1}
	verify("is not in the clone")
}

func TestVerifyCloneRejectsInvalidClone(t *testing.T) {
	report := &proof.BundleReport{Branch: "main"}
	err := verifyClone(t.Context(), report, listOf(t), t.TempDir())
	var failed *cli.ExitCodeError
	if err == nil || errors.As(err, &failed) || !strings.Contains(err.Error(), "not a git repository") {
		t.Errorf("error %v", err)
	}
	report.Branch = "production"
	if err := verifyClone(t.Context(), report, listOf(t), signedlog.New(t).Repo.Dir); err == nil ||
		!strings.Contains(err.Error(), "no branch production") {
		t.Errorf("error %v", err)
	}
}
