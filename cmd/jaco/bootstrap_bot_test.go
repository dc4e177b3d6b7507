package main

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// addSigner creates a key unless it exists, runs "signer add" as the root signer, and returns its output.
func (m *team) addSigner(name, flags string) string {
	m.t.Helper()
	if m.keys[name] == nil {
		m.keys[name] = rig.Must[*rig.Key](m.t)(m.git.NewSSHKey(m.t.Context(), name, "ed25519"))
	}
	m.as("root").sh("git branch -qu origin/main")
	return m.run("", "bootstrap signer add "+name+" "+m.publicKeyFile(name)+" "+flags)
}

func TestBotGrantFollowsTheTeam(t *testing.T) {
	m := newTeam(t, "rules:\n  - {paths: [\"deployments/**\"]}\n", "prod", "staging")
	wantParts(t, m.addSigner("ci", "--bot shop"), "name shop@prod or shop@staging")
	wantParts(t, m.addSigner("ci", "--bot shp"), "no such deployment")
	out := m.addSigner("ci", "--bot shop@staging")
	wantParts(t, out, "No node was reachable", "jaco bootstrap token --read --name ci")
	wantParts(t, m.sh("cat trust.yaml"), `ci: {class: bot, keys: ["keys/ci.pub"], images: ["shop@staging"]}`, "!images.env")
	m.runGitStep(out, 0)
	m.serve()
	wantParts(t, m.addSigner("ci", "--bot shop@staging"), "No file was changed.")
	m.as("ci").edit(stagingFolder+"images.env", "s/1/2/").push()
	m.wantWaiting()

	m.runGitStep(m.addSigner("dave", ""), 0)
	m.as("dave").sh("git revert --no-edit HEAD^")
	m.push()
	m.wantWaiting()

	m.as("root").edit("trust.yaml", `s/^version: .*/version: 9/; $a\  - {paths: ["deployments/shop/**"], approvals: 2}`).push()
	m.as("ci").edit(stagingFolder+"images.env", "s/1/3/").push()
	m.wantWaiting()
	m.as("dave").edit(stagingFolder+"images.env", "s/3/4/").push()
	m.wantWaiting("shop--staging")
	m.as("ci").run("y\n", "audit review shop@staging --sign")
	m.wantWaiting()
	m.edit(prodFolder+"images.env", "s/1/2/").push()
	m.wantWaiting("shop")

	const widens = "this lets the bot ci set the image tags of shop@prod without an approval"
	wantParts(t, m.addSigner("ci", "--bot shop@prod"), "ci may set the image tags of shop@staging, shop@prod", "!bootstrap token")
	wantParts(t, strings.Join(m.offlinePlan("").Warnings, "\n"), widens)
	m.as("alice").sh("git commit -qam Widen")
	m.push()
	wantParts(t, strings.Join(strings.Fields(m.run("", "audit review trust")), " "), widens)
	m.as("root").run("y\n", "audit review trust --sign")
	m.wantWaiting()

	m.runGitStep(m.run("", "bootstrap signer remove ci"), 0)
	wantParts(t, m.sh("cat trust.yaml"), "!images")
}

func TestEnvironmentAddKeepsTheGrantOfProduction(t *testing.T) {
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.serve()
	m.runGitStep(m.addSigner("bot", "--bot shop"), 0)
	m.followSteps(m.run("", "bootstrap environment add shop staging"))
	check(t, m.Write(map[string]string{prodFolder + "images.env": "TAG=2\n", stagingFolder + "images.env": "TAG=2\n"}))
	m.as("bot").sh("git add -A && git commit -qm Build")
	m.push()
	m.wantWaiting("shop--staging")
}

// staleBotRule was written for a team of alice and bob. Since then, carol has replaced bob.
const staleBotRule = `rules:
  - {paths: ["deployments/**"]}
  - {paths: ["deployments/shop/**"], environments: [prod], signers: [alice, bob]}
  - {paths: ["deployments/shop/env/prod/images.env"], environments: [prod], signers: [bot, alice, bob], approvals: 1}
`

func TestPatchReplacesAStaleBotRule(t *testing.T) {
	m := newTeam(t, staleBotRule, "prod", "staging")
	m.serve()
	wantParts(t, strings.Join(m.offlinePlan("").Warnings, "\n"), "!--patch")
	m.wantNoPatch("status trust --patch", "nothing to edit")
	m.as("root").edit("trust.yaml", `s/^version: 1/version: 2/; s/\[alice, bob\]/[alice, carol]/`).push()
	m.as("bob").edit(prodFolder+"images.env", "s/1/2/").push()
	m.wantWaiting() // the rule keeps its meaning

	warnings := strings.Join(m.offlinePlan("").Warnings, "\n")
	wantParts(t, warnings, "lets bot set the image tags of shop@prod still lists bob and lacks carol")
	_, command, _ := strings.Cut(warnings, "run in a clone: jaco ")
	command, _, _ = strings.Cut(command, "\n")
	_, notes := m.as("root").applyPatch(command)
	m.runPrinted(notes, "git add trust.yaml")
	wantParts(t, strings.Join(m.offlinePlan("").Warnings, "\n"), "!--patch")
	for _, signer := range []string{"carol", "bot"} {
		m.as(signer).edit(prodFolder+"images.env", "s/=.*/="+signer+"/").push()
		m.wantWaiting()
	}
	m.as("bob").edit(prodFolder+"images.env", "s/=.*/=bob/").push()
	m.wantWaiting("shop")
}

// upgradingNode belongs to a cluster that still has nodes of release 0.6.
type upgradingNode struct{ *verifyingNode }

func (n upgradingNode) Position() rpc.Position {
	position := n.verifyingNode.Position()
	position.Rules = signing.RulesRelease6
	return position
}

func TestBotGrantNeedsAnUpgradedCluster(t *testing.T) {
	m := newTeam(t, strings.Replace(staleBotRule, "[bot, alice, bob]", "[bot, alice]", 1), "prod", "staging")
	n := upgradingNode{m.node}
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	m.listen(server)
	wantParts(t, m.addSigner("ci", "--bot shop@staging"), "error: ", "needs a newer version of JACO on every node")
	m.wantNoPatch("status trust --patch", "needs a newer version of JACO on every node")
	m.wantNoPatch("status cluster --patch", "needs a newer version of JACO on every node")
	m.wantClean()
}

func TestPlanWarnsIfABotCanSetOtherVariables(t *testing.T) {
	const warning = "shop@staging reads images.env as an env file, so the bot ci can set other variables"
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n", "prod", "staging")
	warnings := func() string { return strings.Join(m.offlinePlan("").Warnings, "\n") }
	m.sh("echo 'environment: [images.env]' > deployments/shop/jaco.yaml")
	wantParts(t, warnings(), "!env file")
	m.pushAll("alice")
	out := m.addSigner("ci", "--bot shop@staging")
	wantParts(t, warnings(), warning, "!shop@prod reads")
	m.runGitStep(out, 0)
	wantParts(t, warnings(), "!env file")

	m.sh("rm deployments/shop/jaco.yaml && echo '    env_file: images.env' >> deployments/shop/compose.yaml")
	wantParts(t, warnings(), warning)
	m.sh("git checkout deployments/shop/compose.yaml")
	wantParts(t, warnings(), "!env file")
}
