package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const signerShop = `services:
  db: {image: postgres:17, environment: {POSTGRES_PASSWORD: "${DB}"}, volumes: ["data:/data"]}
  maria: {image: mariadb:11, environment: {MARIADB_ROOT_PASSWORD_FILE: /run/secrets/root}, secrets: [root]}
  mongo: {image: mongo:8, env_file: mongo.sops.env}
volumes: {data: }
secrets: {root: {file: root.sops.txt}}
`

// newSecretsTeam returns a team in which every person may approve shop, and only alice may approve vault. alice is the user.
// She is a root signer, and can read all secrets except those of the deployment other.
func newSecretsTeam(t *testing.T, root string) *team {
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(rig.Tool(t, "sops")))
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, "# Who approves\nrules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/vault/**\"],  signers: [alice]} # ours\n"+
		"allow: [{deployment: shop, privileges: [env-secrets]}]\n")
	m.keys["dave"] = rig.Must[*rig.Key](t)(m.git.NewSSHKey(t.Context(), "dave", "ed25519"))
	t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.keys["alice"].Private)
	rule := func(folder string) string {
		return "  - {path_regex: " + folder + "/, age: '" + unitKey(t, folder).Recipient() + "," + sshRecipient(m.keys["alice"].Public) + "'}\n"
	}
	check(t, m.Write(map[string]string{
		".sops.yaml":                    "creation_rules:\n  - {path_regex: other/, age: " + unitKey(t, "other").Recipient() + "}\n  # Everything else\n" + rule("shop") + rule("vault"),
		"deployments/shop/compose.yaml": signerShop, "deployments/shop/jaco.yaml": "environment: [app.sops.env]\n",
		"deployments/shop/app.sops.env": "DB=s3cr3t\nOTHER=1\n", "deployments/shop/root.sops.txt": "s3cr3t",
		"deployments/shop/mongo.sops.env": "MONGO_INITDB_ROOT_PASSWORD=s3cr3t\n", "deployments/shop/extra.sops.yaml": "a: {b: s3cr3t} # note\n",
		"deployments/vault/x.sops.env": "X=1\n", "deployments/other/x.sops.env": "X=1\n",
		"deployments/vault/compose.yaml": "services: {web: {image: web:1}}\n", "deployments/other/compose.yaml": "services: {web: {image: web:1}}\n",
	}))
	m.as("alice").sh("for f in deployments/*/*.sops.*; do sops encrypt -i $f; done && git add -A && git commit -qm Secrets")
	m.as("root").edit("trust.yaml", "s/^version: 1/version: 2/; s/^root: .*/root: "+root+"/")
	m.sh("git push -qu origin main")
	m.as("alice").sh("git tag -s -m Approve approve/trust/a")
	m.as("bob").sh("git tag -s -m Approve approve/trust/b && git push -q --tags")
	m.as("alice").wantWaiting()
	m.serve()
	return m
}

func (m *team) publicKeyFile(name string) string {
	file := filepath.Join(m.t.TempDir(), "key")
	check(m.t, os.WriteFile(file, []byte(m.keys[name].Public), 0o600))
	return file
}

// runGitStep runs the printed git command with the given index, and lets the node verify the result.
func (m *team) runGitStep(output string, index int) {
	m.t.Helper()
	commands := regexp.MustCompile(`(?m)^ +git .*`).FindAllString(strings.ReplaceAll(output, "\\\n", ""), -1)
	if len(commands) <= index {
		m.t.Fatalf("git command %d is missing in:\n%s", index, output)
	}
	m.sh(commands[index])
	m.sync()
}

// readableBy lists the encrypted files that sops decrypts with a signer's key.
func (m *team) readableBy(name string) string {
	return m.sh("export SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys[name].Private +
		"; for f in deployments/*/*.sops.*; do sops decrypt $f >/dev/null 2>&1 && echo $f; done; true")
}

func (m *team) wantClean() {
	m.t.Helper()
	if changed := m.sh("git status --porcelain"); changed != "" {
		m.t.Fatalf("the working tree has changes:\n%s", changed)
	}
}

func TestSignerJoinsAndLeaves(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	policy := m.sh("cat trust.yaml")
	added := m.run("", "bootstrap signer add dave "+m.publicKeyFile("dave"))
	t.Log(added)
	wantParts(t, added, "dave can now read 4 more encrypted files", "may not approve it:\n     - deployments/vault/x.sops.env",
		"run this command too:\n     - deployments/other/x.sops.env", "change:\n     - shop/maria\n     - shop/mongo\n", "!shop/db", "!review trust", "!error")
	wantParts(t, m.readableBy("dave"), "app.sops.env", "root.sops.txt", "mongo.sops.env", "extra.sops.yaml", "!vault", "!other")
	m.runGitStep(added, 0)
	m.runGitStep(added, 1)
	m.wantWaiting()
	m.wantClean()
	wantParts(t, m.run("", "audit review shop --head HEAD --base HEAD~1"), "dave can now read 5 secrets", "(data key)", "!ENC[", "!BEGIN AGE", "!existing database")
	wantParts(t, m.run("", "bootstrap signer add dave "+m.publicKeyFile("dave")), "No file was changed")
	m.sh("printf 'X=2\\n' >new && sops encrypt --filename-override deployments/vault/x.sops.env new >out && ! grep -qF '" +
		sshRecipient(m.keys["dave"].Public) + "' out && rm new out")

	m.as("dave").edit("deployments/shop/compose.yaml", "s/mongo:8/mongo:9/").push()
	m.as("alice")
	password := rig.Must[string](t)(cli.WrapDataKey([]byte("s3cr3t"), m.keys["dave"].Public))
	check(t, m.Write(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {password: %q}}}\n", password)}))
	removed := m.run("", "bootstrap signer remove dave")
	t.Log(removed)
	wantParts(t, removed, "Deleted keys/dave.pub", "- shop/db\n", "PolicyOutdated until then:\n     - shop\n", "app.sops.env: DB\n", "root.sops.txt\n",
		"for that section:\n     - cluster.yaml: backup.targets.nas.password", review.PasswordGuide, "!vault", "!s3cr3t", "!error")
	for line := range strings.Lines(added + removed) {
		if len(line) > 101 && !strings.HasPrefix(line, "     git ") {
			t.Errorf("the line is too long: %s", line)
		}
	}
	m.sh("rm cluster.yaml")
	m.runGitStep(removed, 0)
	if len(m.node.outdated) != 1 {
		t.Errorf("outdated: %+v, want shop", m.node.outdated)
	}
	m.runGitStep(removed, 1)
	m.wantWaiting()
	m.wantClean()
	wantParts(t, m.readableBy("dave")+m.sh("cat .sops.yaml"), "!sops.env\n", "!sops.txt\n", "!"+sshRecipient(m.keys["dave"].Public), "# Everything else")
	if got := m.sh("cat trust.yaml"); got != strings.Replace(policy, "version: 2", "version: 4", 1) {
		t.Errorf("trust.yaml differs in more than its version:\n%s", got)
	}
	wantParts(t, m.run("", "audit review shop --head HEAD --base HEAD~3"), "dave can no longer read 5 secrets", "encrypted again", "!existing database")
	wantParts(t, m.run("", "status plan --offline --base HEAD~1"), "POSTGRES_PASSWORD: changed", "!existing database")
	wantParts(t, removed, `shows them as "changed"`, "first change the password in the database")
}

func TestSignerUnderRootThreshold(t *testing.T) {
	m := newSecretsTeam(t, "{threshold: 2, signers: [alice, bob]}")
	wantParts(t, m.run("", "bootstrap signer remove bob"), "nothing was changed", "trust.yaml:2 (root) needs 2, and 1 could sign", "NAME KEYFILE --root")
	m.wantClean()
	for _, step := range []struct{ line, waits, approver, summary string }{
		{"add dave " + m.publicKeyFile("dave") + " --root", "1 of bob (", "bob", "dave is added as a root signer"},
		{"remove bob", "1 of dave (", "dave", "bob is removed"},
	} {
		out := m.as("alice").run("", "bootstrap signer "+step.line+" --no-secrets")
		wantParts(t, out, step.waits, "jaco audit review trust --sign", "!.sops.")
		m.runGitStep(out, 0)
		m.wantWaiting(signing.TrustUnit)
		wantParts(t, m.as(step.approver).run("y\n", "audit review trust --sign"), step.summary, "!root.signers", "!signers.bob")
		m.wantWaiting()
	}
}

func TestSignerUsesThePolicyInForce(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.as("erin").edit("trust.yaml", `s/^version: 1/version: 2/; s/signers: \[root\]/signers: [erin]/`).push()
	m.wantWaiting(signing.TrustUnit)
	out := m.run("", "bootstrap signer remove carol --no-secrets")
	wantParts(t, out, "earlier change of trust.yaml", "1 of root (besides you)")
	wantParts(t, m.sh("cat trust.yaml"), "version: 3")
	m.serve()
	wantParts(t, m.run("", "audit review trust"), "the root signers or their threshold change")
}

func TestSignerRefusals(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice, root]}")
	dave := m.publicKeyFile("dave")
	t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.keys["erin"].Private)
	m.as("erin")
	for line, want := range map[string]string{
		"add dave " + dave:                       "--no-secrets",
		"add dave " + m.keys["dave"].Private:     "contains a private key",
		"add dave trust.yaml":                    "Ask for a public key",
		"add ../Dave " + dave:                    "expected a name",
		"add bob " + dave:                        "already a signer, with another key",
		"add dave " + m.publicKeyFile("bob"):     "belongs to bob",
		"add dave " + dave + " --age AGE-SECRET": "must be a public age key",
		"remove nobody":                          "The signers are alice, bob",
		"remove alice":                           "List another signer in line 15",
	} {
		wantParts(t, m.run("", "bootstrap signer "+line), "error: ", want)
		m.wantClean()
	}
}

func TestSignerWithOpenPGPKey(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	m.keys["dave"] = rig.Must[*rig.Key](t)(m.git.NewOpenPGPKey(t.Context(), "dave", "ed25519", time.Time{}))
	recipient := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	add := "bootstrap signer add dave " + m.publicKeyFile("dave")
	out := m.run("", add)
	wantParts(t, out, "Wrote keys/dave.asc", "again with --age KEY", "!.sops.")
	m.runGitStep(out, 0)
	out = m.run("", add+" --age "+recipient)
	m.runGitStep(out, 0)
	m.runGitStep(out, 1)
	m.wantWaiting()
	wantParts(t, m.sh("cat deployments/shop/root.sops.txt"), recipient)

	out = m.run("", "bootstrap signer remove dave --no-secrets")
	wantParts(t, out, "can read every new value in", "--age "+recipient)
	m.runGitStep(out, 0)
	m.runGitStep(m.run("", "bootstrap signer remove dave --age "+recipient), 0)
	wantParts(t, m.sh("cat .sops.yaml deployments/*/*.sops.*"), "!"+recipient)
}

func TestNewDatabasePasswordIsAnnounced(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	const set = "sops set deployments/shop/"
	for edit, want := range map[string]string{
		set + `app.sops.env '["DB"]' '"s3cr3T"'`:                                               "POSTGRES_PASSWORD for service db",
		set + `root.sops.txt '["data"]' '"new"'`:                                               "MARIADB_ROOT_PASSWORD for service maria",
		set + `mongo.sops.env '["MONGO_INITDB_ROOT_PASSWORD"]' '"new"'`:                        "MONGO_INITDB_ROOT_PASSWORD for service mongo",
		`sed -i 's/{POSTGRES_PASSWORD/{MYSQL_PASSWORD: new, POSTGRES_PASSWORD/' */shop/comp*l`: "MYSQL_PASSWORD for service db",
		set + `app.sops.env '["OTHER"]' '"2"'`:                                                 "!existing database",
	} {
		m.sh("git checkout -qB pr main && export SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys["alice"].Private + " && " + edit + " && git commit -qam Edit")
		for _, line := range []string{"audit review shop --head HEAD", "status plan --offline --base origin/main"} {
			wantParts(t, strings.Join(strings.Fields(m.run("", line)), " "), want, "!error")
		}
	}
}

func TestClaimNamesSignersAndQuotesSubjects(t *testing.T) {
	m := newTeam(t, teamRules(2))
	hash := func(revision string) signing.Hash {
		return rig.Must[signing.Hash](t)(signing.ParseHash(strings.TrimSpace(m.sh("git rev-parse " + revision))))
	}
	m.as("alice").sh(`git commit -q --allow-empty -m "$(printf 'shop "1.5"\033[2J')"`)
	m.as("bob").sh("git tag -s -m Approve approve/shop/2")
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), m.Dir, nil))
	defer repo.Close()
	claim := review.Claim{From: hash("HEAD~1"), Commit: hash("HEAD"), Tags: []signing.Hash{hash("approve/shop/2")}, Time: time.Now()}
	current := rig.Must[*signing.Trust](t)(signing.LoadTrust(repo, claim.From))
	wantParts(t, claim.Describe(repo, current), `alice signed "shop \"1.5\"\x1b[2J"; bob approved "shop \"1.5\"\x1b[2J" for shop`)
	m.as("root").edit("trust.yaml", "/^  bob:/d; s/, bob//")
	current = rig.Must[*signing.Trust](t)(signing.LoadTrust(repo, hash("HEAD")))
	wantParts(t, claim.Describe(repo, current), "bob (key not trusted now) approved")
}

// sshRecipient returns a public SSH key without its comment.
func sshRecipient(public string) string { return strings.Join(strings.Fields(public)[:2], " ") }

func TestSignerSharesNoSecretUnderAnUnapprovedPolicy(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	m.as("bob").edit("trust.yaml", `s/^version: .*/version: 3/`).push()
	m.wantWaiting(signing.TrustUnit)
	wantParts(t, m.as("alice").run("", "bootstrap signer add dave "+m.publicKeyFile("dave")), "cannot share secrets", "nothing was changed")
	m.wantClean()

	m.as("bob").edit("trust.yaml", `s/signers: \[alice\]} # ours/signers: [bob]}/`).push()
	m.as("alice").run("", "bootstrap signer add bob "+m.publicKeyFile("bob"))
	wantParts(t, m.readableBy("bob"), "shop/app.sops.env", "!vault")
}
