package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const teamCompose = "deployments/shop/compose.yaml"

// pipelineTeam is a team with production, staging and a preview, whose node verifies origin whenever a client asks.
type pipelineTeam struct {
	*team
	builds int
}

// newPipelineTeam returns a team whose bot may approve the images of staging, of the preview, and of the further environments.
func newPipelineTeam(t *testing.T, approvals int, further ...string) *pipelineTeam {
	t.Helper()
	rules := fmt.Sprintf("rules:\n  - {paths: [\"deployments/**\"], approvals: %d, signers: [alice, bob, carol]}\n", approvals)
	for _, name := range append(further, "staging", "pr1") {
		rules += "  - {paths: [\"deployments/shop/env/" + name + "/images.env\"], signers: [bot, alice]}\n"
	}
	m := &pipelineTeam{team: newTeam(t, rules, "prod", "staging", "pr1")}
	m.commit(t, m.keys["alice"], map[string]string{
		teamCompose:                           strings.Replace(teamShop, "manual", "set", 1) + "  api: {image: \"api:${API:-1}\", x-jaco-update: {tag: set}}\n",
		"deployments/shop/env/pr1/jaco.yaml":  "preview: true\n",
		"deployments/shop/env/pr1/images.env": "\n",
	})
	m.as("bob").sh("for e in prod staging pr1; do git tag -s -m Approve approve/all@$e/2; done; git push -q --tags origin main")
	m.wantWaiting()
	m.node.runsApproved = true
	m.node.onRefresh = m.sync
	m.serve()
	return m
}

// bot runs "jaco bootstrap images" with the key in a variable, as a workflow does. It returns all output.
func (m *pipelineTeam) bot(flags string) string {
	m.t.Helper()
	m.t.Setenv(envSigningKey, string(rig.Must[[]byte](m.t)(os.ReadFile(m.keys["bot"].Private))))
	var out strings.Builder
	root := newRoot()
	root.SetArgs(strings.Fields("bootstrap images --socket " + m.socket + " --repo " + m.origin + " " + flags))
	root.SetOut(&out)
	root.SetErr(&out)
	if err := root.ExecuteContext(m.t.Context()); err != nil {
		out.WriteString("error: " + err.Error())
	}
	m.sh("git pull -q --ff-only origin main")
	m.sync()
	return out.String()
}

// botWithoutToken is like bot, but the bot cannot ask the node.
func (m *pipelineTeam) botWithoutToken(flags string) string {
	m.t.Helper()
	return m.bot(flags + " --socket " + m.socket + ".missing")
}

// build returns the flags that give a variable, such as shop@staging/TAG, the tag of a new build.
func (m *pipelineTeam) build(variable, tag string) string {
	m.builds++
	return fmt.Sprintf("--set %s=%s@sha256:%064x --order %d", variable, tag, m.builds, m.builds)
}

// stage deploys a build to staging, and returns its commit.
func (m *pipelineTeam) stage(tag string) string {
	m.t.Helper()
	wantParts(m.t, m.bot(m.build("shop@staging/TAG", tag)), "Pushed", "!error", "!Warning")
	return m.tip()
}

// tip returns the head of origin's branch.
func (m *pipelineTeam) tip() string {
	m.t.Helper()
	return strings.TrimSpace(m.sh("git -C " + m.origin + " rev-parse main"))
}

// approvedImages returns the approved images.env of an environment.
func (m *pipelineTeam) approvedImages(environment string) string {
	m.t.Helper()
	m.sync()
	unit := m.node.Position().Units[strings.TrimSuffix("shop--"+environment, "--prod")]
	return m.sh("git -C " + m.origin + " show " + unit.Revision.String() + ":deployments/shop/env/" + environment + "/images.env")
}

// pushAsGuest pushes an edit by a signer without rights, and returns its commit.
func (m *pipelineTeam) pushAsGuest(file, script string) string {
	m.t.Helper()
	m.as("erin").edit(file, script).push()
	return m.tip()
}
