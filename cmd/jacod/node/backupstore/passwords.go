package backupstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// ErrVotersOnly is returned on a non-voter for a secret that the node is not allowed to have.
var ErrVotersOnly = errors.New("only voters have this secret")

// Secrets provides the secrets of backup targets. Its methods may call other nodes.
type Secrets interface {
	agent.ClusterSecrets
	// TargetPasswords returns a target's passwords, starting with the current one. On a non-voter it
	// returns ErrVotersOnly.
	TargetPasswords(ctx context.Context, t *desired.BackupTarget) ([]string, error)
	// RepositoryPasswords returns the passwords of a deployment's backup repositories, starting
	// with the current password.
	//
	// A non-voter returns ErrVotersOnly for a deployment whose passwords it is not granted. For
	// other deployments it prefers its cache. If refresh is true, it asks the voters first, and
	// uses the cache only if that fails.
	RepositoryPasswords(ctx context.Context, t *desired.BackupTarget, deployment string, refresh bool) ([]string, error)
}

// FieldError adds the name of a target's field in cluster.yaml to an error.
func FieldError(t *desired.BackupTarget, field string, err error) error {
	return fmt.Errorf("%s: backup.targets.%s.%s: %w", desired.ClusterFile, t.Name, field, err)
}

// TargetKeys caches the keys derived from the passwords of backup targets, because key
// stretching is slow. The zero value is ready to use.
type TargetKeys struct {
	mu   sync.Mutex // guards the field below, and is held while a password is stretched
	keys map[string]*cluster.BackupTargetKey
}

// RepositoryPasswords returns a deployment's repository password for each target password.
func (k *TargetKeys) RepositoryPasswords(targetPasswords []string, deployment string) ([]string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.keys == nil {
		k.keys = map[string]*cluster.BackupTargetKey{}
	}
	var passwords []string
	for _, targetPassword := range targetPasswords {
		if k.keys[targetPassword] == nil {
			key, err := cluster.NewBackupTargetKey(targetPassword)
			if err != nil {
				return nil, err
			}
			k.keys[targetPassword] = key
		}
		password, err := k.keys[targetPassword].Password(deployment)
		if err != nil {
			return nil, err
		}
		passwords = append(passwords, password)
	}
	return passwords, nil
}

// Clear drops the cached keys.
func (k *TargetKeys) Clear() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys = nil
}
