package agent

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// ClusterState is what this node has of the cluster: enough to bring it back from that alone.
type ClusterState interface {
	// Whole reports whether this node has all of it. Only a voter has.
	Whole() bool
	// Save has a directory saved that holds all of it, as of one moment.
	Save(ctx context.Context, save func(directory string) error) error
	// Prove has an empty directory filled from a backup, and checks what is there then.
	Prove(ctx context.Context, restore func(directory string) error) error
}

// proveStateEvery is after how long the cluster's own state is restored again to prove that it
// can be. Of a volume the compose file says it.
const proveStateEvery = 24 * time.Hour

// stateBackup is the run that keeps the cluster's own state; false where there is to be none.
func stateBackup(in *backupInput) (backupRun, bool) {
	settings := in.view.Cluster.Backup
	if !in.whole || settings == nil || settings.Cluster == nil {
		return backupRun{}, false
	}
	target, err := in.view.Cluster.BackupTarget(settings.Cluster.Target)
	if err != nil {
		return backupRun{}, false // status says why
	}
	r := backupRun{name: DataName{Deployment: cluster.StateBackup, Volume: in.node}, volume: &desired.Volume{Backup: settings.Cluster}, target: target}
	r.before = in.last(r.name)
	return r, true
}

// ofState reports whether a run is about the cluster's own state.
func (r *backupRun) ofState() bool { return r.name.Deployment == cluster.StateBackup }

// lane names the runs of which there is one at a time: those to one target. The cluster's own
// state is small, and does not wait for a large volume.
func (r *backupRun) lane() string {
	if r.ofState() {
		return ""
	}
	return r.target.Name
}

func (k *backupKeeper) saveState(ctx context.Context, r *backupRun) (saved SavedData, err error) {
	err = k.Cluster.Save(ctx, func(directory string) (err error) {
		saved, err = k.Archive.Save(ctx, r.target, r.name, Contents{Directory: directory})
		return err
	})
	return saved, err
}

// proveState restores the cluster's own state beside what there is, and has it read.
func (k *backupKeeper) proveState(ctx context.Context, r *backupRun, saved *SavedData) error {
	return k.Cluster.Prove(ctx, func(directory string) error {
		return k.Archive.Restore(ctx, r.target, saved.ID, Destination{Directory: directory})
	})
}
