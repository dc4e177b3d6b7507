package cluster

import (
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"path"
	"strings"
)

// These constants determine the location and password of every backup repository. Never change them.
const (
	backupKeySalt       = "jaco backup target key 1"
	backupKeyIterations = 600_000
	backupPasswordInfo  = "jaco backup repository password 1\x00"
	backupFolderDomain  = "jaco backup repository folder 1\x00"
)

// BackupTargetKey derives the passwords of the repositories in a backup target.
type BackupTargetKey struct{ key []byte }

// NewBackupTargetKey derives a key from a target's password. It is deliberately slow, because a
// node that knows one derived password could otherwise brute-force a weak target password.
func NewBackupTargetKey(password string) (*BackupTargetKey, error) {
	key, err := pbkdf2.Key(sha256.New, password, []byte(backupKeySalt), backupKeyIterations, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("derive a key from the target's password: %w", err)
	}
	return &BackupTargetKey{key}, nil
}

// Password returns the password of the repository of a deployment, or of StateBackup.
func (k *BackupTargetKey) Password(deployment string) (string, error) {
	secret, err := hkdf.Expand(sha256.New, k.key, backupPasswordInfo+deployment, 20)
	if err != nil {
		return "", fmt.Errorf("derive the backup password of %s: %w", deployment, err)
	}
	return strings.ToLower(base32.StdEncoding.EncodeToString(secret)), nil
}

// DeploymentsBackupFolder is the folder of a target that has a subfolder for each deployment.
const DeploymentsBackupFolder = "deployments"

// BackupFolder returns the location of a repository, relative to its target. The last element
// depends on the repository's password, so a new password leads to a new repository.
//
// No kopia blob name starts with "cluster" or "deployments", so a repository at the top of the
// target ignores these folders.
func BackupFolder(deployment, password string) string {
	sum := sha256.Sum256([]byte(backupFolderDomain + password))
	id := hex.EncodeToString(sum[:8])
	if deployment == StateBackup {
		return path.Join("cluster", id)
	}
	return path.Join(DeploymentsBackupFolder, deployment, id)
}
