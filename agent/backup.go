package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// backupKeeper backs up this node's volumes and its copy of the cluster's state. It uses the node's
// own clock and works without a leader.
type backupKeeper struct {
	*Agent
	scratch *scratch

	wg    sync.WaitGroup
	ended chan struct{} // signalled when a backup finishes

	mu       sync.Mutex                  // guards the fields below
	busy     map[string]bool             // the targets with a backup in progress, keyed by backupRun.lane
	last     map[DataName]cluster.Backup // the latest backup result of each volume in this process
	verified map[DataName]BackupInfo     // the last backup that this process verified
}

// newBackupKeeper returns nil if the agent cannot make backups.
func newBackupKeeper(a *Agent, x *executor) *backupKeeper {
	if a.Archive == nil || a.Data == nil {
		return nil
	}
	return &backupKeeper{
		Agent: a, scratch: x.scratch, ended: make(chan struct{}, 1), busy: map[string]bool{}, last: map[DataName]cluster.Backup{},
		verified: map[DataName]BackupInfo{},
	}
}

func (k *backupKeeper) run(ctx context.Context) error {
	defer k.wg.Wait()
	select {
	case <-ctx.Done():
		return nil
	case <-k.Ready:
	}
	k.scratch.sweep(ctx)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		state, views := k.State.Changed(), k.Views.Changed()
		var wake <-chan time.Time
		if at := k.startDue(ctx); !at.IsZero() {
			timer.Reset(time.Until(at))
			wake = timer.C
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-views:
		case <-k.ended:
		case <-wake:
		}
	}
}

// startDue starts the backups that are due. It returns the time at which it must be called again,
// or zero if no timer is needed.
func (k *backupKeeper) startDue(ctx context.Context) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	in := k.readInputLocked()
	due, wake := dueBackups(in)
	for _, set := range groupBackups(&in, due) {
		if slices.ContainsFunc(set.runs, func(r *backupRun) bool { return k.busy[r.lane()] }) {
			continue // the loop wakes again when the running backup finishes
		}
		if slices.ContainsFunc(set.runs, func(r *backupRun) bool { return k.scratch.fence.blockReason([]string{r.engine}) != "" }) {
			// The volume may have failed over to another node.
			if again := time.Now().Add(fenceCheckInterval); wake.IsZero() || again.Before(wake) {
				wake = again
			}
			continue
		}
		for _, r := range set.runs {
			k.busy[r.lane()] = true
			if own := k.last[r.name]; own.Began.Equal(r.before.Began) && len(r.before.Entries) == 0 && len(own.Entries) > 0 {
				r.before = own // log formats before FormatRelease3 do not store the list of backups
			}
		}
		k.wg.Go(func() {
			k.runSet(ctx, set)
			k.release(set)
		})
	}
	return wake
}

// release marks the backup targets of a finished set as free, and wakes the loop.
func (k *backupKeeper) release(set backupSet) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range set.runs {
		delete(k.busy, r.lane())
	}
	wait.Wake(k.ended)
}

// finish reports the result of a backup to the cluster. It also keeps the result in memory, in case
// the report fails.
func (k *backupKeeper) finish(ctx context.Context, r *backupRun, b cluster.Backup) {
	if ctx.Err() != nil {
		return
	}
	if b.Problem+b.Unproved != "" {
		k.Log.Error("backup failed", "volume", r.name.String(), "target", r.target.Name, "problem", b.Problem, "unproved", b.Unproved)
	}
	report := &cluster.ReportBackup{Node: k.cfg.Node, DockerName: r.engine, Backup: b}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := k.Reporter.Backup(ctx, report); err != nil {
		k.Log.Warn("cannot report a backup to the cluster", "volume", r.name.String(), "error", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.last[r.name] = b
	k.demands.finish(r, &b)
}
