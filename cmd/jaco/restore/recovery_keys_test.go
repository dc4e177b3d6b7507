package restore_test

import (
	"fmt"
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
	m.WantNoPatch(command, "need backup.cluster")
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
	m.RunGitStep(m.AddSigner("dave", ""), 0)
	m.As("root").Edit("trust.yaml", `s/^version: 2/version: 3/; s/signers: \[root\]/signers: [root, dave]/`).Push()
	_, notes := m.ApplyPatch("status cluster --patch")
	wantParts(t, notes+m.Sh("cat cluster.yaml && git checkout -q cluster.yaml"), "Left out dave", "# root", "!ecdsa")

	m.As("dave").Edit("trust.yaml", `s/^version: 3/version: 4/; s/signers: \[root, dave\]/signers: [dave]/`).Push()
	m.WantNoPatch("status cluster --patch", "cannot be recovery keys")

	key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	m.RunGitStep(m.As("dave").Run("", "bootstrap signer add dave "+m.PublicKeyFile("dave")+" --age "+key), 0)
	m.ApplyPatch("status cluster --patch")
	wantParts(t, m.Sh("cat cluster.yaml"), key+" # dave")
}

func TestSignerRemoveNamesRecoveryKeys(t *testing.T) {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.Serve()
	keys := fmt.Sprintf("  recovery_keys: [%q, %q]\n", m.Keys["root"].Public, m.Keys["bob"].Public)
	check(t, m.Write(map[string]string{"cluster.yaml": stateBackupSettings + keys}))
	m.PushAll("root")
	wantParts(t, m.As("root").Run("", "bootstrap signer remove bob"), "cluster.yaml: backup.recovery_keys[1]", "!recovery_keys[0]")
}
