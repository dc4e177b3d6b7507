package secrets

import (
	"bytes"
	"errors"
	"slices"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// This file keeps backup secrets from leaking through other sections of cluster.yaml. It concerns
// the secrets that are encrypted to the key of the whole file, and not to identity.BackupUnit. Suppose a signer may change the registries or
// notifications section, but not the backup section. That signer could copy an encrypted backup
// secret into their section, and the cluster would send the plaintext to the signer's server.

// ErrBackupSecretReused is returned if a secret from the backup section of cluster.yaml is used in
// another section.
var ErrBackupSecretReused = errors.New("this secret is also used in the backup section, which some signers of cluster.yaml may not change; " +
	"use a different secret, or delegate backup to those signers with cluster_sections in trust.yaml")

// guardedBackupSecrets returns the encrypted credentials and passwords of the backup targets. It
// returns nil unless the view forbids their use in other sections of cluster.yaml.
func guardedBackupSecrets(view *verified.View) (credentials, passwords []string) {
	if view == nil || !view.GuardBackupSecrets {
		return nil, nil
	}
	return backupSecrets(view)
}

// backupSecrets returns the encrypted credentials and passwords of the backup targets.
func backupSecrets(view *verified.View) (credentials, passwords []string) {
	if view == nil || view.Cluster.Backup == nil {
		return nil, nil
	}
	for _, t := range view.Cluster.Backup.Targets {
		if t.S3 != nil {
			credentials = append(credentials, t.S3.SecretKey)
		}
		if t.SFTP != nil {
			credentials = append(credentials, t.SFTP.Key)
		}
		passwords = append(append(passwords, t.PreviousPasswords...), t.Password)
	}
	return credentials, slices.DeleteFunc(passwords, func(p string) bool { return !desired.IsEncrypted(p) })
}

// decryptGuarded decrypts a value of cluster.yaml, but refuses a value that is a copy of a backup
// secret. It compares plaintexts, because one secret has many encrypted forms.
//
// A backup target's credential in its original ciphertext is decrypted, because a voter cannot know
// what the requesting node will use it for. The requesting node checks the use with
// checkNotBackupCredential.
func decryptGuarded(key *identity.UnitKey, view *verified.View, encrypted string) ([]byte, error) {
	plaintext, err := decryptWith(key, encrypted)
	credentials, passwords := guardedBackupSecrets(view)
	if err != nil || slices.Contains(credentials, encrypted) {
		return plaintext, err
	}
	for _, guarded := range slices.Concat(credentials, passwords) {
		if secret, err := key.Open(guarded); err == nil && bytes.Equal(bytes.TrimSpace(secret), bytes.TrimSpace(plaintext)) {
			return nil, ErrBackupSecretReused
		}
	}
	return plaintext, nil
}

// checkNotBackupCredential returns an error if an encrypted value is the guarded credential of a
// backup target. Call it before decrypting a value for any purpose other than backups.
func checkNotBackupCredential(view *verified.View, encrypted string) error {
	if credentials, _ := guardedBackupSecrets(view); slices.Contains(credentials, encrypted) {
		return ErrBackupSecretReused
	}
	return nil
}
