package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const stateBackupSettings = "backup:\n  targets: {nas: {path: /nas}} # the basement\n  cluster: {schedule: '0 * * * *'}\n"

func TestPatchAddsRecoveryKeys(t *testing.T) {
	const command = "status cluster --patch"
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\", cluster.yaml]}]\n", "prod", "staging")
	m.Serve()
	m.WantNoPatch(command, "does not back up the cluster's state")
	check(t, m.Write(map[string]string{"clusters/prod.yaml": stateBackupSettings}))
	m.PushAll("root")
	m.WantNoPatch("status --patch", "nothing to edit")

	m.Sh(`sed -i 's/signers: \[root\]/signers: [root, alice]/' trust.yaml && ! git diff --quiet`) // not in force
	m.ApplyPatch(command)
	m.Sh("git checkout trust.yaml")
	want := stateBackupSettings + "  recovery_keys:\n    - " + clitest.SSHRecipient(m.Keys["root"].Public) + " # root"
	wantParts(t, m.Sh("cat clusters/prod.yaml"), want, "!alice")
	m.WantNoPatch(command, "already has backup.recovery_keys")

	m.PushAll("alice") // may change the file, but not this section
	m.WantWaiting("cluster")
	m.As("root").Run("y\n", "audit review cluster --sign")
	m.WantWaiting()
}

func TestPatchForRootKeyThatCannotDecrypt(t *testing.T) {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.Serve()
	check(t, m.Write(map[string]string{"cluster.yaml": stateBackupSettings}))
	m.PushAll("root")
	m.Keys["dave"] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), "dave", "ecdsa"))
	m.AddSigner("dave", "")
	m.PushPolicy()
	m.As("root").Edit("trust.yaml", `s/^version: 2/version: 3/; s/signers: \[root\]/signers: [root, dave]/`).Push()
	_, notes := m.ApplyPatch("status cluster --patch")
	wantParts(t, notes+m.Sh("cat cluster.yaml && git checkout -q cluster.yaml"), "Left out dave", "# root", "!ecdsa")

	m.As("dave").Edit("trust.yaml", `s/^version: 3/version: 4/; s/signers: \[root, dave\]/signers: [dave]/`).Push()
	m.WantNoPatch("status cluster --patch", "cannot be recovery keys")

	key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	m.As("dave").Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave")+" --age "+key)
	m.PushPolicy()
	m.ApplyPatch("status cluster --patch")
	wantParts(t, m.Sh("cat cluster.yaml"), key+" # dave")
}

// teamWithRecoveryKeys returns a team whose cluster lists the keys of the named signers.
func teamWithRecoveryKeys(t *testing.T, names ...string) *clitest.Team {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.Serve()
	text := stateBackupSettings + "  recovery_keys:\n"
	for _, name := range names {
		text += fmt.Sprintf("    - %s # %s\n", clitest.SSHRecipient(m.Keys[name].Public), name)
	}
	check(t, m.Write(map[string]string{"cluster.yaml": text}))
	m.PushAll("root")
	return m.As("root")
}

func TestSignerRemoveTakesOutRecoveryKey(t *testing.T) {
	for want, listed := range map[string][]string{"# alice": {"alice", "bob"}, "# root": {"bob"}} {
		m := teamWithRecoveryKeys(t, listed...)
		out := m.Run("", "bootstrap signer remove bob")
		m.SignPrinted(out)
		m.WantClean()
		m.WantWaiting()
		if got := m.Sh("grep ssh- cluster.yaml"); strings.Count(got, "ssh-") != 1 || !strings.Contains(got, want) {
			t.Errorf("the recovery keys of %v became:\n%s", listed, got)
		}
	}
}

func TestPatchReplacesKeyOfFormerSigner(t *testing.T) {
	m := teamWithRecoveryKeys(t, "bob")
	m.Run("", "bootstrap signer remove bob")
	m.PushPolicy()
	m.Sh("git checkout -q cluster.yaml")
	m.ApplyPatch("status cluster --patch")
	m.PushAll("root")
	wantParts(t, m.Sh("cat cluster.yaml"), "# root", "!# bob")
}

func TestSignerAddOffersRecoveryKey(t *testing.T) {
	m := teamWithRecoveryKeys(t, "root")
	out := m.Run("", "bootstrap signer add bob "+m.PublicKeyFile("bob")+" --root")
	wantParts(t, out, "jaco status cluster --patch")
	m.SignPrinted(out)
	m.ApplyPatch("status cluster --patch")
	wantParts(t, m.Sh("cat cluster.yaml"), "# root", "# bob")
}

func TestPlanWarnsAboutLastRecoveryKey(t *testing.T) {
	m := teamWithRecoveryKeys(t, "root")
	check(t, m.Write(map[string]string{"cluster.yaml": stateBackupSettings + "  recovery_keys: []\n"}))
	wantParts(t, fmt.Sprint(m.OfflinePlan("").Warnings), "removes the last recovery key")
}
