package agent

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// ClusterState is this node's copy of the cluster's state, from which the whole cluster can be
// recovered.
type ClusterState interface {
	// Complete reports whether this node has the complete state, as only a voter does.
	Complete() bool
	// Keys returns the record of the cluster's key rotations. Call it only if Complete is true.
	Keys() cluster.Keyring
	// Save writes a consistent copy of the state to a directory, and passes that directory to the
	// callback, with the number of history files that the copy lacks.
	Save(ctx context.Context, save func(directory string, gaps int) error) error
	// Verify passes an empty directory to the callback, which restores a backup into it. Verify
	// then checks the restored state.
	Verify(ctx context.Context, restore func(directory string) error) error
}

// verifyStateInterval is how often a backup of the cluster's state is verified.
const verifyStateInterval = 24 * time.Hour

// stateBackup returns the run that backs up the cluster's state, or false if this node makes none.
func stateBackup(in *backupInput) (backupRun, bool) {
	settings := in.view.Cluster.Backup
	if !in.hasFullState || settings == nil || settings.Cluster == nil {
		return backupRun{}, false
	}
	target, err := in.view.Cluster.BackupTarget(settings.Cluster.Target)
	if err != nil {
		return backupRun{}, false // jaco status shows the error
	}
	r := backupRun{name: DataName{Deployment: cluster.StateBackup, Volume: in.node}, volume: &desired.Volume{Backup: settings.Cluster}, target: target}
	r.before = in.last(r.name)
	if in.format >= cluster.FormatRelease4 {
		r.branch = keysFingerprint(&in.keys, settings.Targets)
	}
	return r, true
}

// keysFingerprint returns a number that changes with the cluster's keys and the passwords of its backup
// targets. It is computed from public values only.
func keysFingerprint(keys *cluster.Keyring, targets []desired.BackupTarget) uint64 {
	text := fmt.Appendf(nil, "%d %d", len(keys.CAs), keys.Secret.Index)
	for i := range targets {
		if t := &targets[i]; t.Password != "" {
			text = fmt.Appendf(text, " %q %q", t.Name, t.Password)
		}
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// hasNewKeys reports whether a key or a password has changed since the last backup of the cluster's state.
// A cluster that is restored from that backup could not read newer secrets and backups.
func (r *backupRun) hasNewKeys() bool {
	if !r.isStateBackup() || r.branch == 0 {
		return false
	}
	last := slices.IndexFunc(r.before.Entries, func(e cluster.BackupEntry) bool { return e.Cluster == "" && e.At.Equal(r.before.Saved) })
	return last >= 0 && r.before.Entries[last].Branch != r.branch
}

// isStateBackup reports whether a run backs up the cluster's state.
func (r *backupRun) isStateBackup() bool { return r.name.Deployment == cluster.StateBackup }

// lane returns the key that serializes backups: backups with the same key run one at a time. The
// key is the name of the backup target. Backups of the cluster's state have a separate key, so that
// they do not wait for a large volume.
func (r *backupRun) lane() string {
	if r.isStateBackup() {
		return ""
	}
	return r.target.Name
}

func (k *backupKeeper) saveState(ctx context.Context, r *backupRun) (saved BackupInfo, err error) {
	err = k.Cluster.Save(ctx, func(directory string, gaps int) (err error) {
		contents := r.contents()
		contents.Directory, contents.Gaps = directory, gaps
		saved, err = k.Archive.Save(ctx, r.target, r.name, contents)
		return err
	})
	return saved, err
}

// checkGaps returns a warning if a new backup of the cluster's state lacks a part of the history.
func (h *backupHistory) checkGaps(saved *BackupInfo) []cluster.BackupWarning {
	if saved.Gaps == 0 {
		return nil
	}
	warning := cluster.BackupWarning{
		Kind: cluster.BackupLacksHistory, Message: "the backup lacks a part of the cluster's history, because no node has an intact copy",
		Remedy: "repair the history as described in docs/security/audit.md#incomplete-or-damaged-history",
	}
	if fuller := fullerBackups(h.own); len(fuller) > 0 {
		warning.Baseline = fuller[0].At
		warning.Remedy += fmt.Sprintf("; the backup of %s lacks fewer files, and is kept until then", fuller[0].At.UTC().Format(time.RFC3339))
	}
	return []cluster.BackupWarning{warning}
}

// verifyState restores a backup of the cluster's state into a temporary directory and checks it.
func (k *backupKeeper) verifyState(ctx context.Context, r *backupRun, saved *BackupInfo) error {
	restored := false
	err := k.Cluster.Verify(ctx, func(directory string) error {
		err := k.Archive.Restore(ctx, r.target, saved.ID, Destination{Directory: directory})
		restored = err == nil
		return err
	})
	if err != nil && restored {
		return badBackupError{err}
	}
	return err
}
