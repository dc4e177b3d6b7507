package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const previewsFolder = "deployments/shop/env/@previews/"

func TestSecretForAllPreviews(t *testing.T) {
	m := newImportedTeam(t)
	wantParts(t, m.run("x", "bootstrap secret "+previewsFolder+"a.sops.txt"), "has no preview environment")
	m.followSteps(m.run("", "bootstrap environment add shop previews"))
	m.followSteps(m.run("", "bootstrap environment add shop a b --preview"))
	values := func(environment string) map[string]string {
		file := m.parseSecret("deployments/shop/env/" + environment + "/app.sops.env")
		return rig.Must[map[string]string](t)(openAs(t, "shop--"+environment, file).Variables())
	}

	out := m.setSecret("typed", previewsFolder+"app.sops.env KEY")
	if !strings.HasPrefix(out, "Wrote app.sops.env for shop@a, shop@b. Readers") || strings.Count(out, "Wrote") != 1 {
		t.Errorf("the report is:\n%s", out)
	}
	m.setSecret("", previewsFolder+"app.sops.env DB --generate")
	for _, environment := range []string{"a", "b"} {
		if got := values(environment); got["KEY"] != "typed" || !regexp.MustCompile(`^[0-9a-f]{64}$`).MatchString(got["DB"]) {
			t.Errorf("%s has %v", environment, got)
		}
	}
	if values("a")["DB"] == values("b")["DB"] {
		t.Error("the previews have the same generated value")
	}
	if changed := strings.Fields(m.sh("git ls-files -mo")); len(changed) != 2 {
		t.Errorf("the commands changed %v, want only the two previews", changed)
	}
	wantParts(t, m.setSecret("", "deployments/shop/env/previews/app.sops.env DB --generate"), "restart: shop@previews/web\n")

	m.setSecret("", "deployments/shop/env/b/app.sops.env KEY --remove")
	m.pushAll("root")
	for arguments, want := range map[string]string{
		previewsFolder + "app.sops.env KEY --remove":               "env/b/app.sops.env has no variable KEY",
		previewsFolder + "app.sops.env --show":                     "take one file",
		previewsFolder + "app.sops.env DB --remove --generate":     "cannot be combined",
		"deployments/shop/x.sops.txt --generate --environment a,b": "its own value",
	} {
		wantParts(t, m.as("root").run("", "bootstrap secret "+arguments), "error: ", want)
		m.wantClean()
	}

	m.sh("echo 'preview: true' >>deployments/shop/env/prod/jaco.yaml && git commit -qam Unapproved")
	wantParts(t, m.run("x", "bootstrap secret "+previewsFolder+"x.sops.txt"), "shop@prod is a preview in your clone, but not")
	m.wantClean()
}

func TestSecretOfNewEnvironmentRestartsNothing(t *testing.T) {
	m := newImportedTeam(t)
	m.run("", "bootstrap environment add shop staging")
	m.sh("git commit -qm Policy trust.yaml && git push -q")
	m.sync()
	for _, variable := range []string{"OTHER", "DB"} {
		if out := m.setSecret("x", stagingFolder+"app.sops.env "+variable); strings.Contains(out, "restart") {
			t.Errorf("setting %s prints:\n%s", variable, out)
		}
	}
}

func TestSecretPrintsGeneratedSetting(t *testing.T) {
	key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	var armored, report strings.Builder
	root := newRoot()
	root.SetArgs([]string{"--socket", newStagingTeam(t).socket, "bootstrap", "secret", "backup", "--generate", "--age", key.Recipient().String()})
	root.SetOut(&armored)
	root.SetErr(&report)
	check(t, root.ExecuteContext(t.Context()))
	plain := rig.Must[io.Reader](t)(age.Decrypt(armor.NewReader(strings.NewReader(armored.String())), key))
	wantParts(t, report.String(), "show it again: "+string(rig.Must[[]byte](t)(io.ReadAll(plain)))+"\n")
}

func TestPlantedPreviewGetsNoSharedValue(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, teamRules(1)+"  - {paths: [\"deployments/**\"], environments: [staging], signers: [alice, bob, carol, erin]}\n", "prod", "a", "staging")
	m.serve()
	for signer, environment := range map[string]string{"alice": "a", "erin": "staging"} {
		m.commit(t, m.keys[signer], map[string]string{"deployments/shop/env/" + environment + "/jaco.yaml": "preview: {reach: []}\n"})
	}
	m.push()
	wantParts(t, m.as("alice").run("x", "bootstrap secret "+previewsFolder+"key.sops.txt"), "erin may approve shop@staging but not shop@a")
	m.wantClean()
	m.setSecret("", previewsFolder+"key.sops.txt --generate")
}
