package approve_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const (
	shopFolder       = "deployments/shop/"
	plaintextRefusal = "look like secrets"
	envSecretsRules  = "rules: [{paths: ['deployments/**']}]\nallow: [{deployment: shop, privileges: [env-secrets]}]\n"
)

// writeShop replaces the compose file with a service that has further fields, and writes pairs of a name and a text.
func writeShop(m *clitest.Team, fields string, pairs ...string) {
	files := map[string]string{clitest.ShopFile: "services:\n  web:\n    image: shop:1\n    " + fields + "\n"}
	for i := 0; i < len(pairs); i += 2 {
		files[shopFolder+pairs[i]] = pairs[i+1]
	}
	check(m.T, m.Write(files))
}

// originHistory returns the diffs of all commits on origin.
func originHistory(m *clitest.Team) string { return m.Sh("git -C " + m.Origin + " log -p --all") }

// printedSecretCommand returns the arguments of the "jaco bootstrap secret" in a message.
func printedSecretCommand(t *testing.T, out string) string {
	t.Helper()
	found := regexp.MustCompile(`: jaco bootstrap secret (.*)`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("no command sets a secret in:\n%s", out)
	}
	return strings.TrimSpace(found[1])
}

func TestPlaintextIsNotPushed(t *testing.T) {
	m := newEditingTeam(t, envSecretsRules)
	const secretFile = "secrets: [db]\nsecrets: {db: {file: ./db.txt}}"
	for place, files := range map[string][]string{
		".env:1 (DB_PASSWORD)":         {"init: true", ".env", "DB_PASSWORD=hunter2\n"},
		"db.vars:2 (URL)":              {"env_file: db.vars", "db.vars", "A=b\nURL=pg://app:hunter2@db\n"},
		"compose.yaml:4 (DB_PASSWORD)": {"environment: [DB_PASSWORD=hunter2]"},
		"conf/app.ini:1 (password)":    {"volumes: [./conf:/conf:ro]", "conf/app.ini", "password = hunter2\n"},
		"db.txt\n":                     {secretFile, "db.txt", "hunter2"},
	} {
		writeShop(m, files[0], files[1:]...)
		wantParts(t, m.Run("", signEdits+" --yes"), plaintextRefusal, shopFolder+place, "!hunter2", "!git reset")
		m.Sh("git checkout -q . && git clean -qfd")
	}
	writeShop(m, "environment: [DB_PASSWORD=hunter2]")
	wantParts(t, m.Run("value", "bootstrap secret "+shopFolder+"a.sops.txt --sign --yes"), plaintextRefusal)
	wantParts(t, originHistory(m), "!hunter2")
}

func TestRemediesForPlaintext(t *testing.T) {
	m := newEditingTeam(t, envSecretsRules)
	writeShop(m, "env_file: .env", ".env", "DB_PASSWORD=hunter2\nMAPS_KEY=pk1\n")
	m.SetSecret("hunter2", printedSecretCommand(t, m.Type(signEdits)))
	writeShop(m, "env_file: [.env, secrets.sops.env]", ".env", "MAPS_KEY=pk1\n")

	out := m.Type(signEdits)
	wantParts(t, out, ".env:1 (MAPS_KEY)", "!DB_PASSWORD")
	mark := regexp.MustCompile(`above its line: (.*)`).FindStringSubmatch(out)[1]
	m.Sh("sed -i '1i " + strings.TrimSpace(mark) + "' " + shopFolder + ".env")
	wantParts(t, m.Type(signEdits), "Pushed", "!error", "!may hold secrets")
	wantParts(t, originHistory(m), "+MAPS_KEY=pk1", "!hunter2")
	got := clitest.OpenAs(t, "shop", m.ParseSecret(shopFolder+"secrets.sops.env")).Strings()
	if got["DB_PASSWORD"] != "hunter2" {
		t.Errorf("the secrets are %v", got)
	}
}

func TestRemediesForAPlaintextFile(t *testing.T) {
	m := newEditingTeam(t, "rules: [{paths: ['deployments/**']}]\n")
	writeShop(m, "secrets: [db]\nsecrets: {db: {file: db.txt}}", "db.txt", "hunter2")
	m.SetSecret("hunter2", printedSecretCommand(t, m.Type(signEdits)))
	writeShop(m, "secrets: [db]\nsecrets: {db: {file: db.sops.txt}}")
	wantParts(t, m.Type(signEdits), "git add "+shopFolder+"db.txt", "Pushed", "!error")
	wantParts(t, originHistory(m), "!hunter2")

	writeShop(m, "secrets: [db]\nsecrets: {db: {file: db.txt}}", "db.txt", "public")
	wantParts(t, m.Type(signEdits), "grant the privilege clear-secrets")
	m.As("root").Sh("echo 'allow: [{deployment: shop, privileges: [clear-secrets]}]' >> trust.yaml")
	wantParts(t, m.Type(signEdits), "!error")
	wantParts(t, onOrigin(m, shopFolder+"db.txt"), "public")
}

func TestPlaintextOnOriginBlocksNothing(t *testing.T) {
	m := newEditingTeam(t, envSecretsRules)
	writeShop(m, "environment: [DB_PASSWORD=hunter2]")
	m.PushAll("alice")
	writeShop(m, "env_file: db.env", "db.env", "A=b\nDB_PASSWORD=hunter2\n")
	wantParts(t, m.Type(signEdits), "Pushed", "!error")

	m.Sh("sed -i s/hunter2/hunter3/ " + shopFolder + "db.env")
	wantParts(t, m.Type(signEdits), plaintextRefusal)
	m.Sh("sed -i /hunter3/d " + shopFolder + "db.env")
	wantParts(t, m.Type(signEdits), "Pushed", "!error")
	m.Sh("git revert --no-commit HEAD")
	wantParts(t, m.Type(signEdits), "Pushed", "!error")
}

func TestTagCarriesNoPlaintext(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	const approve = "audit review --head HEAD --sign --yes"
	commitAndRemove := func() {
		writeShop(m, "environment: [DB_PASSWORD=hunter2]")
		m.Sh("git commit -qam Add && sed -i s/DB_PASSWORD=hunter2/A=$(git rev-parse HEAD)/ " + clitest.ShopFile)
		m.Sh("git commit -qam Remove")
	}
	commitAndRemove()
	out := m.As("bob").Run("", approve)
	wantParts(t, out, plaintextRefusal, "(DB_PASSWORD) in commit ")
	m.Sh(regexp.MustCompile(`git reset .*`).FindString(out))
	wantParts(t, m.As("alice").Type(signEdits), "Pushed", "!error")
	wantParts(t, originHistory(m), "!hunter2")

	commitAndRemove()
	m.Sh("git push -q origin HEAD:refs/pull/1/head")
	wantParts(t, m.As("bob").Run("", approve), "Pushed the tag", "!error")
}

func TestUntrackedFileThatNothingReadsIsLeftOut(t *testing.T) {
	m := newEditingTeam(t, envSecretsRules)
	m.Sh("mkdir -p keys clusters && echo stray | tee keys/notes clusters/notes deployments/notes " + shopFolder + "key")
	wantParts(t, m.Type(signEdits), "git add keys/notes", "git add "+shopFolder+"key", "Nothing to sign", "!error")

	writeShop(m, "volumes: [./conf:/conf:ro]", "conf/sub/site.conf", "mounted\n")
	defer m.Deploy()()
	wantParts(t, m.Run("value", "bootstrap secret "+shopFolder+"key.sops.txt"), "!error")
	out := m.Run("", signEdits+" --yes")
	wantParts(t, out, "Pushed", "!error")
	wantParts(t, originHistory(m), "+mounted", "key.sops.txt", "!stray")

	m.Sh(regexp.MustCompile(`git add deployments/notes`).FindString(out))
	wantParts(t, m.Run("", signEdits+" --yes"), "Pushed", "!error")
	m.Sh("mv deployments/notes deployments/README")
	wantParts(t, m.Run("", signEdits+" --yes"), "Pushed", "!error")
	wantParts(t, onOrigin(m, "deployments/README")+m.Sh("cat "+shopFolder+"key"), "straystray")
}
