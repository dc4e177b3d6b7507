package backupstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/recovery"
)

// otherTargetTimeout limits how long a target of volumes can delay a backup of the cluster's state.
const otherTargetTimeout = 2 * time.Minute

// recoveryWriter stores the recovery files before a backup of the cluster's state.
type recoveryWriter struct {
	store       *Store
	stateTarget *desired.BackupTarget
	keysChanged bool // see backup.Contents
}

// writeAll updates the file in the state's target, and in each other target that has backups. A failure in another target is
// only a warning.
func (w recoveryWriter) writeAll(ctx context.Context) (warnings []cluster.BackupWarning, err error) {
	settings := w.store.Settings().Backup
	if settings == nil || settings.RecoveryKeys == nil {
		return nil, nil
	}
	// A voter that is cut off keeps making backups. It must not replace newer passwords, or bring back a removed key.
	if !w.keysChanged && !w.store.HasQuorum() {
		return nil, nil
	}
	if err := w.write(ctx, w.stateTarget, settings); err != nil {
		return nil, fmt.Errorf("store the passwords for backup.recovery_keys: %w", targetError(w.stateTarget, err))
	}
	for _, t := range backup.VolumeTargets(settings, w.store.Records()) {
		limited, cancel := context.WithTimeout(ctx, otherTargetTimeout)
		err := w.write(limited, t, settings)
		cancel()
		if err != nil && !w.isOnOtherNode(t, err) && len(warnings) == 0 { // a backup record holds few warnings
			warnings = append(warnings, cluster.BackupWarning{
				Kind:    cluster.BackupRecoveryFile,
				Message: "the passwords for backup.recovery_keys were not stored: " + engine.ErrorReason(targetError(t, err)),
				Remedy:  "fix the cause, and the next backup of the cluster's state stores them",
			})
		}
	}
	return warnings, nil
}

// isOnOtherNode reports whether a write failed because the target is a local directory of another node.
func (w recoveryWriter) isOnOtherNode(t *desired.BackupTarget, err error) bool {
	usedHere := slices.ContainsFunc(w.store.Records(), func(b cluster.Backup) bool {
		return b.Target == t.Name && b.Node == w.store.Node
	})
	return t.Path != "" && !usedHere && errors.Is(err, archive.ErrWrongRepository)
}

// write replaces this cluster's recovery file in one target, or deletes it if the list of keys is empty.
func (w recoveryWriter) write(ctx context.Context, t *desired.BackupTarget, settings *desired.Backup) error {
	r, err := w.store.locate(ctx, t, cluster.DataName{Deployment: cluster.StateBackup}, false)
	if err != nil {
		return err
	}
	if len(r.TargetPasswords) == 0 {
		return ErrVotersOnly
	}
	file := recovery.File{Cluster: w.store.Cluster, Password: r.TargetPasswords[0]}
	passwords := r.TargetPasswords
	for i := range settings.Targets { // targets with the same location share the file
		if twin := &settings.Targets[i]; twin.Fingerprint() == t.Fingerprint() {
			more, _ := w.store.Secrets.TargetPasswords(ctx, twin) // status reports a password that cannot be decrypted
			passwords = slices.Concat(passwords, more)
		}
	}
	for _, password := range passwords {
		if password != "" && password != file.Password && !slices.Contains(file.PreviousPasswords, password) {
			file.PreviousPasswords = append(file.PreviousPasswords, password)
		}
	}
	// Read the keys after the passwords, so that a removed key gets no password from after its removal.
	current := w.store.Settings().Backup
	if current == nil || current.RecoveryKeys == nil {
		return nil
	}
	var data []byte
	if len(current.RecoveryKeys) > 0 {
		if data, err = file.Encrypt(current.RecoveryKeys); err != nil {
			return err
		}
	}
	return w.store.client.WriteTopFile(ctx, r.Top, recovery.FileName(file.Cluster), data)
}

// ReadRecoveryFiles returns the encrypted recovery files of all clusters in a target, by name. See
// desired.ParseBackupLocation for the target file.
func ReadRecoveryFiles(ctx context.Context, targetFile []byte) (map[string][]byte, error) {
	t, err := desired.ParseBackupLocation(targetFile)
	if err != nil {
		return nil, err
	}
	top, err := placeOf(t, func(_, secret string) (string, error) { return secret, nil })
	if err != nil {
		return nil, err
	}
	files, err := archive.New(thisProgram, "", archive.Config{}).ReadTopFiles(ctx, top, recovery.NamePrefix)
	if err != nil {
		return nil, fmt.Errorf("read the recovery files in %s: %w", top, err)
	}
	return files, nil
}
