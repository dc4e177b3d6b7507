package main

import (
	"io"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const prodImages = "deployments/shop/env/prod/images.env"

// newPromotingTeam returns a team whose bot may not approve production. Its node verifies origin whenever a client asks.
func newPromotingTeam(t *testing.T, approvals int) *team {
	t.Helper()
	rules, _, _ := strings.Cut(teamRules(approvals), "  - {paths: [\"deployments/**/images.env\"]")
	m := newTeam(t, rules, "prod")
	m.setImages("alice", "TAG=1\nAPI=1\n")
	m.as("bob").sh("git tag -s -m Approve approve/all@prod/2 && git push -q --tags origin")
	m.wantWaiting()
	m.node.onRefresh = m.sync
	m.serve()
	return m
}

// setImages pushes production's images.env as a signer.
func (m *team) setImages(signer, text string) {
	m.t.Helper()
	m.commit(m.t, m.keys[signer], map[string]string{prodImages: text})
	m.push()
}

// approvedFile returns a file of the approved revision of shop.
func (m *team) approvedFile(path string) string {
	m.t.Helper()
	return strings.TrimSpace(m.sh("git -C " + m.origin + " show " + m.node.Position().Units["shop"].Revision.String() + ":" + path))
}

// lateAnswer answers yes to a question, after a function has run.
type lateAnswer func()

func (meanwhile lateAnswer) Read(buffer []byte) (int, error) {
	meanwhile()
	return copy(buffer, "y\n"), io.EOF
}

func TestReviewReportsChangeThatArrivedMeanwhile(t *testing.T) {
	m := newPromotingTeam(t, 1)
	review := strings.Fields("audit review shop@prod --sign")
	m.setImages("bot", "TAG=2\nAPI=1\n")
	out := m.as("alice").jacoReading(t, lateAnswer(func() { m.setImages("bot", "TAG=3\nAPI=1\n") }), review)
	wantParts(t, out, "Pushed the tag", "Your approval of shop@prod starts nothing", "!To follow the result")
	wantParts(t, m.approvedFile(prodImages), "TAG=1")
	wantParts(t, m.obey(out), "To follow the result", "!starts nothing")
	wantParts(t, m.approvedFile(prodImages), "TAG=3")

	m.setImages("bot", "TAG=4\nAPI=1\n")
	unrelated := func() { m.edit("README.md", "s/fleet/Fleet/").push() }
	wantParts(t, m.jacoReading(t, lateAnswer(unrelated), review), "To follow the result", "!starts nothing")
	wantParts(t, m.approvedFile(prodImages), "TAG=4")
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
						m.as("alice").edit("deployments/shop/compose.yaml", "s/a0/fixed/").push()
						wantCompose = "A: fixed"
						continue
					}
					signer, tags, _ := strings.Cut(step, ":")
					m.setImages(signer, strings.ReplaceAll(tags, " ", "\n")+"\n")
				}
				printed := m.run("", "status sync")
				wantParts(t, printed, "hold back the other changes")
				out := m.as("alice").obey(strings.ReplaceAll(printed, "run:\n    ", "run: "))
				if strings.Contains(out, "To approve the remaining change") {
					for _, signer := range signers {
						wantParts(t, m.as(signer).obey(out), "!error")
					}
				}
				m.wantWaiting()
				wantParts(t, m.approvedFile("deployments/shop/compose.yaml"), wantCompose)
				if got := strings.ReplaceAll(m.approvedFile(prodImages), "\n", " "); got != test.want {
					t.Errorf("production has %q, want %q, after:\n%s", got, test.want, out)
				}
			})
		}
	}
}

func TestWithdrawalNeedsBlockedChangeAndConsent(t *testing.T) {
	m := newPromotingTeam(t, 1)
	m.setImages("bot", "TAG=2\nAPI=1\n")
	m.setImages("bot", "TAG=3\nAPI=1\n")
	wantParts(t, m.run("", "status sync"), "Waiting", "!--withdraw")
	wantParts(t, m.run("y\n", "audit review shop --withdraw --sign"), "error: the cluster reports no promotion")
	wantParts(t, m.run("", "audit review --withdraw"), "--withdraw requires a deployment")

	m.as("alice").edit("deployments/shop/compose.yaml", "s/a0/fixed/").push()
	wantParts(t, m.run("y\n", "audit review shop --withdraw"), "TAG: 3 → 1", "!API", "add --sign")
	wantParts(t, m.run("n\n", "audit review shop --withdraw --sign"), "error: nothing was signed")
	m.wantWaiting("shop")

	// A protected branch needs a pull request.
	m.sh(`cd ` + m.origin + ` && mkdir -p hooks && printf '#!/bin/sh\n[ $1 != refs/heads/main ]\n' > hooks/update && chmod +x hooks/update`)
	m.obey(m.run("y\n", "audit review shop --withdraw --sign"))
	m.sh("cd " + m.origin + " && git update-ref refs/heads/main $(git for-each-ref --format='%(objectname)' 'refs/heads/jaco-*')")
	m.wantWaiting()
	wantParts(t, m.approvedFile(prodImages), "TAG=1")
	if worktrees := rig.Must[string](t)(m.Git(t.Context(), "worktree", "list")); strings.Contains(strings.TrimSpace(worktrees), "\n") {
		t.Errorf("a temporary worktree remains:\n%s", worktrees)
	}
}
