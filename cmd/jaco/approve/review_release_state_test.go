package approve_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// halfApproved returns a team in which alice has given the first of two approvals for the release of staging's build.
// The output of her command ends with a command that names the build.
func halfApproved(t *testing.T) (m *clitest.PipelineTeam, first string) {
	m = clitest.NewPipelineTeam(t, 2)
	m.Stage("a")
	first = m.As("alice").Run("", releaseToProd+" --sign --yes")
	m.Sync()
	return m, first
}

// reportUnfit lets the node report that staging has found its present build unfit.
func reportUnfit(m *clitest.PipelineTeam, sync status.SyncAxis) {
	_, tag, _ := strings.Cut(m.Sh("grep ^TAG= "+clitest.StagingFolder+"images.env"), "=")
	m.Node.Adjust = func(d *status.Deployment) {
		if d.Environment == "staging" {
			d.Sync = sync
			d.UnfitImages = []string{"shop:" + strings.TrimSpace(tag)}
		}
	}
}

func TestRolledBackBuildIsNotOffered(t *testing.T) {
	m, first := halfApproved(t)
	reportUnfit(m, status.AxisHeld)
	const why = "shop@staging has rolled this build back"
	shown := m.Run("", "status shop@prod")
	wantParts(t, shown, why, "!To review it")
	wantParts(t, m.As("bob").Run("", "audit review"), why, "!--promote-from")
	wantParts(t, m.Run("y\n", "audit review --sign"), why, "![y/N]", "!Nothing to approve", "!error")
	command := strings.TrimSpace(first[strings.LastIndex(first, "audit review"):])
	wantParts(t, m.Run("n\n", command), "shop@prod: "+why+"\nRelease this")

	wantParts(t, m.As("alice").Obey(shown), "Withdrew the approval")
	m.Sync()
	wantParts(t, m.Run("", "status shop@prod"), "!a release is")
}

func TestSuspectBuildIsRefused(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	before := m.Stage("a")
	reportUnfit(m, status.AxisSuspect)
	wantParts(t, m.As("alice").Run("y\n", releaseToProd+" --sign"), "error: shop@staging is Suspect", "![y/N]")
	wantParts(t, m.Bot("--promote shop/staging:prod"), "error: ", "shop@staging is Suspect")
	if m.Tip() != before {
		t.Error("the build has reached the branch")
	}
}

func TestWithdrawnApprovalNoLongerCounts(t *testing.T) {
	m, first := halfApproved(t)
	const withdraw = "audit review shop@prod --withdraw --sign"
	wantParts(t, m.As("bob").Run("y\n", withdraw), "error: ", "you have approved no open release")
	wantParts(t, m.As("alice").Run("n\n", withdraw), "error: nothing was signed")
	m.Sh("git clone -q " + m.Origin + " .git/colleague")
	wantParts(t, m.Run("y\n", withdraw), "Withdrew the approval", "!upgraded")
	m.Sh("git -C .git/colleague push -q --tags origin")
	m.Sync()
	wantParts(t, m.Run("", "status shop@prod"), "!a release is")
	second := m.As("bob").Obey(first)
	wantParts(t, second, "alice or carol runs", "!to main")

	wantParts(t, m.As("alice").Obey(second), "to main")
	m.WantWaiting()
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")
}

func TestWithdrawalOfAProtectedTag(t *testing.T) {
	m, first := halfApproved(t)
	const refusesDeletions = `#!/bin/sh\necho $3 | grep -q [^0]\n`
	m.Sh("printf '" + refusesDeletions + "' | install -m 755 /dev/stdin " + m.Origin + "/hooks/update")
	wantParts(t, m.Run("y\n", "audit review shop@prod --withdraw --sign"), "Withdrew the approval", "!error")
	wantParts(t, m.Sh("git ls-remote --tags origin"), "approve/shop@prod/")
	wantParts(t, m.As("bob").Obey(first), "alice or carol runs", "!to main")
}

func TestApprovalIsShownWhileItCounts(t *testing.T) {
	for setting, counts := range map[string]bool{"combine_approvals: true": true, "combine_approvals: false": false} {
		m := clitest.NewPipelineTeam(t, 2)
		edit := "s/^version: 1/version: 2/; /^combine_approvals/d; s/^rules:/" + setting + "\\nrules:/"
		m.As("root").Edit("trust.yaml", edit).Push()
		m.Stage("a")
		m.As("alice").Run("y\n", releaseToProd+" --sign")
		m.Edit(clitest.TeamCompose, "s/a0/a1/").Push()
		m.As("bob").Run("y\n", "audit review shop --sign")
		m.WantWaiting()

		isShown := strings.Contains(m.Run("", "status"), "a release is approved by alice")
		isOffered := strings.Contains(m.Run("", "audit review"), "waits for you")
		starts := strings.Contains(m.Run("", releaseToProd), "starts with 2 approvals")
		if isShown != counts || isOffered != counts || starts != counts {
			t.Errorf("%s: the approval is shown: %t, is offered: %t, counts: %t", setting, isShown, isOffered, starts)
		}
	}
}

func TestSimultaneousApproversCompleteTheRelease(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2)
	m.Stage("a")
	other := func() {
		wantParts(t, m.As("bob").Run("y\n", releaseToProd+" --sign"), "Pushed the tag", "!to main")
		m.As("alice")
	}
	wantParts(t, answerLate(m.As("alice"), releaseToProd+" --sign", other), "to main", "!error")
	m.WantWaiting()
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")
}

func TestReleaseThatStaysRolledBackDoesNotStart(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	good := m.Tip()
	m.As("alice").Edit(clitest.TeamCompose, "s/a0/a1/").Push()
	bad := m.Tip()
	m.Node.Rollback = &status.Deployment{
		Name: "shop", Environment: "prod", Revision: good, Target: bad, Withdrawn: bad, RolledBackOnRequest: true,
	}
	m.Stage("a")
	wantParts(t, m.As("alice").Run("", releaseToProd), "stays rolled back", "!shop@prod starts")
}

// The revert that status prints undoes one environment's release, although the same commit has changed another.
func TestRevertChangesOnlyOneDeployment(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	good := rig.Must[signing.Hash](t)(signing.ParseHash(m.Tip()))
	m.As("alice").Sh("git branch -qu origin/main && sed -i s/=.*/=bad/ deployments/shop/env/*/images.env && " +
		"echo new >" + clitest.ProdFolder + "notes && sed -i s/a0/a1/ " + clitest.TeamCompose + " && " +
		"git add -A && git commit -qm Release")
	m.Push()
	revert := status.Revert{Folder: "shop", Environment: "prod", Shared: true, To: good}
	edit, _, _ := strings.Cut(revert.Command(), " && jaco ")
	m.Sh(edit)
	m.SignPrinted(revert.Command())
	changed := m.Sh("git diff --name-only " + good.String() + " origin/main")
	if strings.TrimSpace(changed) != clitest.StagingFolder+"images.env" {
		t.Errorf("after the revert, these files differ from the good release:\n%s", changed)
	}
}
