package agent

import (
	"context"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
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

func (k *backupKeeper) saveState(ctx context.Context, r *backup.Run) (saved backup.Info, err error) {
	err = k.Cluster.Save(ctx, func(directory string, gaps int) (err error) {
		contents := r.Contents()
		contents.Directory, contents.Gaps = directory, gaps
		saved, err = k.Archive.Save(ctx, r.Target, r.Name, contents)
		return err
	})
	return saved, err
}

// verifyState restores a backup of the cluster's state into a temporary directory and checks it.
func (k *backupKeeper) verifyState(ctx context.Context, r *backup.Run, saved *backup.Info) error {
	restored := false
	err := k.Cluster.Verify(ctx, func(directory string) error {
		err := k.Archive.Restore(ctx, r.Target, saved.ID, backup.Destination{Directory: directory})
		restored = err == nil
		return err
	})
	if err != nil && restored {
		return badBackupError{err}
	}
	return err
}
