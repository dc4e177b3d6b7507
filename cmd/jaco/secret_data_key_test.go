package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// dataKeyOf returns the data key that a reader gets from a file.
func (m *team) dataKeyOf(reader, file string) []byte {
	m.t.Helper()
	_, key, err := rig.Must[secretfile.Identities](m.t)(secretfile.ReadIdentities(m.keys[reader].Private)).Open(m.parseSecret(file))
	check(m.t, err)
	return key
}

func (m *team) wantOtherDataKey(file string, old []byte) {
	m.t.Helper()
	if _, err := m.parseSecret(file).Decrypt(old); err == nil {
		m.t.Errorf("the old data key decrypts %s", file)
	}
}

// updateKeys leaves alice and production as the only readers of a file, and keeps its data key.
func (m *team) updateKeys(file string) {
	m.sh(`echo 'creation_rules: [{age: "` + unitKey(m.t, "shop").Recipient() + "," + sshRecipient(m.keys["alice"].Public) + `"}]' >.git/sops.yaml && ` +
		"SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys["alice"].Private + " sops --config .git/sops.yaml updatekeys -y " + file)
}

func TestSecretRestartsOnlyItsUsers(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, teamRules(1)+"allow: [{deployment: pay, privileges: [env-secrets]}]\n").withSOPS()
	m.as("alice").serve()
	for _, name := range []string{"a.sops.env", "a.sops.yaml", "a.sops.json"} {
		file := "deployments/pay/" + name
		check(t, m.Write(map[string]string{
			"deployments/pay/jaco.yaml": "environment: [" + name + "]\n",
			"deployments/pay/compose.yaml": "services:\n  web: {image: web:1, environment: {API_KEY: '${API_KEY:-none}'}}\n" +
				"  db: {image: postgres:17, environment: {POSTGRES_PASSWORD: '${DB}'}}\n",
		}))
		for _, variable := range []string{"DB", "API_KEY", "OLD"} {
			wantParts(t, m.setSecret("first", file+" "+variable), "!data key")
		}
		m.pushAll("bob")
		nonce := m.parseSecret(file).Nonces()["API_KEY"]

		wantParts(t, m.setSecret("second", file+" API_KEY"), "restart: pay/web\n", "!data key", "!POSTGRES_PASSWORD")
		for _, arguments := range []string{" NEW", " OLD --remove", " DB"} {
			wantParts(t, m.setSecret("first", file+arguments), "No service restarts", "!data key")
		}
		if m.parseSecret(file).Nonces()["API_KEY"] == nonce {
			t.Error("the new value has the old nonce")
		}
		wantParts(t, m.sopsDecrypt("carol", file), "first", "second", "NEW", "!OLD")
		m.pushAll("alice")
		wantParts(t, strings.Join(strings.Fields(m.run("", "audit review pay --head HEAD --base HEAD~1")), " "),
			"added NEW; changed API_KEY; removed OLD", "!POSTGRES_PASSWORD", "!encrypted again")

		wantParts(t, m.setSecret("second", file+" DB"), "a new POSTGRES_PASSWORD for service db does not change the password of an existing database")
	}
}

func TestSecretReplacesAnExposedDataKey(t *testing.T) {
	const file, other = prodFolder + "a.sops.env", stagingFolder + "ä.sops.env"
	plant := func(m *team) { // erin knows the key, but is not listed
		m.sh("rm " + file)
		m.setSecret("planted", file+" A")
		m.pushAll("erin")
	}
	for name, c := range map[string]struct {
		prepare       func(m *team)
		flags, reason string
	}{
		"fewer readers": {func(*team) {}, " --readers alice,carol", "shared with bob."},
		"planted":       {plant, "", "not approved"},
		"planted and approved": {func(m *team) {
			plant(m)
			m.run("y\n", "audit review shop@prod --sign")
			m.wantWaiting()
		}, "", "no reader has signed"},
		"updatekeys": {func(m *team) {
			m.updateKeys(file)
			m.pushAll("alice")
		}, "", "shared with bob, carol."},
		"moved from staging": {func(m *team) {
			m.setSecret("1", other+" A --readers alice")
			m.pushAll("alice")
			m.sh("mv " + other + " " + file)
			m.updateKeys(file)
			m.pushAll("alice")
		}, "", "shared with shop@staging."},
		"shared on a branch": {func(m *team) {
			m.sh("git checkout -qb side")
			m.setSecret("1", file+" A --age "+unitKey(m.t, "friend").Recipient())
			m.sh("git commit -qam Share && git checkout -q main")
		}, "", "shared with the key age1"},
		"shared in a rejected pull request": {func(m *team) {
			m.setSecret("1", file+" A --age "+unitKey(m.t, "friend").Recipient())
			m.sh("git commit -qam Share && git push -q origin HEAD:refs/pull/1/head && git reset -q --hard HEAD~ && git reflog expire --expire=all --all")
		}, "", "shared with the key age1"},
		"cherry-picked": {func(m *team) {
			m.sh("rm " + file)
			m.setSecret("planted", file+" A")
			m.sh("git commit -qam Pick --author 'erin <erin@other.example>'")
			m.push()
		}, "", "no reader has signed"},
		"shallow": {func(m *team) { m.sh("git fetch -q --depth 1") }, "", "a shallow clone"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newStagingTeam(t).withSOPS()
			m.setSecret("1", file+" A")
			m.pushAll("alice")
			c.prepare(m)
			old := m.dataKeyOf("alice", file)
			wantParts(t, m.setSecret("later", file+" B"+c.flags), "gets a new data key", c.reason)
			m.wantOtherDataKey(file, old)
			wantParts(t, m.sopsDecrypt("alice", file), "B=later")
		})
	}
}

// The plaintext of an unencrypted value can look like the nonce of another value.
func TestSecretTakesNoNonceFromPlaintext(t *testing.T) {
	m := newStagingTeam(t).withSOPS()
	const file = prodFolder + "a.sops.env"
	m.setSecret("1", file+" B")
	nonce := m.parseSecret(file).Nonces()["B"]
	m.sh("SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys["alice"].Private + " sops set " + file + ` '["A_unencrypted"]' '"` + nonce + `"'`)
	m.pushAll("alice")
	wantParts(t, m.setSecret("2", file+" B"), "!data key")
	wantParts(t, m.sh("cat "+file), "!iv:"+nonce)
	wantParts(t, m.sopsDecrypt("bob", file), nonce, "B=2")
}

func TestSecretDropsAReaderWhoMayNotApprove(t *testing.T) {
	m := newStagingTeam(t).withSOPS()
	targets := []string{prodFolder + "a.sops.txt", prodFolder + "a.sops.env A"}
	for _, target := range targets {
		m.setSecret("old", target)
	}
	m.pushAll("alice")
	m.as("root").edit("trust.yaml", `s/^version: .*/version: 2/; s/, carol//`).push()
	m.as("alice")
	for _, target := range targets {
		file := strings.Fields(target)[0]
		old := m.dataKeyOf("carol", file)
		out := m.setSecret("later", target)
		wantParts(t, out, "Readers: shop@prod, alice, bob\n", "carol may not approve this file")
		wantParts(t, m.sopsDecrypt("carol", file), "!later")
		m.wantOtherDataKey(file, old)

		key := regexp.MustCompile(`--age '(.*)'`).FindStringSubmatch(out)[1]
		m.jacoReading(t, strings.NewReader("later"), append(strings.Fields("bootstrap secret "+target), "--age", key))
		wantParts(t, m.sopsDecrypt("carol", file), "later")
	}
}

func TestSecretKeepsTheDataKeyOfASquashedPullRequest(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const file = "deployments/shop/a.sops.env"
	m := newTeam(t, teamRules(1))
	m.as("alice").serve()
	m.setSecret("1", file+" A")
	m.sh(`git checkout -qb pr && git add -A && git commit -qm Secret && git checkout -q main`)
	wantParts(t, m.as("bob").run("y\n", signHead), "shop starts with 1", "Pushed the tag")
	m.as("hub").sh(`git merge -q --squash pr && GIT_COMMITTER_DATE="$(date -R -d '1 minute')" git commit -qm Squash`)
	m.push()
	m.wantWaiting()
	m.sh("git branch -D pr && git tag | xargs git tag -d && git reflog expire --expire=all --all")

	key := m.dataKeyOf("carol", file)
	wantParts(t, m.as("carol").setSecret("2", file+" B"), "!data key")
	if !m.parseSecret(file).HasDataKey(key) {
		t.Error("the file has a new data key")
	}
}

func TestRotateReplacesTheDataKey(t *testing.T) {
	m := newStagingTeam(t).withSOPS()
	const file = prodFolder + "a.sops.env"
	m.setSecret("1", file+" A")
	m.pushAll("alice")
	old := m.dataKeyOf("alice", file)
	m.setSecret("2", file+" A")
	wantParts(t, m.sh("git diff -U0 | grep '^[-+]'"), "!AGE ENCRYPTED")
	m.pushAll("alice")
	m.setSecret("", file+" --rotate")
	m.wantOtherDataKey(file, old)
	openAs(t, "shop", m.parseSecret(file))
	wantParts(t, m.sopsDecrypt("bob", file), "A=2")
}
