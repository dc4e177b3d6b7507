package secrets

import (
	"bytes"
	"errors"
	"testing"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestBackupSecretsStayInTheirSection(t *testing.T) {
	key := rig.Must[*identity.UnitKey](t)(identity.DeriveUnitKey(bytes.Repeat([]byte{1}, identity.UnitSecretBytes), identity.ClusterUnit))
	encrypt := func(secret string) string { return rig.Must[string](t)(stage.Encrypt(key.Recipient(), []byte(secret))) }
	target := desired.BackupTarget{Password: encrypt("password"), PreviousPasswords: []string{encrypt("previous")}, S3: &desired.S3Target{SecretKey: encrypt("credential")}}
	view := &verified.View{Cluster: desired.Cluster{Backup: &desired.Backup{Targets: []desired.BackupTarget{target}}}}
	useAsRegistryPassword := func(encrypted string) error {
		_, err := decryptGuarded(key, view, encrypted)
		return errors.Join(checkNotBackupCredential(view, encrypted), err)
	}
	for name, copied := range map[string]string{
		"the password":               target.Password,
		"a previous password":        target.PreviousPasswords[0],
		"the credential":             target.S3.SecretKey,
		"the credential, with space": target.S3.SecretKey + "\n",
		"an older form":              encrypt("password\n"),
	} {
		view.GuardBackupSecrets = true
		if err := useAsRegistryPassword(copied); !errors.Is(err, ErrBackupSecretReused) {
			t.Errorf("%s: error %v, want a refusal", name, err)
		}
		view.GuardBackupSecrets = false
		if err := useAsRegistryPassword(copied); err != nil {
			t.Errorf("%s, when every signer of cluster.yaml may change backup: %v", name, err)
		}
	}
	view.GuardBackupSecrets = true
	check(t, useAsRegistryPassword(encrypt("another secret")))
	if plaintext, err := decryptGuarded(key, view, target.S3.SecretKey); string(plaintext) != "credential" {
		t.Errorf("the credential for a backup: %q, %v", plaintext, err)
	}
}
