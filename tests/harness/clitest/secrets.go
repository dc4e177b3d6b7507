package clitest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// The folders of shop's environments.
const (
	ProdFolder    = "deployments/shop/env/prod/"
	StagingFolder = "deployments/shop/env/staging/"
)

// NewStagingTeam returns a team in which every person may approve staging, and only alice and bob production. alice is the
// user, and a root signer. The team also has the keys of dave and of guest, who are no signers.
func NewStagingTeam(t *testing.T) *Team {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := NewTeam(t, "rules:\n  - {paths: [\"deployments/**\"]}\n"+
		"  - {paths: [\"deployments/**\"], environments: [prod], signers: [alice, bob, carol]}\n", "prod", "staging")
	for _, name := range []string{"dave", "guest"} {
		m.Keys[name] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), name, "ed25519"))
	}
	m.As("alice").Sh("git branch -qu origin/main")
	m.Serve()
	return m
}

// SetSecret runs the command with a value, and fails the test on an error.
func (m *Team) SetSecret(value, arguments string) string {
	m.T.Helper()
	out := m.Run(value, "bootstrap secret "+arguments)
	if strings.Contains(out, "error: ") {
		m.T.Fatalf("bootstrap secret %s: %s", arguments, out)
	}
	return out
}

// PushAll commits and pushes all changes in the clone.
func (m *Team) PushAll(signer string) {
	m.T.Helper()
	m.As(signer).Sh("git add -A && git commit -q --allow-empty -m Change")
	m.Push()
	m.As("alice")
}

// PushPolicy commits and pushes the changes of trust.yaml and keys/. Other changes stay in the clone.
func (m *Team) PushPolicy() {
	m.T.Helper()
	m.Sh("git ls-files -o trust.yaml keys | xargs -r git add && " +
		"git commit -qm Policy $(git diff --name-only --no-renames HEAD -- trust.yaml keys)")
	m.Push()
}

// ParseSecret parses an encrypted file in the clone.
func (m *Team) ParseSecret(file string) *sops.File {
	m.T.Helper()
	return rig.Must[*sops.File](m.T)(sops.Parse(file, rig.Must[[]byte](m.T)(os.ReadFile(filepath.Join(m.Dir, file)))))
}

// SOPSDecrypt returns what the program sops prints with a person's key, or "no".
func (m *Team) SOPSDecrypt(name, file string) string {
	return m.Sh("SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys[name].Private + " sops decrypt " + file + " 2>/dev/null || printf no")
}

const signerShop = `services:
  db: {image: postgres:17, environment: {POSTGRES_PASSWORD: "${DB}"}, volumes: ["data:/data"]}
  maria: {image: mariadb:11, environment: {MARIADB_ROOT_PASSWORD_FILE: /run/secrets/root}, secrets: [root]}
  mongo: {image: mongo:8, env_file: mongo.sops.env}
volumes: {data: }
secrets: {root: {file: root.sops.txt}}
`

// NewSecretsTeam returns a team in which every person may approve shop, and only alice may approve vault. alice is the user.
// She is a root signer, and can read all secrets except those of the deployment other.
func NewSecretsTeam(t *testing.T, root string) *Team {
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(rig.Tool(t, "sops")))
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := NewTeam(t, "# Who approves\nrules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/vault/**\"],  signers: [alice]} # ours\n"+
		"allow: [{deployment: shop, privileges: [env-secrets]}]\n")
	m.Keys["dave"] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), "dave", "ed25519"))
	t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.Keys["alice"].Private)
	rule := func(folder string) string {
		return "  - {path_regex: " + folder + "/, age: '" + UnitKey(t, folder).Recipient() + "," + SSHRecipient(m.Keys["alice"].Public) + "'}\n"
	}
	check(t, m.Write(map[string]string{
		".sops.yaml":                    "creation_rules:\n  - {path_regex: other/, age: " + UnitKey(t, "other").Recipient() + "}\n  # Everything else\n" + rule("shop") + rule("vault"),
		"deployments/shop/compose.yaml": signerShop, "deployments/shop/jaco.yaml": "environment: [app.sops.env]\n",
		"deployments/shop/app.sops.env": "DB=s3cr3t\nOTHER=1\n", "deployments/shop/root.sops.txt": "s3cr3t",
		"deployments/shop/mongo.sops.env": "MONGO_INITDB_ROOT_PASSWORD=s3cr3t\n", "deployments/shop/extra.sops.yaml": "a: {b: s3cr3t} # note\n",
		"deployments/vault/x.sops.env": "X=1\n", "deployments/other/x.sops.env": "X=1\n",
		"deployments/vault/compose.yaml": "services: {web: {image: web:1}}\n", "deployments/other/compose.yaml": "services: {web: {image: web:1}}\n",
	}))
	m.As("alice").Sh("for f in deployments/*/*.sops.*; do sops encrypt -i $f; done && git add -A && git commit -qm Secrets")
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/; s/^root: .*/root: "+root+"/")
	m.Sh("git push -qu origin main")
	m.As("alice").Sh("git tag -s -m Approve approve/trust/a")
	m.As("bob").Sh("git tag -s -m Approve approve/trust/b && git push -q --tags")
	m.As("alice").WantWaiting()
	m.Serve()
	return m
}

// PublicKeyFile writes a signer's public key to a file, and returns its path.
func (m *Team) PublicKeyFile(name string) string {
	file := filepath.Join(m.T.TempDir(), "key")
	check(m.T, os.WriteFile(file, []byte(m.Keys[name].Public), 0o600))
	return file
}

// ReadableBy lists the encrypted files that sops decrypts with a signer's key.
func (m *Team) ReadableBy(name string) string {
	return m.Sh("export SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys[name].Private +
		"; for f in deployments/*/*.sops.*; do sops decrypt $f >/dev/null 2>&1 && echo $f; done; true")
}

// WantClean checks that the clone has no uncommitted change.
func (m *Team) WantClean() {
	m.T.Helper()
	if changed := m.Sh("git status --porcelain"); changed != "" {
		m.T.Fatalf("the working tree has changes:\n%s", changed)
	}
}

// SSHRecipient returns a public SSH key without its comment.
func SSHRecipient(public string) string { return strings.Join(strings.Fields(public)[:2], " ") }

// DataKeyOf returns the data key that a reader gets from a file.
func (m *Team) DataKeyOf(reader, file string) []byte {
	m.T.Helper()
	_, key, err := rig.Must[secretfile.Identities](m.T)(secretfile.ReadIdentities(m.Keys[reader].Private)).Open(m.ParseSecret(file))
	check(m.T, err)
	return key
}

// WantOtherDataKey checks that a file is encrypted with a new data key.
func (m *Team) WantOtherDataKey(file string, old []byte) {
	m.T.Helper()
	if _, err := m.ParseSecret(file).Decrypt(old); err == nil {
		m.T.Errorf("the old data key decrypts %s", file)
	}
}

// BreakSOPS makes the program sops fail, until the test calls restore.
func (m *Team) BreakSOPS() (restore func()) {
	dir, path := m.T.TempDir(), os.Getenv("PATH")
	check(m.T, os.Symlink("/bin/false", filepath.Join(dir, "sops")))
	m.T.Setenv("PATH", dir+":"+path)
	return func() { m.T.Setenv("PATH", path) }
}
