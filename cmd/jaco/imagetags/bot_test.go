package imagetags_test

import (
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/imagetags"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestBotGrantFollowsTheTeam(t *testing.T) {
	m := clitest.NewTeam(t, "rules:\n  - {paths: [\"deployments/**\"]}\n", "prod", "staging")
	wantParts(t, m.AddSigner("ci", "--bot shop"), "name shop@prod or shop@staging")
	wantParts(t, m.AddSigner("ci", "--bot shp"), "no such deployment")
	out := m.AddSigner("ci", "--bot shop@staging")
	wantParts(t, out, "jaco bootstrap token --read --name ci")
	wantParts(t, m.Sh("cat trust.yaml"), `ci: {class: bot, keys: ["keys/ci.pub"], images: ["shop@staging"]}`, "!images.env")
	m.Serve()
	m.SignPrinted(out)
	wantParts(t, m.AddSigner("ci", "--bot shop@staging"), "No file was changed.")
	m.As("ci").Edit(clitest.StagingFolder+"images.env", "s/1/2/").Push()
	m.WantWaiting()

	m.AddSigner("dave", "")
	m.PushPolicy()
	m.As("dave").Sh("git revert --no-edit HEAD^")
	m.Push()
	m.WantWaiting()

	m.As("root").Edit("trust.yaml", `s/^version: .*/version: 9/; $a\  - {paths: ["deployments/shop/**"], approvals: 2}`).Push()
	m.As("ci").Edit(clitest.StagingFolder+"images.env", "s/1/3/").Push()
	m.WantWaiting()
	m.As("dave").Edit(clitest.StagingFolder+"images.env", "s/3/4/").Push()
	m.WantWaiting("shop--staging")
	m.As("ci").Run("y\n", "audit review shop@staging --sign")
	m.WantWaiting()
	m.Edit(clitest.ProdFolder+"images.env", "s/1/2/").Push()
	m.WantWaiting("shop")

	const widens = "this lets the bot ci set the image tags of shop@prod without an approval"
	wantParts(t, m.AddSigner("ci", "--bot shop@prod"), "ci may set the image tags of shop@staging, shop@prod", "!bootstrap token")
	wantParts(t, strings.Join(m.OfflinePlan("").Warnings, "\n"), widens)
	m.As("alice").Sh("git commit -qam Widen")
	m.Push()
	wantParts(t, strings.Join(strings.Fields(m.Run("", "audit review trust")), " "), widens)
	m.As("root").Run("y\n", "audit review trust --sign")
	m.WantWaiting()

	m.Run("", "bootstrap signer remove ci")
	m.PushPolicy()
	wantParts(t, m.Sh("cat trust.yaml"), "!images")
}

func TestEnvironmentAddKeepsTheGrantOfProduction(t *testing.T) {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.Serve()
	m.AddSigner("bot", "--bot shop")
	m.PushPolicy()
	m.SignPrinted(m.Run("", "bootstrap environment add shop staging"))
	check(t, m.Write(map[string]string{clitest.ProdFolder + "images.env": "TAG=2\n",
		clitest.StagingFolder + "images.env": "TAG=2\n"}))
	m.As("bot").Sh("git add -A && git commit -qm Build")
	m.Push()
	m.WantWaiting("shop--staging")
}

func TestPlanWarnsIfABotCanSetOtherVariables(t *testing.T) {
	const warning = "shop@staging reads images.env as an env file, so the bot ci can set other variables"
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n", "prod", "staging")
	warnings := func() string { return strings.Join(m.OfflinePlan("").Warnings, "\n") }
	m.Sh("echo 'environment: [images.env]' > deployments/shop/jaco.yaml")
	wantParts(t, warnings(), "!env file")
	m.PushAll("alice")
	m.AddSigner("ci", "--bot shop@staging")
	wantParts(t, warnings(), warning, "!shop@prod reads")
	m.PushPolicy()
	wantParts(t, warnings(), "!env file")

	m.Sh("rm deployments/shop/jaco.yaml && echo '    env_file: images.env' >> deployments/shop/compose.yaml")
	wantParts(t, warnings(), warning)
	m.Sh("git checkout deployments/shop/compose.yaml")
	wantParts(t, warnings(), "!env file")
}

func TestSigningKeyVariableWithAPath(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	t.Setenv(imagetags.EnvSigningKey, m.Keys["bot"].Private)
	line := "bootstrap images --repo " + m.Origin + " " + m.Build("shop@staging/TAG", "7")
	out := m.Run("", line)
	wantParts(t, out, "not a path or base64", "!"+m.Keys["bot"].Private)
	_, flag, _ := strings.Cut(out, "add: ")
	before := m.Tip()
	wantParts(t, m.Run("", line+" "+strings.ReplaceAll(os.ExpandEnv(flag), `"`, "")), "!error: ")
	if m.Tip() == before {
		t.Error("the bot pushed nothing")
	}
}
