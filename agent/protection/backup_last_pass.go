package protection

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// The old replica keeps writing after the backup that an update waits for. A file backup therefore gets a last pass
// between the stop of that replica and the start of the new one. The service is down meanwhile, so the pass reads only
// the changes, and the start goes ahead without it if it fails or takes too long.

// lastPassTimeout limits how long a start waits for a last pass.
const lastPassTimeout = 20 * time.Second

// lastPass is the pending last pass of one volume.
type lastPass struct {
	run       backup.Run
	isWanted  bool          // a start waits for it
	isStarted bool          // see startLastPassesLocked
	saved     chan struct{} // closed once the volume has been read, or has failed
	cancel    context.CancelFunc
}

// expectLastPassLocked prepares the last pass that follows a successful backup before an update.
func (k *backupKeeper) expectLastPassLocked(r *backup.Run, b *cluster.Backup) {
	if run, needed := r.LastPass(b); needed {
		k.lastPasses[r.Name] = &lastPass{run: run, saved: make(chan struct{}), cancel: func() {}}
	}
}

// awaitLastPasses saves the volumes to which a starting replica is the first of its revision to write.
func (k *backupKeeper) awaitLastPasses(ctx context.Context, s *Start) {
	passes := k.requestLastPasses(s)
	if len(passes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastPassTimeout)
	defer cancel()
	for _, pass := range passes {
		select {
		case <-pass.saved:
		case <-ctx.Done():
			k.abandonLastPass(pass)
		}
	}
}

func (k *backupKeeper) requestLastPasses(s *Start) (passes []*lastPass) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, pass := range k.lastPasses {
		isUpdate := name.Deployment == s.Replica.Deployment && pass.run.Precedes(s.Replica.Revision, s.Service)
		if isUpdate && pass.run.Volume.IsWrittenBy(s.Service) {
			pass.isWanted = true
			passes = append(passes, pass)
			wait.Wake(k.wake)
		}
	}
	return passes
}

// abandonLastPass ends a last pass that has not read its volume yet, because it could now read a new replica's writes.
func (k *backupKeeper) abandonLastPass(pass *lastPass) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.lastPasses[pass.run.Name] == pass {
		k.Log.Warn("the update continues without the last writes in its backup", "volume", pass.run.Name.String())
		delete(k.lastPasses, pass.run.Name)
		pass.cancel()
	}
}

// startLastPassesLocked starts the last passes for which a start waits.
func (k *backupKeeper) startLastPassesLocked(ctx context.Context, in *backup.Input) {
	for name, pass := range k.lastPasses {
		if !pass.isWanted || pass.isStarted {
			continue
		}
		pass.run.Before = in.Last(name)
		set := backup.Set{Runs: []*backup.Run{&pass.run}, Due: 1}
		saved := func() {
			k.mu.Lock()
			defer k.mu.Unlock()
			if k.lastPasses[name] == pass {
				delete(k.lastPasses, name)
			}
			close(pass.saved)
		}
		if cancel, started := k.startLocked(ctx, set, saved); started {
			pass.isStarted = true
			pass.cancel = cancel
		}
	}
}

// hasNoWriter reports whether no running container can write to a run's data.
func (k *backupKeeper) hasNoWriter(ctx context.Context, r *backup.Run) bool {
	writers, err := k.liveWriters(ctx, r)
	return err == nil && len(writers) == 0
}
