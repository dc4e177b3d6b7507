package main

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestIgnoredFileStopsAnEdit(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Sh(`printf 'env/\n*.env\n' >> .git/info/exclude`)
	for _, command := range []string{"bootstrap secret deployments/shop/new.sops.env KEY --generate", "bootstrap environment add shop staging"} {
		out := m.As("root").Run("", command)
		wantParts(t, out, "nothing was changed, because git ignores deployments/shop/")
		m.WantClean()
		m.Obey(out)
		out = m.Run("", command)
		wantParts(t, out, "!error")
		m.Type("audit review . --sign")
		m.PushAll("root")
	}
	if production := m.MustBeApproved("shop", false); production.Environment != "prod" || len(production.Routes) == 0 {
		t.Errorf("production has lost its files: %+v", production)
	}
	m.MustBeApproved("shop--staging", true)

	// The ignored folder now has tracked files.
	m.Sh("rm .gitignore")
	m.Obey(m.As("root").Run("", "bootstrap environment add shop qa"))
	wantParts(t, m.Run("", "bootstrap environment add shop qa"), "!error")
}

func TestSecretChangesOnlyTheNamedEnvironments(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := clitest.NewTeam(t, clitest.TeamRules(1), "prod", "staging")
	m.As("alice").Serve()
	const both = "deployments/shop/key.sops.txt --environment prod --environment staging"
	m.SetSecret("1", both)
	check(t, m.Write(map[string]string{clitest.ShopFile: clitest.TeamShop + "    secrets: [key]\nsecrets: {key: {file: key.sops.txt}}\n"}))
	m.PushAll("alice")
	wantParts(t, m.Run("2", "bootstrap secret deployments/shop/key.sops.txt --environment staging"), "nothing was changed", "shop@prod/web changes: secrets.key")
	m.WantClean()
	wantParts(t, m.SetSecret("2", both), "these services restart: shop@prod/web, shop@staging/web\n")
}

func TestPrintedVariablesLineChangesNoService(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := clitest.NewTeam(t, clitest.TeamRules(1), "prod", "staging")
	m.As("alice").Serve()
	check(t, m.Write(map[string]string{clitest.ShopFile: clitest.TeamShop + "      DB: ${DB:-latest}\n", "deployments/shop/.env": "DB=16\n"}))
	m.PushAll("alice")
	for _, step := range []struct{ secret, overlay, line string }{
		{"a.sops.env A --environment prod --environment staging", "jaco.yaml", "environment: [.env, a.sops.env]"},
		{"env/staging/b.sops.env B", "env/staging/jaco.yaml", "environment: [.env, a.sops.env, b.sops.env]"},
		{"env/prod/b.sops.env B", "env/prod/jaco.yaml", "environment: [.env, a.sops.env, b.sops.env]"},
	} {
		wantParts(t, m.SetSecret("x", "deployments/shop/"+step.secret), "set this in "+step.overlay+":\n  "+step.line+"\n")
		check(t, m.Write(map[string]string{"deployments/shop/" + step.overlay: step.line + "\n"}))
		m.PushAll("alice")
		for _, unit := range []string{"shop", "shop--staging"} {
			if got := m.MustBeApproved(unit, false).Service("web").Container.Environment["DB"]; got != "16" {
				t.Errorf("after %q, %s has DB=%s", step.line, unit, got)
			}
		}
	}
	wantParts(t, m.SetSecret("x", "deployments/shop/env/prod/b.sops.env C"), "!jaco.yaml")
	wantParts(t, m.SetSecret("x", "deployments/shop/env/prod/c.sops.txt"), "First set it in staging too")
}

func TestSecretReportsIndirectEffects(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Edit(clitest.ShopFile, "s/image: nginx,/& depends_on: {web: {condition: service_started, restart: true}},/").Push()
	wantParts(t, m.SetSecret("2", "deployments/shop/app.sops.env DB"), "restart: shop/web, shop/files\n")
	wantParts(t, m.SetSecret("2", "deployments/shop/env/staging/app.sops.env DB"), "staging is no environment", "!environment: [")
	m.SetSecret("2", "deployments/shop/app.sops.env OTHER")
	wantParts(t, m.SetSecret("", "deployments/shop/app.sops.env DB --remove"), "Warning: shop becomes invalid")
}

func TestSignerRemovalBesideAnotherSecret(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	m.Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave"))
	m.PushPolicy()
	m.PushAll("alice")
	prepareValue := func(value string) { // as a colleague would in another clone
		m.SetSecret(value, "deployments/shop/app.sops.env OTHER")
		m.Sh("git commit -qam Value && git branch -f value && git reset -q --hard HEAD~")
	}
	pushValue := "git push -q " + m.Origin + " value:main"

	prepareValue("1")
	m.Sh(pushValue)
	m.Sync()
	wantParts(t, m.Run("", "bootstrap signer remove dave"), "the clone is behind")
	m.Sh("git pull -q")

	prepareValue("2")
	m.Run("", "bootstrap signer remove dave")
	m.Sh(pushValue)
	out := m.Type("audit review . --sign")
	wantParts(t, out, "trust policy is in force", "git cannot merge your edits", "git checkout HEAD -- FILE")
	m.Sh("git checkout HEAD -- '*.sops.*'")
	m.Type("audit review . --sign")
	wantParts(t, m.Type("bootstrap signer remove dave --sign --age '"+clitest.SSHRecipient(m.Keys["dave"].Public)+"'"), "Pushed", "!error: ")
	m.WantClean()
	wantParts(t, m.ReadableBy("dave"), "!deployments")
}
