package approve_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestOneListHasChangesReleasesAndCommands(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2)
	m.Stage("v2")
	wantParts(
		t,
		m.As("alice").Type("audit review shop@prod --promote-from staging --sign"),
		"runs: jaco audit review --sign",
	)
	m.Sh("mkdir -p deployments/blog && echo 'services: {web: {image: blog:1}}' > deployments/blog/compose.yaml")
	wantParts(t, m.Type(signEdits), "Next, bob or carol runs: jaco audit review --sign")
	const tag = "exec/shop@staging/web/1"
	command := status.Action{
		Tag: tag, Action: signing.ActionExec, Service: "web", State: status.TagPending, Signers: []string{"alice"},
		Command: "seed", Timeout: 90, Revision: m.Tip(), Approve: "git tag -s …", Review: "jaco audit review --sign",
		Eligible: []string{"alice", "bob", "carol"},
	}
	m.Node.Adjust = func(d *status.Deployment) {
		if d.Environment == "staging" {
			d.Actions = []status.Action{command}
		}
	}

	out := m.Type("audit review --sign")
	wantParts(t, out, "You have signed the change of blog", "You have signed the command", "![y/N]", "!error")

	wantParts(t, m.As("erin").Type("audit review --sign"), "You may not approve it", "![y/N]")

	var questions []string
	person := clitest.Person{Confirm: func(question string) string {
		questions = append(questions, question)
		if strings.Contains(question, "command") {
			return "n"
		}
		return "y"
	}}
	out = m.As("bob").AtTerminal(t.Context(), person, "audit", "review", "--sign")
	wantParts(t, strings.Join(questions, "\n"), "Approve this change of blog", "Release this to shop@prod", "command")
	wantParts(t, out, "blog  Synced  Healthy", "shop@prod  Synced  Healthy", "!error")
	wantParts(t, m.ApprovedImages("prod"), "v2")
}

func TestTagThatCannotCountIsRefusedBeforeTheDiff(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	m.Edit(clitest.ShopFile, "s/a0/a1/").Push()
	wantParts(
		t,
		m.As("erin").Run("y\n", "audit review --sign"),
		"Your tag would not count",
		"!A: a1",
		"error: nothing was signed",
	)
	wantParts(t, m.Run("", "audit review"), "Your tag would not count", "A: a1")
}

func TestStagingSignerCannotApproveProduction(t *testing.T) {
	for name, commit := range map[string]string{
		"signed":   "git commit -q -am Change",
		"unsigned": "git commit -q --no-gpg-sign -am Change",
	} {
		t.Run(name, func(t *testing.T) {
			m := newEditingTeam(t, "rules:\n  - {paths: ['deployments/**']}\n"+
				"  - {paths: ['deployments/**'], environments: [prod], approvals: 2, signers: [alice, bob, carol]}\n",
				"prod", "staging")
			m.As("alice").Sh(editA + " && " + commit)
			m.Push()
			out := m.As("erin").Run("y\n", "audit review shop@prod --sign")
			wantParts(t, out, "you (erin) cannot give an approval", "!A: a1", "!Pushed")
		})
	}
}

func TestListSkipsTheChangeOfAStolenKey(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2), "prod", "staging")
	m.As("carol").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	fingerprint := strings.Fields(m.Sh("ssh-keygen -lf " + m.PublicKeyFile("carol")))[1]
	m.As("root").Sh(`echo 'revoked: [{key: "` + fingerprint + `", compromised: true}]' >> trust.yaml`)
	wantParts(t, m.Type(signEdits), "is in force", "!error")

	out := m.As("bob").Type("audit review --sign")
	wantParts(t, out, "The change of shop@prod, shop@staging is skipped", "![y/N]", "!Nothing to approve")
	wantParts(t, m.Run("", "audit review shop@prod"), "is signed with a revoked key")

	_, undo, _ := strings.Cut(out, "To undo that commit, run: ")
	revert, review, _ := strings.Cut(strings.Split(undo, "\n")[0], " && jaco ")
	m.Sh(revert)
	wantParts(t, m.Type(review), "Pushed", "!error")
	m.WantWaiting()
}
