package secret_test

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const previewsFolder = "deployments/shop/env/@previews/"

func TestSecretForAllPreviews(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	wantParts(t, m.Run("x", "bootstrap secret "+previewsFolder+"a.sops.txt"), "has no preview environment")
	m.SignPrinted(m.Run("", "bootstrap environment add shop previews"))
	m.SignPrinted(m.Run("", "bootstrap environment add shop a b --preview --share-cookies"))
	values := func(environment string) map[string]string {
		file := m.ParseSecret("deployments/shop/env/" + environment + "/app.sops.env")
		return rig.Must[map[string]string](t)(clitest.OpenAs(t, "shop--"+environment, file).Variables())
	}

	wantParts(t, m.Run("x", "bootstrap secret deployments/shop/a.sops.txt"), "is shared by", "env/@previews/")
	out := m.SetSecret("typed", previewsFolder+"app.sops.env KEY")
	if !strings.HasPrefix(out, "Wrote app.sops.env for shop@a, shop@b. Readers") || strings.Count(out, "Wrote") != 1 {
		t.Errorf("the report is:\n%s", out)
	}
	m.SetSecret("", previewsFolder+"app.sops.env DB --generate")
	for _, environment := range []string{"a", "b"} {
		if got := values(environment); got["KEY"] != "typed" || !regexp.MustCompile(`^[0-9a-f]{64}$`).MatchString(got["DB"]) {
			t.Errorf("%s has %v", environment, got)
		}
	}
	if values("a")["DB"] == values("b")["DB"] {
		t.Error("the previews have the same generated value")
	}
	if changed := strings.Fields(m.Sh("git ls-files -mo")); len(changed) != 2 {
		t.Errorf("the commands changed %v, want only the two previews", changed)
	}
	wantParts(t, m.SetSecret("", "deployments/shop/env/previews/app.sops.env DB --generate"), "restart: shop@previews/web\n")

	m.SetSecret("", "deployments/shop/env/b/app.sops.env KEY --remove")
	m.PushAll("root")
	for arguments, want := range map[string]string{
		previewsFolder + "app.sops.env KEY --remove":               "env/b/app.sops.env has no variable KEY",
		previewsFolder + "app.sops.env --show":                     "take one file",
		previewsFolder + "app.sops.env DB --remove --generate":     "cannot be combined",
		"deployments/shop/x.sops.txt --generate --environment a,b": "its own value",
	} {
		wantParts(t, m.As("root").Run("", "bootstrap secret "+arguments), "error: ", want)
		m.WantClean()
	}

	m.Sh("echo 'preview: true' >>deployments/shop/env/prod/jaco.yaml && git commit -qam Unapproved")
	wantParts(t, m.Run("x", "bootstrap secret "+previewsFolder+"x.sops.txt"), "shop@prod is a preview in your clone, but not")
	m.WantClean()
}

func TestSecretOfNewEnvironmentRestartsNothing(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Run("", "bootstrap environment add shop staging")
	m.Sh("git commit -qm Policy trust.yaml && git push -q")
	m.Sync()
	for _, variable := range []string{"OTHER", "DB"} {
		if out := m.SetSecret("x", clitest.StagingFolder+"app.sops.env "+variable); strings.Contains(out, "restart") {
			t.Errorf("setting %s prints:\n%s", variable, out)
		}
	}
}

func TestSecretPrintsGeneratedSetting(t *testing.T) {
	key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	var armored, report strings.Builder
	root := clitest.NewRoot()
	root.SetArgs([]string{"--socket", clitest.NewStagingTeam(t).Socket, "bootstrap", "secret", "backup", "--generate", "--age", key.Recipient().String()})
	root.SetOut(&armored)
	root.SetErr(&report)
	check(t, root.ExecuteContext(t.Context()))
	plain := rig.Must[io.Reader](t)(age.Decrypt(armor.NewReader(strings.NewReader(armored.String())), key))
	wantParts(t, report.String(), "show it again: "+string(rig.Must[[]byte](t)(io.ReadAll(plain)))+"\n")
}

func TestPlantedPreviewGetsNoSharedValue(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := clitest.NewTeam(t, clitest.TeamRules(1)+"  - {paths: [\"deployments/**\"], environments: [staging], signers: [alice, bob, carol, erin]}\n", "prod", "a", "staging")
	m.Serve()
	for signer, environment := range map[string]string{"alice": "a", "erin": "staging"} {
		m.Commit(t, m.Keys[signer], map[string]string{"deployments/shop/env/" + environment + "/jaco.yaml": "preview: {reach: []}\n"})
	}
	m.Push()
	wantParts(t, m.As("alice").Run("x", "bootstrap secret "+previewsFolder+"key.sops.txt"), "erin may approve shop@staging but not shop@a")
	m.WantClean()
	m.SetSecret("", previewsFolder+"key.sops.txt --generate")
}
