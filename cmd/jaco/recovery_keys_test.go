package main

import (
	"fmt"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const stateBackupSettings = "backup:\n  targets: {nas: {path: /nas}} # the basement\n  cluster: {schedule: '0 * * * *'}\n"

func TestPatchAddsRecoveryKeys(t *testing.T) {
	const command = "status cluster --patch"
	m := newTeam(t, "rules: [{paths: [\"deployments/**\", cluster.yaml]}]\n", "prod", "staging")
	m.serve()
	m.wantNoPatch(command, "need backup.cluster")
	check(t, m.Write(map[string]string{"clusters/prod.yaml": stateBackupSettings}))
	m.pushAll("root")
	m.wantNoPatch("status --patch", "nothing to edit")

	m.sh(`sed -i 's/signers: \[root\]/signers: [root, alice]/' trust.yaml && ! git diff --quiet`) // not in force
	m.applyPatch(command)
	m.sh("git checkout trust.yaml")
	want := stateBackupSettings + "  recovery_keys:\n    - " + sshRecipient(m.keys["root"].Public) + " # root"
	wantParts(t, m.sh("cat clusters/prod.yaml"), want, "!alice")
	m.wantNoPatch(command, "already has backup.recovery_keys")

	m.pushAll("alice") // may change the file, but not this section
	m.wantWaiting("cluster")
	m.as("root").run("y\n", "audit review cluster --sign")
	m.wantWaiting()
}

func TestPatchForRootKeyThatCannotDecrypt(t *testing.T) {
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.serve()
	check(t, m.Write(map[string]string{"cluster.yaml": stateBackupSettings}))
	m.pushAll("root")
	m.keys["dave"] = rig.Must[*rig.Key](t)(m.git.NewSSHKey(t.Context(), "dave", "ecdsa"))
	m.runGitStep(m.addSigner("dave", ""), 0)
	m.as("root").edit("trust.yaml", `s/^version: 2/version: 3/; s/signers: \[root\]/signers: [root, dave]/`).push()
	_, notes := m.applyPatch("status cluster --patch")
	wantParts(t, notes+m.sh("cat cluster.yaml && git checkout -q cluster.yaml"), "Left out dave", "# root", "!ecdsa")

	m.as("dave").edit("trust.yaml", `s/^version: 3/version: 4/; s/signers: \[root, dave\]/signers: [dave]/`).push()
	m.wantNoPatch("status cluster --patch", "cannot be recovery keys")

	key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	m.runGitStep(m.as("dave").run("", "bootstrap signer add dave "+m.publicKeyFile("dave")+" --age "+key), 0)
	m.applyPatch("status cluster --patch")
	wantParts(t, m.sh("cat cluster.yaml"), key+" # dave")
}

func TestSignerRemoveNamesRecoveryKeys(t *testing.T) {
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.serve()
	keys := fmt.Sprintf("  recovery_keys: [%q, %q]\n", m.keys["root"].Public, m.keys["bob"].Public)
	check(t, m.Write(map[string]string{"cluster.yaml": stateBackupSettings + keys}))
	m.pushAll("root")
	wantParts(t, m.as("root").run("", "bootstrap signer remove bob"), "cluster.yaml: backup.recovery_keys[1]", "!recovery_keys[0]")
}
