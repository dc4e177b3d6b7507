package secret_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// updateKeys leaves alice and production as the only readers of a file, and keeps its data key.
func updateKeys(m *clitest.Team, file string) {
	m.Sh(`echo 'creation_rules: [{age: "` + clitest.UnitKey(m.T, "shop").Recipient() + "," + clitest.SSHRecipient(m.Keys["alice"].Public) + `"}]' >.git/sops.yaml && ` +
		"SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys["alice"].Private + " sops --config .git/sops.yaml updatekeys -y " + file)
}

func TestSecretRestartsOnlyItsUsers(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := withSOPS(clitest.NewTeam(t, clitest.TeamRules(1)+"allow: [{deployment: pay, privileges: [env-secrets]}]\n"))
	m.As("alice").Serve()
	for _, name := range []string{"a.sops.env", "a.sops.yaml", "a.sops.json"} {
		file := "deployments/pay/" + name
		check(t, m.Write(map[string]string{
			"deployments/pay/jaco.yaml": "environment: [" + name + "]\n",
			"deployments/pay/compose.yaml": "services:\n  web: {image: web:1, environment: {API_KEY: '${API_KEY:-none}'}}\n" +
				"  db: {image: postgres:17, environment: {POSTGRES_PASSWORD: '${DB}'}}\n",
		}))
		for _, variable := range []string{"DB", "API_KEY", "OLD"} {
			wantParts(t, m.SetSecret("first", file+" "+variable), "!data key")
		}
		m.PushAll("bob")
		nonce := m.ParseSecret(file).Nonces()["API_KEY"]

		wantParts(t, m.SetSecret("second", file+" API_KEY"), "restart: pay/web\n", "!data key", "!POSTGRES_PASSWORD")
		for _, arguments := range []string{" NEW", " OLD --remove", " DB"} {
			wantParts(t, m.SetSecret("first", file+arguments), "No service restarts", "!data key")
		}
		if m.ParseSecret(file).Nonces()["API_KEY"] == nonce {
			t.Error("the new value has the old nonce")
		}
		wantParts(t, m.SOPSDecrypt("carol", file), "first", "second", "NEW", "!OLD")
		m.PushAll("alice")
		wantParts(t, strings.Join(strings.Fields(m.Run("", "audit review pay --head HEAD --base HEAD~1")), " "),
			"added NEW; changed API_KEY; removed OLD", "!POSTGRES_PASSWORD", "!encrypted again")

		wantParts(t, m.SetSecret("second", file+" DB"), "a new POSTGRES_PASSWORD for service db does not change the password of an existing database")
	}
}

func TestSecretReplacesAnExposedDataKey(t *testing.T) {
	const file, other = clitest.ProdFolder + "a.sops.env", clitest.StagingFolder + "ä.sops.env"
	plant := func(m *clitest.Team) { // erin knows the key, but is not listed
		m.Sh("rm " + file)
		m.SetSecret("planted", file+" A")
		m.PushAll("erin")
	}
	for name, c := range map[string]struct {
		prepare       func(m *clitest.Team)
		flags, reason string
	}{
		"fewer readers": {func(*clitest.Team) {}, " --readers alice,carol", "shared with bob."},
		"planted":       {plant, "", "not approved"},
		"planted and approved": {func(m *clitest.Team) {
			plant(m)
			m.Run("y\n", "audit review shop@prod --sign")
			m.WantWaiting()
		}, "", "no reader has signed"},
		"updatekeys": {func(m *clitest.Team) {
			updateKeys(m, file)
			m.PushAll("alice")
		}, "", "shared with bob, carol."},
		"moved from staging": {func(m *clitest.Team) {
			m.SetSecret("1", other+" A --readers alice")
			m.PushAll("alice")
			m.Sh("mv " + other + " " + file)
			updateKeys(m, file)
			m.PushAll("alice")
		}, "", "shared with shop@staging."},
		"shared on a branch": {func(m *clitest.Team) {
			m.Sh("git checkout -qb side")
			m.SetSecret("1", file+" A --age "+clitest.UnitKey(m.T, "friend").Recipient())
			m.Sh("git commit -qam Share && git checkout -q main")
		}, "", "shared with the key age1"},
		"shared in a rejected pull request": {func(m *clitest.Team) {
			m.SetSecret("1", file+" A --age "+clitest.UnitKey(m.T, "friend").Recipient())
			m.Sh("git commit -qam Share && git push -q origin HEAD:refs/pull/1/head && git reset -q --hard HEAD~ && git reflog expire --expire=all --all")
		}, "", "shared with the key age1"},
		"cherry-picked": {func(m *clitest.Team) {
			m.Sh("rm " + file)
			m.SetSecret("planted", file+" A")
			m.Sh("git commit -qam Pick --author 'erin <erin@other.example>'")
			m.Push()
		}, "", "no reader has signed"},
		"shallow": {func(m *clitest.Team) { m.Sh("git fetch -q --depth 1") }, "", "a shallow clone"},
	} {
		t.Run(name, func(t *testing.T) {
			m := withSOPS(clitest.NewStagingTeam(t))
			m.SetSecret("1", file+" A")
			m.PushAll("alice")
			c.prepare(m)
			old := m.DataKeyOf("alice", file)
			wantParts(t, m.SetSecret("later", file+" B"+c.flags), "gets a new data key", c.reason)
			m.WantOtherDataKey(file, old)
			wantParts(t, m.SOPSDecrypt("alice", file), "B=later")
		})
	}
}

// The plaintext of an unencrypted value can look like the nonce of another value.
func TestSecretTakesNoNonceFromPlaintext(t *testing.T) {
	m := withSOPS(clitest.NewStagingTeam(t))
	const file = clitest.ProdFolder + "a.sops.env"
	m.SetSecret("1", file+" B")
	nonce := m.ParseSecret(file).Nonces()["B"]
	m.Sh("SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys["alice"].Private + " sops set " + file + ` '["A_unencrypted"]' '"` + nonce + `"'`)
	m.PushAll("alice")
	wantParts(t, m.SetSecret("2", file+" B"), "!data key")
	wantParts(t, m.Sh("cat "+file), "!iv:"+nonce)
	wantParts(t, m.SOPSDecrypt("bob", file), nonce, "B=2")
}

func TestSecretDropsAReaderWhoMayNotApprove(t *testing.T) {
	m := withSOPS(clitest.NewStagingTeam(t))
	targets := []string{clitest.ProdFolder + "a.sops.txt", clitest.ProdFolder + "a.sops.env A"}
	for _, target := range targets {
		m.SetSecret("old", target)
	}
	m.PushAll("alice")
	m.As("root").Edit("trust.yaml", `s/^version: .*/version: 2/; s/, carol//`).Push()
	m.As("alice")
	for _, target := range targets {
		file := strings.Fields(target)[0]
		old := m.DataKeyOf("carol", file)
		out := m.SetSecret("later", target)
		wantParts(t, out, "Readers: shop@prod, alice, bob\n", "carol may not approve this file")
		wantParts(t, m.SOPSDecrypt("carol", file), "!later")
		m.WantOtherDataKey(file, old)

		key := regexp.MustCompile(`--age '(.*)'`).FindStringSubmatch(out)[1]
		m.JacoReading(t, strings.NewReader("later"), append(strings.Fields("bootstrap secret "+target), "--age", key))
		wantParts(t, m.SOPSDecrypt("carol", file), "later")
	}
}

func TestRotationDropsAReaderWhoMayNotApprove(t *testing.T) {
	m := withSOPS(clitest.NewStagingTeam(t))
	const file = clitest.ProdFolder + "a.sops.env"
	m.SetSecret("value", file+" A")
	m.PushAll("alice")
	m.As("root").Edit("trust.yaml", `s/^version: .*/version: 2/; s/, carol//`).Push()
	out := m.As("alice").Run("", "bootstrap secret "+file+" --rotate")
	wantParts(t, out, "Readers: alice, bob, shop@prod\n", "may not approve this file: carol")
	wantParts(t, m.SOPSDecrypt("carol", file), "!A=value")
	wantParts(t, m.SOPSDecrypt("bob", file), "A=value")
}

func TestSecretKeepsTheDataKeyOfASquashedPullRequest(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const file = "deployments/shop/a.sops.env"
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("alice").Serve()
	m.SetSecret("1", file+" A")
	m.Sh(`git checkout -qb pr && git add -A && git commit -qm Secret && git checkout -q main`)
	wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "shop is approved with 1", "Pushed the tag")
	m.As("hub").Sh(`git merge -q --squash pr && GIT_COMMITTER_DATE="$(date -R -d '1 minute')" git commit -qm Squash`)
	m.Push()
	m.WantWaiting()
	m.Sh("git branch -D pr && git tag | xargs git tag -d && git reflog expire --expire=all --all")

	key := m.DataKeyOf("carol", file)
	wantParts(t, m.As("carol").SetSecret("2", file+" B"), "!data key")
	if !m.ParseSecret(file).HasDataKey(key) {
		t.Error("the file has a new data key")
	}
}

func TestRotateReplacesTheDataKey(t *testing.T) {
	m := withSOPS(clitest.NewStagingTeam(t))
	const file = clitest.ProdFolder + "a.sops.env"
	m.SetSecret("1", file+" A")
	m.PushAll("alice")
	old := m.DataKeyOf("alice", file)
	m.SetSecret("2", file+" A")
	wantParts(t, m.Sh("git diff -U0 | grep '^[-+]'"), "!AGE ENCRYPTED")
	m.PushAll("alice")
	m.SetSecret("", file+" --rotate")
	m.WantOtherDataKey(file, old)
	clitest.OpenAs(t, "shop", m.ParseSecret(file))
	wantParts(t, m.SOPSDecrypt("bob", file), "A=2")
}
