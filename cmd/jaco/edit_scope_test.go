package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestIgnoredFileStopsAnEdit(t *testing.T) {
	m := newImportedTeam(t)
	m.sh(`printf 'env/\n*.env\n' >> .git/info/exclude`)
	for _, command := range []string{"bootstrap secret deployments/shop/new.sops.env KEY --generate", "bootstrap environment add shop staging"} {
		out := m.as("root").run("", command)
		wantParts(t, out, "nothing was changed, because git ignores deployments/shop/")
		m.wantClean()
		m.obey(out)
		out = m.run("", command)
		wantParts(t, out, "!error")
		m.followSteps(out)
		m.pushAll("root")
	}
	if production := m.mustBeApproved("shop", false); production.Environment != "prod" || len(production.Routes) == 0 {
		t.Errorf("production has lost its files: %+v", production)
	}
	m.mustBeApproved("shop--staging", true)

	// The ignored folder now has tracked files.
	m.sh("rm .gitignore")
	m.obey(m.as("root").run("", "bootstrap environment add shop qa"))
	wantParts(t, m.run("", "bootstrap environment add shop qa"), "!error")
}

func TestSecretChangesOnlyTheNamedEnvironments(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, teamRules(1), "prod", "staging")
	m.as("alice").serve()
	const both = "deployments/shop/key.sops.txt --environment prod --environment staging"
	m.setSecret("1", both)
	check(t, m.Write(map[string]string{shopFile: teamShop + "    secrets: [key]\nsecrets: {key: {file: key.sops.txt}}\n"}))
	m.pushAll("alice")
	wantParts(t, m.run("2", "bootstrap secret deployments/shop/key.sops.txt --environment staging"), "nothing was changed", "shop@prod/web changes: secrets.key")
	m.wantClean()
	wantParts(t, m.setSecret("2", both), "these services restart: shop@prod/web, shop@staging/web\n")
}

func TestPrintedVariablesLineChangesNoService(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, teamRules(1), "prod", "staging")
	m.as("alice").serve()
	check(t, m.Write(map[string]string{shopFile: teamShop + "      DB: ${DB:-latest}\n", "deployments/shop/.env": "DB=16\n"}))
	m.pushAll("alice")
	for _, step := range []struct{ secret, overlay, line string }{
		{"a.sops.env A --environment prod --environment staging", "jaco.yaml", "environment: [.env, a.sops.env]"},
		{"env/staging/b.sops.env B", "env/staging/jaco.yaml", "environment: [.env, a.sops.env, b.sops.env]"},
		{"env/prod/b.sops.env B", "env/prod/jaco.yaml", "environment: [.env, a.sops.env, b.sops.env]"},
	} {
		wantParts(t, m.setSecret("x", "deployments/shop/"+step.secret), "set this in "+step.overlay+":\n  "+step.line+"\n")
		check(t, m.Write(map[string]string{"deployments/shop/" + step.overlay: step.line + "\n"}))
		m.pushAll("alice")
		for _, unit := range []string{"shop", "shop--staging"} {
			if got := m.mustBeApproved(unit, false).Service("web").Container.Environment["DB"]; got != "16" {
				t.Errorf("after %q, %s has DB=%s", step.line, unit, got)
			}
		}
	}
	wantParts(t, m.setSecret("x", "deployments/shop/env/prod/b.sops.env C"), "!jaco.yaml")
	wantParts(t, m.setSecret("x", "deployments/shop/env/prod/c.sops.txt"), "First set it in staging too")
}

func TestSecretReportsIndirectEffects(t *testing.T) {
	m := newImportedTeam(t)
	m.edit(shopFile, "s/image: nginx,/& depends_on: {web: {condition: service_started, restart: true}},/").push()
	wantParts(t, m.setSecret("2", "deployments/shop/app.sops.env DB"), "restart: shop/web, shop/files\n")
	wantParts(t, m.setSecret("2", "deployments/shop/env/staging/app.sops.env DB"), "staging is no environment", "!environment: [")
	m.setSecret("2", "deployments/shop/app.sops.env OTHER")
	wantParts(t, m.setSecret("", "deployments/shop/app.sops.env DB --remove"), "Warning: shop becomes invalid")
}

func TestSignerRemovalBesideAnotherSecret(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	out := m.run("", "bootstrap signer add dave "+m.publicKeyFile("dave"))
	m.runGitStep(out, 0)
	m.runGitStep(out, 1)
	prepareValue := func(value string) { // as a colleague would in another clone
		m.setSecret(value, "deployments/shop/app.sops.env OTHER")
		m.sh("git commit -qam Value && git branch -f value && git reset -q --hard HEAD~")
	}
	pushValue := "git push -q " + m.origin + " value:main"

	prepareValue("1")
	m.sh(pushValue)
	m.sync()
	wantParts(t, m.run("", "bootstrap signer remove dave"), "the clone is behind")
	m.sh("git pull -q")

	prepareValue("2")
	out = m.run("", "bootstrap signer remove dave")
	m.sh(pushValue)
	m.runGitStep(out, 0)
	commit := regexp.MustCompile(`(?s)git diff --cached.*?git push`).FindString(out)
	wantParts(t, m.sh(commit+" || echo stopped"), "Unmerged path", "stopped")
	remedy := regexp.MustCompile("run `(.*)`, and\n   then run: jaco (.*) '(.*)'").FindStringSubmatch(strings.ReplaceAll(out, "\\\n", ""))
	m.sh(remedy[1])
	m.runGitStep(m.jacoReading(t, strings.NewReader(""), append(strings.Fields(remedy[2]), remedy[3])), 0)
	wantParts(t, m.readableBy("dave"), "!deployments")
}
