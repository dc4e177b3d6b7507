package signer_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestSignerJoinsAndLeaves(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	policy := m.Sh("cat trust.yaml")
	added := m.Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave"))
	t.Log(added)
	wantParts(t, added, "dave can now read 4 more encrypted files", "may not approve it:\n     - deployments/vault/x.sops.env",
		"run this command too:\n     - deployments/other/x.sops.env", "!review trust", "!error")
	wantParts(t, m.ReadableBy("dave"), "app.sops.env", "root.sops.txt", "mongo.sops.env", "extra.sops.yaml", "!vault", "!other")
	wantParts(t, m.SignPrinted(added), "new readers: dave", "!\n  maria  ", "!\n  mongo  ", "!\n  db  ", "!Next, ")
	m.WantWaiting()
	m.WantClean()
	wantParts(t, m.Run("", "audit review shop --head HEAD --base HEAD~1"), "dave can now read 5 secrets", "(data key)", "!ENC[", "!BEGIN AGE", "!existing database")
	wantParts(t, m.Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave")), "No file was changed")
	m.Sh("printf 'X=2\\n' >new && sops encrypt --filename-override deployments/vault/x.sops.env new >out && ! grep -qF '" +
		clitest.SSHRecipient(m.Keys["dave"].Public) + "' out && rm new out")

	m.As("dave").Edit("deployments/shop/compose.yaml", "s/mongo:8/mongo:9/").Push()
	m.As("alice")
	password := rig.Must[string](t)(cli.WrapDataKey([]byte("s3cr3t"), m.Keys["dave"].Public))
	check(t, m.Write(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {password: %q}}}\n", password)}))
	removed := m.Run("", "bootstrap signer remove dave")
	t.Log(removed)
	wantParts(t, removed, "Deleted keys/dave.pub", "PolicyOutdated until then:\n     - shop\n", "app.sops.env: DB\n", "root.sops.txt\n",
		"for that section:\n     - cluster.yaml: backup.targets.nas.password", review.PasswordGuide, "!vault", "!s3cr3t", "!error")
	for line := range strings.Lines(added + removed) {
		if len(line) > 101 {
			t.Errorf("the line is too long: %s", line)
		}
	}
	m.Sh("rm cluster.yaml")
	m.PushPolicy()
	if len(m.Node.Outdated) != 1 {
		t.Errorf("outdated: %+v, want shop", m.Node.Outdated)
	}
	wantParts(t, m.SignPrinted(removed), "shop is approved", "!restart",
		"\n  sops edit deployments/shop/extra.sops.yaml\n")
	m.WantWaiting()
	m.WantClean()
	wantParts(t, m.ReadableBy("dave")+m.Sh("cat .sops.yaml"), "!sops.env\n", "!sops.txt\n", "!"+clitest.SSHRecipient(m.Keys["dave"].Public), "# Everything else")
	if got := m.Sh("cat trust.yaml"); got != strings.Replace(policy, "version: 2", "version: 4", 1) {
		t.Errorf("trust.yaml differs in more than its version:\n%s", got)
	}
	wantParts(t, m.Run("", "audit review shop --head HEAD --base HEAD~3"), "dave can no longer read 5 secrets", "encrypted again", "!existing database")
	wantParts(t, m.Run("", "status plan --offline --base HEAD~1"), "no service changes", "!existing database")
	wantParts(t, removed, "first change the password in the database")
}

func TestSignerUnderRootThreshold(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{threshold: 2, signers: [alice, bob]}")
	wantParts(t, m.Run("", "bootstrap signer remove bob"), "nothing was changed", "trust.yaml:2 (root) needs 2, and 1 could sign", "NAME KEYFILE --root")
	m.WantClean()
	for _, step := range []struct{ line, waits, approver, summary string }{
		{"add dave " + m.PublicKeyFile("dave") + " --root", "Next, bob runs: jaco audit review --sign", "bob", "dave is added as a root signer"},
		{"remove bob", "Next, dave runs: jaco audit review --sign", "dave", "bob is removed"},
	} {
		out := m.As("alice").Run("", "bootstrap signer "+step.line+" --no-secrets")
		wantParts(t, out, "!.sops.")
		wantParts(t, m.SignPrinted(out), step.waits)
		m.WantWaiting(signing.TrustUnit)
		wantParts(t, m.As(step.approver).Run("y\n", "audit review trust --sign"), step.summary, "!root.signers", "!signers.bob")
		m.WantWaiting()
	}
}

func TestSignerUsesThePolicyInForce(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("erin").Edit("trust.yaml", `s/^version: 1/version: 2/; s/signers: \[root\]/signers: [erin]/`).Push()
	m.WantWaiting(signing.TrustUnit)
	out := m.Run("", "bootstrap signer remove carol --no-secrets")
	wantParts(t, m.Sh("cat trust.yaml"), "version: 3")
	m.Serve()
	wantParts(t, m.SignPrinted(out), "An earlier change on the branch", "Next, root runs", "!is in force", "!<merge>")
	m.WantWaiting(signing.TrustUnit)
	wantParts(t, m.Run("", "audit review trust"), "the root signers or their threshold change")
}

func TestSignerRefusals(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice, root]}")
	dave := m.PublicKeyFile("dave")
	t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.Keys["erin"].Private)
	m.As("erin")
	for line, want := range map[string]string{
		"add dave " + dave:                       "--no-secrets",
		"add dave " + m.Keys["dave"].Private:     "contains a private key",
		"add dave trust.yaml":                    "Ask for a public key",
		"add ../Dave " + dave:                    "expected a name",
		"add bob " + dave:                        "already a signer, with another key",
		"add dave " + m.PublicKeyFile("bob"):     "belongs to bob",
		"add dave " + dave + " --age AGE-SECRET": "must be a public age key",
		"remove nobody":                          "The signers are alice, bob",
		"remove alice":                           "List another signer in line 15",
	} {
		wantParts(t, m.Run("", "bootstrap signer "+line), "error: ", want)
		m.WantClean()
	}
}

func TestSignerWithOpenPGPKey(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	m.Keys["dave"] = rig.Must[*rig.Key](t)(m.GitHome.NewOpenPGPKey(t.Context(), "dave", "ed25519", time.Time{}))
	recipient := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	add := "bootstrap signer add dave " + m.PublicKeyFile("dave")
	out := m.Run("", add)
	wantParts(t, out, "Wrote keys/dave.asc", "again with --age KEY", "!.sops.")
	m.PushPolicy()
	out = m.Run("", add+" --age "+recipient)
	m.SignPrinted(out)
	m.WantWaiting()
	wantParts(t, m.Sh("cat deployments/shop/root.sops.txt"), recipient)

	out = m.Run("", "bootstrap signer remove dave --no-secrets")
	wantParts(t, out, "can read every new value in", "--age "+recipient)
	m.PushPolicy()
	m.SignPrinted(m.Run("", "bootstrap signer remove dave --age "+recipient))
	wantParts(t, m.Sh("cat .sops.yaml deployments/*/*.sops.*"), "!"+recipient)
}

func TestNewDatabasePasswordIsAnnounced(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	const set = "sops set deployments/shop/"
	for edit, want := range map[string]string{
		set + `app.sops.env '["DB"]' '"s3cr3T"'`:                                               "POSTGRES_PASSWORD for service db",
		set + `root.sops.txt '["data"]' '"new"'`:                                               "MARIADB_ROOT_PASSWORD for service maria",
		set + `mongo.sops.env '["MONGO_INITDB_ROOT_PASSWORD"]' '"new"'`:                        "MONGO_INITDB_ROOT_PASSWORD for service mongo",
		`sed -i 's/{POSTGRES_PASSWORD/{MYSQL_PASSWORD: new, POSTGRES_PASSWORD/' */shop/comp*l`: "MYSQL_PASSWORD for service db",
		set + `app.sops.env '["OTHER"]' '"2"'`:                                                 "!existing database",
	} {
		m.Sh("git checkout -qB pr main && export SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys["alice"].Private + " && " + edit + " && git commit -qam Edit")
		for _, line := range []string{"audit review shop --head HEAD", "status plan --offline --base origin/main"} {
			wantParts(t, strings.Join(strings.Fields(m.Run("", line)), " "), want, "!error")
		}
	}
}

func TestClaimNamesSignersAndQuotesSubjects(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	hash := func(revision string) signing.Hash {
		return rig.Must[signing.Hash](t)(signing.ParseHash(strings.TrimSpace(m.Sh("git rev-parse " + revision))))
	}
	m.As("alice").Sh(`git commit -q --allow-empty -m "$(printf 'shop "1.5"\033[2J')"`)
	m.As("bob").Sh("git tag -s -m Approve approve/shop/2")
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), &cli.Flags{}, m.Dir))
	defer repo.Close()
	claim := review.Claim{From: hash("HEAD~1"), Commit: hash("HEAD"), Tags: []signing.Hash{hash("approve/shop/2")}, Time: time.Now()}
	current := rig.Must[*signing.Trust](t)(signing.LoadTrust(repo, claim.From))
	wantParts(t, claim.Describe(repo, current), `alice signed "shop \"1.5\"\x1b[2J"; bob approved "shop \"1.5\"\x1b[2J" for shop`)
	m.As("root").Edit("trust.yaml", "/^  bob:/d; s/, bob//")
	current = rig.Must[*signing.Trust](t)(signing.LoadTrust(repo, hash("HEAD")))
	wantParts(t, claim.Describe(repo, current), "bob (key not trusted now) approved")
}

func TestSignerSharesNoSecretUnderAnUnapprovedPolicy(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	m.As("bob").Edit("trust.yaml", `s/^version: .*/version: 3/`).Push()
	m.WantWaiting(signing.TrustUnit)
	wantParts(t, m.As("alice").Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave")), "cannot share secrets", "nothing was changed")
	m.WantClean()

	m.As("bob").Edit("trust.yaml", `s/signers: \[alice\]} # ours/signers: [bob]}/`).Push()
	m.As("alice").Run("", "bootstrap signer add bob "+m.PublicKeyFile("bob"))
	wantParts(t, m.ReadableBy("bob"), "shop/app.sops.env", "!vault")
}
