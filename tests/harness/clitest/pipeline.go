package clitest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/imagetags"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TeamCompose is the compose file of shop.
const TeamCompose = "deployments/shop/compose.yaml"

// PipelineTeam is a team with production, staging and a preview, whose node verifies origin whenever a client asks.
type PipelineTeam struct {
	*Team
	builds int
}

// NewPipelineTeam returns a team whose bot may approve the images of staging, of the preview, and of the further environments.
func NewPipelineTeam(t *testing.T, approvals int, further ...string) *PipelineTeam {
	t.Helper()
	rules := fmt.Sprintf("rules:\n  - {paths: [\"deployments/**\"], approvals: %d, signers: [alice, bob, carol]}\n", approvals)
	for _, name := range append(further, "staging", "pr1") {
		rules += "  - {paths: [\"deployments/shop/env/" + name + "/images.env\"], signers: [bot, alice]}\n"
	}
	m := &PipelineTeam{Team: NewTeam(t, rules, "prod", "staging", "pr1")}
	m.Commit(t, m.Keys["alice"], map[string]string{
		TeamCompose:                           strings.Replace(TeamShop, "manual", "set", 1) + "  api: {image: \"api:${API:-1}\", x-jaco-update: {tag: set}}\n",
		"deployments/shop/env/pr1/jaco.yaml":  "preview: true\n",
		"deployments/shop/env/pr1/images.env": "\n",
	})
	m.As("bob").Sh("for e in prod staging pr1; do git tag -s -m Approve approve/all@$e/2; done; git push -q --tags origin main")
	m.WantWaiting()
	m.Node.runsApproved = true
	m.Node.OnRefresh = m.Sync
	m.Serve()
	return m
}

// Bot runs "jaco bootstrap images" with the key in a variable, as a workflow does. It returns all output.
func (m *PipelineTeam) Bot(flags string) string {
	m.T.Helper()
	m.T.Setenv(imagetags.EnvSigningKey, string(rig.Must[[]byte](m.T)(os.ReadFile(m.Keys["bot"].Private))))
	var out strings.Builder
	root := NewRoot()
	root.SetArgs(strings.Fields("bootstrap images --socket " + m.Socket + " --repo " + m.Origin + " " + flags))
	root.SetOut(&out)
	root.SetErr(&out)
	if err := root.ExecuteContext(m.T.Context()); err != nil {
		out.WriteString("error: " + err.Error())
	}
	m.Sh("git pull -q --ff-only origin main")
	m.Sync()
	return out.String()
}

// BotWithoutToken is like bot, but the bot cannot ask the node.
func (m *PipelineTeam) BotWithoutToken(flags string) string {
	m.T.Helper()
	return m.Bot(flags + " --socket " + m.Socket + ".missing")
}

// Build returns the flags that give a variable, such as shop@staging/TAG, the tag of a new build.
func (m *PipelineTeam) Build(variable, tag string) string {
	m.builds++
	return fmt.Sprintf("--set %s=%s@sha256:%064x --order %d", variable, tag, m.builds, m.builds)
}

// Stage deploys a build to staging, and returns its commit.
func (m *PipelineTeam) Stage(tag string) string {
	m.T.Helper()
	WantParts(m.T, m.Bot(m.Build("shop@staging/TAG", tag)), "Pushed", "!error", "!Warning")
	return m.Tip()
}

// Tip returns the head of origin's branch.
func (m *PipelineTeam) Tip() string {
	m.T.Helper()
	return strings.TrimSpace(m.Sh("git -C " + m.Origin + " rev-parse main"))
}

// ApprovedImages returns the approved images.env of an environment.
func (m *PipelineTeam) ApprovedImages(environment string) string {
	m.T.Helper()
	m.Sync()
	unit := m.Node.Position().Units[strings.TrimSuffix("shop--"+environment, "--prod")]
	return m.Sh("git -C " + m.Origin + " show " + unit.Revision.String() + ":deployments/shop/env/" + environment + "/images.env")
}

// PushAsGuest pushes an edit by a signer without rights, and returns its commit.
func (m *PipelineTeam) PushAsGuest(file, script string) string {
	m.T.Helper()
	m.As("erin").Edit(file, script).Push()
	return m.Tip()
}
