package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// breakSOPS makes the program sops fail, until the test calls restore.
func (m *team) breakSOPS() (restore func()) {
	dir, path := m.t.TempDir(), os.Getenv("PATH")
	check(m.t, os.Symlink("/bin/false", filepath.Join(dir, "sops")))
	m.t.Setenv("PATH", dir+":"+path)
	return func() { m.t.Setenv("PATH", path) }
}

// changeSigner runs a signer command, and pushes its two commits.
func (m *team) changeSigner(arguments string) {
	m.t.Helper()
	out := m.run("", "bootstrap signer "+arguments)
	wantParts(m.t, out, "!error")
	m.runGitStep(out, 0)
	m.runGitStep(out, 1)
	m.wantWaiting()
	m.wantClean()
}

func TestSignerRewritesEveryKindOfFileWithoutSOPS(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	const nested = "# top\ndb:\n  # inner\n  port: 5432 # inline\n  list:\n    # item\n    - a\n    - a\n    - {b: 0.5}\n  none:\n  empty: ''\n" +
		"  since: 2020-01-02T03:04:05Z\n  # foot\ntext_unencrypted: |\n  sops:\n  # text\nsops_like: true\n# end\n"
	plaintexts := map[string]string{}
	for name, c := range map[string]struct{ plain, flags string }{
		"a.sops.yaml": {nested, ""},
		"b.sops.yml":  {nested, "--encrypted-regex '^(port|list)$'"},
		"c.sops.json": {`{"a": [1, 1, {"b": null}], "c_unencrypted": [1.5, 7, "<é>"], "d": {}}`, ""},
		"d.sops.env":  {"# note\nA=1\nEMPTY=\nB_unencrypted=2\n", ""},
		"e.sops.bin":  {"\x00\n\xff", ""},
	} {
		file := "deployments/shop/" + name
		check(t, m.Write(map[string]string{file: c.plain}))
		m.sh("sops encrypt -i " + c.flags + " " + file)
		plaintexts[file] = m.sopsDecrypt("alice", file)
		wantParts(t, plaintexts[file], "\n")
	}
	m.pushAll("alice")
	change := func(arguments, reader string) {
		restore := m.breakSOPS()
		m.changeSigner(arguments)
		restore()
		for file, want := range plaintexts {
			if got := m.sopsDecrypt(reader, file); got != want {
				t.Errorf("after %q, %s has:\n%s\nwant:\n%s", arguments, file, got, want)
			}
		}
	}
	change("add dave "+m.publicKeyFile("dave"), "dave")
	keys := map[string][]byte{}
	for file := range plaintexts {
		keys[file] = m.dataKeyOf("dave", file)
	}
	change("remove dave", "alice")
	wantParts(t, m.readableBy("dave"), "!deployments")
	for file, key := range keys {
		m.wantOtherDataKey(file, key)
	}
	wantParts(t, m.setSecret("2", "deployments/shop/app.sops.env OTHER"), "No service restarts")
}

func TestSignerKeepsAnOpenPGPReader(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	m.sh("gpg -q --batch --pinentry-mode loopback --passphrase '' --quick-gen-key safe@example.com future-default default never")
	const each = "set -e; for f in deployments/shop/*.sops.*; do "
	m.sh(each + "SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys["alice"].Private +
		" sops rotate -i --add-pgp $(gpg -k --with-colons safe@example.com | grep -m1 ^fpr | cut -d: -f10) $f; done")
	m.pushAll("alice")
	m.changeSigner("add dave " + m.publicKeyFile("dave"))
	old := m.dataKeyOf("dave", "deployments/shop/app.sops.env")
	m.changeSigner("remove dave")
	m.wantOtherDataKey("deployments/shop/app.sops.env", old)
	m.sh(each + "sops decrypt $f; done") // with only the OpenPGP key
}

func TestSignerCommandsBeforeOneCommit(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	m.changeSigner("add bob --root " + m.publicKeyFile("bob"))
	m.keys["frank"] = rig.Must[*rig.Key](t)(m.git.NewSSHKey(t.Context(), "frank", "ed25519"))
	wantParts(t, m.run("", "bootstrap signer add dave "+m.publicKeyFile("dave")), "!error")
	m.sh(`sed -i 's/,  signers: \[alice\]} # ours/}/' trust.yaml`) // an unapproved rule shares nothing
	wantParts(t, m.run("", "bootstrap signer add frank "+m.publicKeyFile("frank")), "frank can now read 4", "--owner dave", "--owner frank", "!error")
	m.changeSigner("remove bob")
	wantParts(t, m.readableBy("bob"), "!deployments")
	for _, name := range []string{"dave", "frank"} {
		wantParts(t, m.readableBy(name), "app.sops.env", "root.sops.txt", "extra.sops.yaml", "!vault")
	}
}

func TestSignerFailsIfItLeavesAFile(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	const file = "deployments/shop/app.sops.env"
	m.setSecret("2", file+" OTHER")
	add := "bootstrap signer add dave " + m.publicKeyFile("dave")
	out := m.run("", add)
	wantParts(t, out, "dave can now read 3", "error: cannot change the readers of "+file, "repeat the command")
	m.runGitStep(out, 0)
	m.pushAll("alice")
	wantParts(t, m.run("", add), "dave can now read 1", "!error")
	m.pushAll("alice")

	// Anyone can push these changes.
	m.sh("mkdir docs && echo '[' >docs/.sops.yaml && (cat " + file + "; echo junk) >docs/a.sops.env && echo junk >docs/b.sops.env && " +
		"head -c 20000000 /dev/zero >deployments/shop/big.sops.txt && ln -s /nowhere deployments/shop/link.sops.env && " +
		"echo '*' >.gitignore && echo >>" + file + " && git add -Af && git commit -q --no-gpg-sign -m Junk")
	m.push()
	out = m.run("", "bootstrap signer remove dave")
	wantParts(t, out, "Wrote trust.yaml", "Wrote deployments/shop/root.sops.txt", "error: cannot edit docs/.sops.yaml",
		"dave is still a reader of "+file+", docs/a.sops.env\n")
	m.sh("git revert --no-edit HEAD")
	m.runGitStep(out, 0)
	m.runGitStep(out, 1)
	key := regexp.MustCompile(`--age '(.*)'`).FindStringSubmatch(out)[1]
	wantParts(t, m.jacoReading(t, strings.NewReader(""), []string{"bootstrap", "signer", "remove", "dave", "--age", key}), "!error")
	wantParts(t, m.readableBy("dave"), "!deployments")
}

func TestSignerIsRemovedIfTheSecretsEditIsRefused(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	check(t, m.Write(map[string]string{
		"deployments/trap/compose.yaml": "services: {web: {extends: {file: .sops.yaml, service: web}}}\n",
		"deployments/trap/.sops.yaml":   "services: {web: {image: web:1, labels: {age: 'age1x," + sshRecipient(m.keys["bob"].Public) + "'}}}\n",
	}))
	m.sh("git add -A && git commit -q --no-gpg-sign -m Trap")
	m.push()
	wantParts(t, m.run("", "bootstrap signer remove bob"), "Wrote trust.yaml", "error: ", "trap/web changes", "!Wrote deployments")
}

func TestSignerAndSecretWithCRLF(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	checkOut := func(autocrlf string) {
		m.sh("git config core.autocrlf " + autocrlf + " && git rm -qr --cached . && git reset -q --hard")
	}
	targets := []string{"a.sops.txt", "a.sops.env A", "a.sops.yaml A", "a.sops.json A"}
	for _, target := range targets {
		m.setSecret("old", "deployments/shop/"+target)
	}
	m.pushAll("alice")
	checkOut("true")
	for _, target := range targets {
		wantParts(t, m.setSecret("", "--show deployments/shop/"+target), "old")
		wantParts(t, m.setSecret("new", "deployments/shop/"+target), "!data key")
	}
	m.pushAll("alice")
	checkOut("true")
	m.keys["frank"] = rig.Must[*rig.Key](t)(m.git.NewSSHKey(t.Context(), "frank", "ed25519"))
	wantParts(t, m.run("", "bootstrap signer add dave "+m.publicKeyFile("dave")), "dave can now read 8")
	m.changeSigner("add frank " + m.publicKeyFile("frank"))
	checkOut("true")
	m.changeSigner("remove dave")
	checkOut("false")
	wantParts(t, m.readableBy("dave"), "!deployments")
	wantParts(t, m.readableBy("frank"), "a.sops.txt", "a.sops.env", "a.sops.yaml", "a.sops.json")
	wantParts(t, m.sh("cat .sops.yaml"), sshRecipient(m.keys["frank"].Public), "!"+sshRecipient(m.keys["dave"].Public), "!\r")
}
