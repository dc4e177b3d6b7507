package signer_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// changeSigner runs a signer command, and pushes the policy and then the secrets.
func changeSigner(m *clitest.Team, arguments string) {
	m.T.Helper()
	out := m.Run("", "bootstrap signer "+arguments)
	wantParts(m.T, out, "!error")
	m.PushPolicy()
	m.PushAll("alice")
	m.WantWaiting()
	m.WantClean()
}

func TestSignerRewritesEveryKindOfFileWithoutSOPS(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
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
		m.Sh("sops encrypt -i " + c.flags + " " + file)
		plaintexts[file] = m.SOPSDecrypt("alice", file)
		wantParts(t, plaintexts[file], "\n")
	}
	m.PushAll("alice")
	change := func(arguments, reader string) {
		restore := m.BreakSOPS()
		changeSigner(m, arguments)
		restore()
		for file, want := range plaintexts {
			if got := m.SOPSDecrypt(reader, file); got != want {
				t.Errorf("after %q, %s has:\n%s\nwant:\n%s", arguments, file, got, want)
			}
		}
	}
	change("add dave "+m.PublicKeyFile("dave"), "dave")
	keys := map[string][]byte{}
	for file := range plaintexts {
		keys[file] = m.DataKeyOf("dave", file)
	}
	change("remove dave", "alice")
	wantParts(t, m.ReadableBy("dave"), "!deployments")
	for file, key := range keys {
		m.WantOtherDataKey(file, key)
	}
	wantParts(t, m.SetSecret("2", "deployments/shop/app.sops.env OTHER"), "No service restarts")
}

func TestSignerKeepsAnOpenPGPReader(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	m.Sh("gpg -q --batch --pinentry-mode loopback --passphrase '' --quick-gen-key safe@example.com future-default default never")
	const each = "set -e; for f in deployments/shop/*.sops.*; do "
	m.Sh(each + "SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys["alice"].Private +
		" sops rotate -i --add-pgp $(gpg -k --with-colons safe@example.com | grep -m1 ^fpr | cut -d: -f10) $f; done")
	m.PushAll("alice")
	changeSigner(m, "add dave "+m.PublicKeyFile("dave"))
	old := m.DataKeyOf("dave", "deployments/shop/app.sops.env")
	out := m.SignPrinted(m.Run("", "bootstrap signer remove dave"))
	wantParts(t, out, "sops edit deployments/shop/app.sops.env\n", "!New value of")
	m.WantWaiting()
	m.WantClean()
	m.WantOtherDataKey("deployments/shop/app.sops.env", old)
	m.Sh(each + "sops decrypt $f; done") // with only the OpenPGP key
}

func TestSignerCommandsBeforeOneCommit(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	changeSigner(m, "add bob --root "+m.PublicKeyFile("bob"))
	m.Keys["frank"] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), "frank", "ed25519"))
	wantParts(t, m.Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave")), "!error")
	m.Sh(`sed -i 's/,  signers: \[alice\]} # ours/}/' trust.yaml`) // an unapproved rule shares nothing
	wantParts(t, m.Run("", "bootstrap signer add frank "+m.PublicKeyFile("frank")), "frank can now read 4", "--owner dave", "--owner frank", "!error")
	changeSigner(m, "remove bob")
	wantParts(t, m.ReadableBy("bob"), "!deployments")
	for _, name := range []string{"dave", "frank"} {
		wantParts(t, m.ReadableBy(name), "app.sops.env", "root.sops.txt", "extra.sops.yaml", "!vault")
	}
}

func TestSignerFailsIfItLeavesAFile(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	const file = "deployments/shop/app.sops.env"
	m.SetSecret("2", file+" OTHER")
	add := "bootstrap signer add dave " + m.PublicKeyFile("dave")
	out := m.Run("", add)
	wantParts(t, out, "dave can now read 3", "error: cannot change the readers of "+file, "repeat the command")
	m.PushPolicy()
	m.PushAll("alice")
	wantParts(t, m.Run("", add), "dave can now read 1", "!error")
	m.PushAll("alice")

	// Anyone can push these changes.
	m.Sh("mkdir docs && echo '[' >docs/.sops.yaml && (cat " + file + "; echo junk) >docs/a.sops.env && echo junk >docs/b.sops.env && " +
		"head -c 20000000 /dev/zero >deployments/shop/big.sops.txt && ln -s /nowhere deployments/shop/link.sops.env && " +
		"echo '*' >.gitignore && echo >>" + file + " && git add -Af && git commit -q --no-gpg-sign -m Junk")
	m.Push()
	out = m.Run("", "bootstrap signer remove dave")
	wantParts(t, out, "Wrote trust.yaml", "Wrote deployments/shop/root.sops.txt", "error: cannot edit docs/.sops.yaml",
		"dave is still a reader of "+file+", docs/a.sops.env\n")
	m.Sh("git revert --no-edit HEAD")
	m.Push()
	m.SignPrinted(out)
	key := regexp.MustCompile(`--age '(.*)'`).FindStringSubmatch(out)[1]
	wantParts(t, m.JacoReading(t, strings.NewReader(""), []string{"bootstrap", "signer", "remove", "dave", "--age", key}), "!error")
	wantParts(t, m.ReadableBy("dave"), "!deployments")
}

func TestSignerIsRemovedIfTheSecretsEditIsRefused(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	check(t, m.Write(map[string]string{
		"deployments/trap/compose.yaml": "services: {web: {extends: {file: .sops.yaml, service: web}}}\n",
		"deployments/trap/.sops.yaml":   "services: {web: {image: web:1, labels: {age: 'age1x," + clitest.SSHRecipient(m.Keys["bob"].Public) + "'}}}\n",
	}))
	m.Sh("git add -A && git commit -q --no-gpg-sign -m Trap")
	m.Push()
	wantParts(t, m.Run("", "bootstrap signer remove bob"), "Wrote trust.yaml", "error: ", "trap/web changes", "!Wrote deployments")
}

func TestSignerAndSecretWithCRLF(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	checkOut := func(autocrlf string) {
		m.Sh("git config core.autocrlf " + autocrlf + " && git rm -qr --cached . && git reset -q --hard")
	}
	targets := []string{"a.sops.txt", "a.sops.env A", "a.sops.yaml A", "a.sops.json A"}
	for _, target := range targets {
		m.SetSecret("old", "deployments/shop/"+target)
	}
	m.PushAll("alice")
	checkOut("true")
	for _, target := range targets {
		wantParts(t, m.SetSecret("", "--show deployments/shop/"+target), "old")
		wantParts(t, m.SetSecret("new", "deployments/shop/"+target), "!data key")
	}
	m.PushAll("alice")
	checkOut("true")
	m.Keys["frank"] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), "frank", "ed25519"))
	wantParts(t, m.Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave")), "dave can now read 8")
	changeSigner(m, "add frank "+m.PublicKeyFile("frank"))
	checkOut("true")
	changeSigner(m, "remove dave")
	checkOut("false")
	wantParts(t, m.ReadableBy("dave"), "!deployments")
	wantParts(t, m.ReadableBy("frank"), "a.sops.txt", "a.sops.env", "a.sops.yaml", "a.sops.json")
	wantParts(t, m.Sh("cat .sops.yaml"), clitest.SSHRecipient(m.Keys["frank"].Public), "!"+clitest.SSHRecipient(m.Keys["dave"].Public), "!\r")
}

func TestRemovalIsRefusedIfASparseCheckoutOmitsSecrets(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	const file = clitest.ProdFolder + "db.sops.txt"
	m.SetSecret("value", file)
	m.PushAll("alice")

	m.Sh("git sparse-checkout set keys && test ! -e " + file)
	const remove = "bootstrap signer remove carol"
	out := m.Run("", remove)
	wantParts(t, out, "error: ", "this sparse checkout omits the encrypted file "+file)
	m.WantClean()

	m.Obey(out)
	wantParts(t, m.Run("", remove), "!error")
	wantParts(t, m.Sh("cat "+file), "!"+clitest.SSHRecipient(m.Keys["carol"].Public))
}
