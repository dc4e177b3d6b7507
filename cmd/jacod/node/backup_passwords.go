package node

import (
	"context"
	"errors"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

// backupPasswords returns the default passwords of backup targets, newest first. The list includes
// the passwords derived from retired cluster secrets. It succeeds only on a voter.
func (m *member) backupPasswords() ([]string, error) {
	return m.identity.BackupPasswords(m.state.Read())
}

// reportBackupKeyRead clears the warning that asks the operator to store the new backup passwords.
// The snapshot must have been taken before the passwords were read. A failure is only logged,
// because an operator needs the passwords most when the cluster has no leader.
func (m *member) reportBackupKeyRead(ctx context.Context, s *cluster.Snapshot) {
	meta := s.Meta()
	if meta == nil || !meta.Keys.Secret.BackupKeyUnread {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, raftlog.ApplyTimeout)
	defer cancel()
	if err := m.raftLog.Propose(ctx, &cluster.ReportBackupKeyRead{Generation: meta.Keys.Secret.Generation}); err != nil {
		m.logger.Warn("cannot record that the backup passwords were read", "error", err)
	}
}

// errSecretRotationDue is returned instead of a backup of the cluster's state that would store new
// keys under a backup password that is about to be replaced.
var errSecretRotationDue = errors.New("backups of the cluster state are paused until the key rotation has finished; see `jaco status keys`")

// checkNoSecretRotationDue returns errSecretRotationDue between the commit that requests a new
// cluster secret and the creation of that secret.
func (m *member) checkNoSecretRotationDue(s *cluster.Snapshot) error {
	if verified.SecretRotationDue(s, m.verifier.View()) {
		return errSecretRotationDue
	}
	return nil
}
