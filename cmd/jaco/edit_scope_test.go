package main

import (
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
}
