package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/secrets"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// rootPolicy is version 2 of a trust.yaml in which alice is root and bob may change cluster.yaml.
func rootPolicy(alice, bob *rig.Key) string {
	return fmt.Sprintf(`version: 2
root: {signers: [alice]}
signers:
  alice: {keys: [%q]}
  bob: {keys: [%q]}
rules:
  - {paths: ["cluster.yaml"], signers: [alice, bob]}
`, alice.Public, bob.Public)
}

// startWithRepository starts a cluster of one node. It returns rootPolicy, and a function that
// commits files as alice and waits until the node has accepted them.
func startWithRepository(t *testing.T) (n *testNode, policy string, push func(files map[string]string)) {
	t.Helper()
	n = newTestNode(t)
	n.start(t)
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	bob := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "bob", "ed25519"))
	result, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	n.waitLeader(t)
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), result.Repo, ""))
	return n, rootPolicy(alice, bob), func(files map[string]string) {
		t.Helper()
		commit := rig.Must[string](t)(repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "Change", Key: alice}))
		check(t, repo.Push(t.Context()))
		n.eventually(t, "the commit", func() bool { return n.daemon.member.Load().verifier.View().Commit.String() == commit })
	}
}

// TestNodeKeepsBackupSecretsFromRegistries asks a running node for the secrets of a target in the
// way that an image pull asks for a registry password.
func TestNodeKeepsBackupSecretsFromRegistries(t *testing.T) {
	n, policy, push := startWithRepository(t)
	recipient := rig.Must[string](t)(n.client.Recipient(t.Context(), identity.ClusterUnit))
	encrypt := func(secret string) string { return rig.Must[string](t)(stage.Encrypt(recipient, []byte(secret))) }
	password, credential := encrypt("password"), encrypt("credential")
	push(map[string]string{"trust.yaml": policy})
	push(map[string]string{"cluster.yaml": fmt.Sprintf(
		"backup: {targets: {main: {password: %q, s3: {endpoint: s3.example.com, bucket: backups, access_key: shop, secret_key: %q}}}}\n", password, credential)})

	m := n.daemon.member.Load()
	for name, encrypted := range map[string]string{"password": password, "credential": credential} {
		if _, err := m.secrets.Units.Decrypt(t.Context(), encrypted); !errors.Is(err, secrets.ErrBackupSecretReused) {
			t.Errorf("the target's %s as a registry password: error %v, want a refusal", name, err)
		}
	}
	if plaintext, err := m.secrets.Decrypt(t.Context(), credential); string(plaintext) != "credential" {
		t.Errorf("the credential for a backup: %q, %v", plaintext, err)
	}
	n.stop(t)
}

// TestBackupRecipientServesOnlyBackups uses a credential in another section, after its target was removed.
func TestBackupRecipientServesOnlyBackups(t *testing.T) {
	n, policy, push := startWithRepository(t)
	recipient := rig.Must[string](t)(n.client.Recipient(t.Context(), identity.BackupUnit))
	secret := rig.Must[string](t)(stage.Encrypt(recipient, []byte("s3cr3t")))
	push(map[string]string{"trust.yaml": policy})
	push(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {main: {path: /backups, password: %q}}}\n", secret)})
	m := n.daemon.member.Load()
	view := m.verifier.View()
	if passwords, err := m.secrets.TargetPasswords(t.Context(), &view.Cluster.Backup.Targets[0]); err != nil || passwords[0] != "s3cr3t" {
		t.Errorf("the target has the passwords %q, and the error %v", passwords, err)
	}
	if fields := m.secrets.Undecryptable(m.state.Read(), view); len(fields) > 0 {
		t.Errorf("undecryptable: %q", fields)
	}

	push(map[string]string{"cluster.yaml": "{}\n", "docs/.sops.yaml": "creation_rules: [{age: '" + recipient + "'}]\n"})
	if _, err := m.secrets.Units.Decrypt(t.Context(), secret); !errors.Is(err, identity.ErrWrongRecipient) {
		t.Errorf("the secret as a registry password: error %v, want a refusal", err)
	}
	n.eventually(t, "a warning about the unknown key in .sops.yaml", func() bool {
		st, err := n.client.Status(t.Context())
		return err == nil && strings.Contains(strings.Join(st.Cluster.Warnings, "\n"), recipient)
	})
	n.stop(t)
}

// TestNoStateBackupWhileSecretRotationIsDue stalls a rotation of both keys with a node that is
// down. A backup would then store the voter's new keys under the old backup password.
func TestNoStateBackupWhileSecretRotationIsDue(t *testing.T) {
	voter, policy, push := startWithRepository(t)
	worker := newTestNode(t)
	worker.config.Name = "n2"
	worker.start(t)
	join := rig.Must[*rpc.IssuedToken](t)(voter.client.IssueNamedToken(t.Context(), rpc.TokenRequest{Kind: cluster.TokenJoin, TTL: time.Hour}))
	_, err := worker.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: voter.config.Listen, Token: join.Token})
	check(t, err)
	worker.stop(t)

	push(map[string]string{"trust.yaml": policy + "cluster_keys: {ca: 2, secret: 2}\n"})
	m := voter.daemon.member.Load()
	keeper := stateKeeper{m}
	save := func() error { return keeper.Save(t.Context(), func(string, int) error { return nil }) }
	if err := save(); keeper.Complete() || !errors.Is(err, errSecretRotationDue) {
		t.Errorf("while the rotation waits: backups are scheduled: %v, and saving returns %v", keeper.Complete(), err)
	}

	worker.start(t)
	voter.eventually(t, "the new secret", func() bool { return m.state.Read().Meta().Keys.Secret.Generation == 2 })
	if err := save(); !keeper.Complete() || err != nil {
		t.Errorf("after the rotation: backups are scheduled: %v, and saving returns %v", keeper.Complete(), err)
	}
	worker.stop(t)
	voter.stop(t)
}
