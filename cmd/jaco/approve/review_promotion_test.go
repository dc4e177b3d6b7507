package approve_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// newPromotingTeam returns a team whose bot may not approve production. Its node verifies origin whenever a client asks.
func newPromotingTeam(t *testing.T, approvals int) *clitest.Team {
	t.Helper()
	rules, _, _ := strings.Cut(clitest.TeamRules(approvals), "  - {paths: [\"deployments/**/images.env\"]")
	m := clitest.NewTeam(t, rules, "prod")
	m.SetImages("alice", "TAG=1\nAPI=1\n")
	m.As("bob").Sh("git tag -s -m Approve approve/all@prod/2 && git push -q --tags origin")
	m.WantWaiting()
	m.Node.OnRefresh = m.Sync
	m.Serve()
	return m
}

// approvedFile returns a file of the approved revision of shop.
func approvedFile(m *clitest.Team, path string) string {
	m.T.Helper()
	return strings.TrimSpace(m.Sh("git -C " + m.Origin + " show " + m.Node.Position().Units["shop"].Revision.String() + ":" + path))
}

// answerLate runs a command at a terminal, and answers yes after a function has run.
func answerLate(m *clitest.Team, line string, meanwhile func()) string {
	m.T.Helper()
	person := clitest.Person{Confirm: func(string) string {
		meanwhile()
		return "y"
	}}
	return m.AtTerminal(m.T.Context(), person, strings.Fields(line)...)
}

func TestReviewReportsChangeThatArrivedMeanwhile(t *testing.T) {
	m := newPromotingTeam(t, 1)
	const review = "audit review shop@prod --sign"
	const deployed = "shop@prod  Synced  Healthy"
	m.SetImages("bot", "TAG=2\nAPI=1\n")
	out := answerLate(m.As("alice"), review, func() { m.SetImages("bot", "TAG=3\nAPI=1\n") })
	wantParts(t, out, "Pushed the tag", "Your approval of shop@prod starts nothing", "!"+deployed)
	wantParts(t, approvedFile(m, clitest.ProdImages), "TAG=1")
	wantParts(t, m.Obey(out), deployed, "!starts nothing")
	wantParts(t, approvedFile(m, clitest.ProdImages), "TAG=3")

	m.SetImages("bot", "TAG=4\nAPI=1\n")
	unrelated := func() { m.Edit("README.md", "s/fleet/Fleet/").Push() }
	wantParts(t, answerLate(m, review, unrelated), deployed, "!starts nothing")
	wantParts(t, approvedFile(m, clitest.ProdImages), "TAG=4")
}

func TestWithdrawPromotion(t *testing.T) {
	const hotfix = "" // as a step: alice changes the compose file
	for _, test := range []struct {
		name  string
		steps []string // SIGNER:IMAGES, or hotfix
		want  string
		short bool
	}{
		{name: "hotfix", steps: []string{"bot:TAG=2 API=1", hotfix}, want: "TAG=1 API=1"},
		{name: "stacked", steps: []string{"bot:TAG=2 API=1", "bot:TAG=3 API=3", hotfix, "bot:TAG=4 API=3"}, want: "TAG=1 API=1", short: true},
		{name: "own tag", steps: []string{"bot:TAG=2 API=1", "alice:TAG=fix API=1"}, want: "TAG=fix API=1"},
		{name: "own tag beside others", steps: []string{"bot:TAG=2 API=2 NEW=2", "alice:TAG=fix API=2 NEW=2"}, want: "TAG=fix API=1", short: true},
	} {
		for i, signers := range [][]string{{"alice"}, {"alice", "bob"}} {
			if testing.Short() && !test.short {
				continue
			}
			t.Run(test.name+" by "+strings.Join(signers, " and "), func(t *testing.T) {
				m := newPromotingTeam(t, i+1)
				wantCompose := "A: a0"
				for _, step := range test.steps {
					if step == hotfix {
						m.As("alice").Edit("deployments/shop/compose.yaml", "s/a0/fixed/").Push()
						wantCompose = "A: fixed"
						continue
					}
					signer, tags, _ := strings.Cut(step, ":")
					m.SetImages(signer, strings.ReplaceAll(tags, " ", "\n")+"\n")
				}
				printed := m.Run("", "status sync")
				wantParts(t, printed, "hold back the other changes")
				out := m.As("alice").Obey(strings.ReplaceAll(printed, "run:\n    ", "run: "))
				if strings.Contains(out, "To approve the remaining change") {
					for _, signer := range signers {
						wantParts(t, m.As(signer).Obey(out), "!error")
					}
				}
				m.WantWaiting()
				wantParts(t, approvedFile(m, "deployments/shop/compose.yaml"), wantCompose)
				if got := strings.ReplaceAll(approvedFile(m, clitest.ProdImages), "\n", " "); got != test.want {
					t.Errorf("production has %q, want %q, after:\n%s", got, test.want, out)
				}
			})
		}
	}
}

func TestWithdrawalNeedsBlockedChangeAndConsent(t *testing.T) {
	m := newPromotingTeam(t, 1)
	m.SetImages("bot", "TAG=2\nAPI=1\n")
	m.SetImages("bot", "TAG=3\nAPI=1\n")
	wantParts(t, m.Run("", "status sync"), "Waiting", "!--withdraw")
	wantParts(t, m.Run("y\n", "audit review shop --withdraw --sign"), "error: the cluster reports no promotion")
	wantParts(t, m.Run("", "audit review --withdraw"), "--withdraw requires a deployment")

	m.As("alice").Edit("deployments/shop/compose.yaml", "s/a0/fixed/").Push()
	wantParts(t, m.Run("y\n", "audit review shop --withdraw"), "TAG: 3 → 1", "!API", "add --sign")
	wantParts(t, m.Run("n\n", "audit review shop --withdraw --sign"), "error: nothing was signed")
	m.WantWaiting("shop")

	// A protected branch needs a pull request.
	m.Sh(`cd ` + m.Origin + ` && mkdir -p hooks && printf '#!/bin/sh\n[ $1 != refs/heads/main ]\n' > hooks/update && chmod +x hooks/update`)
	m.Obey(m.Run("y\n", "audit review shop --withdraw --sign"))
	m.Sh("cd " + m.Origin + " && git update-ref refs/heads/main $(git for-each-ref --format='%(objectname)' 'refs/heads/jaco-*')")
	m.WantWaiting()
	wantParts(t, approvedFile(m, clitest.ProdImages), "TAG=1")
	if worktrees := rig.Must[string](t)(m.Git(t.Context(), "worktree", "list")); strings.Contains(strings.TrimSpace(worktrees), "\n") {
		t.Errorf("a temporary worktree remains:\n%s", worktrees)
	}
}
