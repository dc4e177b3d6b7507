package protection

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// Copies fills volumes from other nodes, or from a directory of this node.
type Copies interface {
	// NewCopier returns a Copier that copies a volume from another node into a local directory. It
	// does not transfer anything itself.
	NewCopier(node, volume, into string) Copier
	// CopyDirectory copies a directory within this node. It preserves owners, modes and links. After an
	// error, the destination is incomplete.
	CopyDirectory(ctx context.Context, from, to string) error
}

// Copier copies one volume in sequential, incremental passes. After a failed pass, the directory
// is incomplete.
type Copier interface {
	// Pass transfers the changes since the previous pass. The parameter last marks the final pass,
	// for which the source node first waits until the volume has no writers. The progress callback
	// is called frequently with the copied and the total number of bytes.
	Pass(ctx context.Context, generation uint64, last bool, progress func(done, all int64)) (size int64, err error)
}

const (
	// copyReadyThreshold is the longest that a pass may take for the copy to be ready for its final
	// pass. The service is stopped during the final pass, so its downtime will be about that long.
	copyReadyThreshold = 5 * time.Second
	// After maxCopyPasses passes, a copy counts as ready even if the volume changes faster than it can
	// be copied.
	maxCopyPasses = 10
	// copyProgressInterval is the interval between progress reports.
	copyProgressInterval = 10 * time.Second
	// copyRefreshInterval is how often a ready copy is refreshed while it waits for the service's
	// other volumes.
	copyRefreshInterval = time.Minute
	// destinationRetryDelay is the time between checks while this node lacks a requirement of a moving service.
	destinationRetryDelay = 5 * time.Second
	// maxFinalPassBackoff caps the backoff after a failed final pass. It is long because every attempt
	// stops the service.
	maxFinalPassBackoff = 15 * time.Minute
)

// copyKeeper copies the volumes that are moving to this node, driven by their volume records.
type copyKeeper struct {
	*node
	locks *volumeLocks
	wg    sync.WaitGroup
	ended chan struct{} // signalled when a copy returns, so that run can restart it if needed

	mu   sync.Mutex      // guards the field below
	busy map[string]bool // copies in progress, by engine volume name
}

func newCopyKeeper(n *node, locks *volumeLocks) *copyKeeper {
	return &copyKeeper{node: n, locks: locks, ended: make(chan struct{}, 1), busy: map[string]bool{}}
}

func (k *copyKeeper) run(ctx context.Context) error {
	defer k.wg.Wait()
	select {
	case <-ctx.Done():
		return nil
	case <-k.Ready:
	}
	for {
		state, views := k.State.Changed(), k.Views.Changed()
		for _, v := range k.State.Read().VolumesOnNode(k.cfg.Node) {
			if v.IsFollowing() && k.incomingRecord(v.DockerName) != nil {
				k.startCopy(ctx, v.DockerName)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-views:
		case <-k.ended:
		}
	}
}

func (k *copyKeeper) startCopy(ctx context.Context, engineName string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.busy[engineName] {
		return
	}
	k.busy[engineName] = true
	k.wg.Go(func() {
		k.follow(ctx, engineName)
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.busy, engineName)
		wait.Wake(k.ended)
	})
}

// incomingRecord returns the record of a volume that is being copied to this node. It returns nil
// if no such record exists, or if no revision that this node has verified declares the move.
func (k *copyKeeper) incomingRecord(engineName string) *cluster.Volume {
	snapshot := k.State.Read()
	for _, v := range snapshot.VolumesOnNode(k.cfg.Node) {
		if v.DockerName == engineName && v.IsFollowing() && movesTo(k.Views.View().InForce(snapshot.DeploymentStatuses()), &v, k.cfg.Node) {
			return &v
		}
	}
	return nil
}

// volumeCopy holds the state of one volume copy in progress.
type volumeCopy struct {
	*copyKeeper
	engine        string
	source        string // the node that copier copies from
	copier        Copier
	passes        int
	failures      int
	finalFailures int       // number of failed final passes
	readyAt       time.Time // when a pass last left the copy ready
}

// follow copies one volume. It returns when the move has finished or was cancelled.
func (k *copyKeeper) follow(ctx context.Context, engineName string) {
	f := &volumeCopy{copyKeeper: k, engine: engineName}
	for {
		changed, view := k.State.Changed(), k.Views.View()
		v := k.incomingRecord(engineName)
		if v == nil || ctx.Err() != nil {
			return
		}
		delay, failed := copyRefreshInterval, false
		switch again := time.Until(f.readyAt.Add(copyRefreshInterval)); {
		case v.Step == cluster.CopyWhole:
		case v.Step == cluster.CopyReady && again > 0:
			delay = again
		case v.Step != cluster.CopyLast && len(k.State.Read().ClaimsAfter(k.Views.View().Claim)) > 0:
			delay = k.cfg.BackoffMin // the destination must be checked against the newest revision
		default:
			delay, failed = f.advance(ctx, v)
		}
		if delay == 0 {
			continue
		}
		if failed {
			changed = nil
		}
		if v.Step == cluster.CopyLast {
			view = nil // every final pass stops the service, so a commit does not shorten its delay
		}
		f.sleep(ctx, delay, changed, view)
	}
}

// sleep waits for the delay, for the channel changed, or for a view other than the given one, whose commit may apply a
// remedy. The channel and the view may be nil.
func (f *volumeCopy) sleep(ctx context.Context, delay time.Duration, changed <-chan struct{}, view *verified.View) {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for {
		views := f.Views.Changed()
		if view != nil && f.Views.View() != view {
			f.failures = 0
			return
		}
		select {
		case <-views:
			continue
		case <-ctx.Done():
		case <-changed:
		case <-timer.C:
		}
		return
	}
}

// advance runs one pass and reports the result to the cluster. It returns the delay before the next
// pass, and whether this pass failed.
func (f *volumeCopy) advance(ctx context.Context, v *cluster.Volume) (delay time.Duration, failed bool) {
	if v.Source != f.source {
		f.copier, f.source, f.passes = nil, v.Source, 0
	}
	r := &cluster.ReportCopy{Node: f.cfg.Node, DockerName: f.engine, Generation: v.Generation, Copied: v.Copied, Size: v.Size}
	began, last := time.Now(), v.Step == cluster.CopyLast
	if err := f.checkServices(ctx, v); err != nil {
		r.Problem = display.Cut(err.Error(), cluster.MaxCopyProblem)
		if ctx.Err() == nil && (r.Step != v.Step || r.Problem != v.Problem) {
			f.sendReport(ctx, r)
		}
		return destinationRetryDelay, true
	}
	size, err := f.pass(ctx, v)
	f.passes++
	switch {
	case ctx.Err() != nil:
		return 0, true
	case err != nil && last: // the service was stopped for this pass, so retry slowly
		r.Problem = display.Cut(engine.ErrorReason(err), cluster.MaxCopyProblem)
		delay = wait.Backoff{Min: time.Minute, Max: maxFinalPassBackoff}.Delay(f.finalFailures)
		f.finalFailures++
	case err != nil:
		r.Problem = display.Cut(engine.ErrorReason(err), cluster.MaxCopyProblem)
		f.failures++
		delay = wait.Backoff{Min: f.cfg.BackoffMin, Max: f.cfg.BackoffMax}.Delay(f.failures - 1)
	case last:
		r.Step, r.Copied, r.Size = cluster.CopyWhole, size, size
		delay = f.cfg.BackoffMin // this node's state may not show the report yet
	default:
		f.failures, r.Copied, r.Size = 0, size, size
		if time.Since(began) <= copyReadyThreshold || f.passes >= maxCopyPasses {
			r.Step, f.readyAt = cluster.CopyReady, time.Now()
		}
	}
	if r.Step == v.Step && r.Problem == v.Problem && !SizeDiffers(r.Size, v.Size) {
		return delay, err != nil // the record is already up to date
	}
	if !f.sendReport(ctx, r) && delay == 0 {
		return f.cfg.BackoffMin, false
	}
	return delay, err != nil
}

// checkServices checks that the services which move with a volume can start on this node. It runs before every pass, so
// a copy is reported as ready only if they can. If a check fails before the final pass, they resume on the source node.
func (k *copyKeeper) checkServices(ctx context.Context, v *cluster.Volume) error {
	return k.Containers.CheckDestination(ctx, k.Views.View().InForce(k.State.Read().DeploymentStatuses()), v)
}

// sendReport sends a copy report to the cluster, and returns true if it was accepted.
func (k *copyKeeper) sendReport(ctx context.Context, r *cluster.ReportCopy) bool {
	ctx, cancel := context.WithTimeout(ctx, k.cfg.CallTimeout)
	defer cancel()
	if r.Problem != "" {
		k.Log.Warn("cannot copy a volume to this node", "volume", r.DockerName, "error", r.Problem)
	}
	err := k.Reporter.Copy(ctx, r)
	if err != nil && !errors.Is(err, cluster.ErrConflict) { // a conflict means that a newer attempt has begun
		k.Log.Warn("cannot report the progress of a volume copy to the cluster", "volume", r.DockerName, "error", err)
	}
	return err == nil
}

// ensureTarget creates the target volume, or recreates it if it was removed, and sets up the
// copier.
func (f *volumeCopy) ensureTarget(ctx context.Context, v *cluster.Volume) error {
	made, err := f.newVolume(v)
	if err != nil {
		return err
	}
	if err := f.checkTarget(ctx, v.DockerName); err != nil {
		return err
	}
	made.Labels[engine.LabelCopy] = v.Source
	made.Mark = engine.EffectiveMark(made.Labels, made.Mark)
	if err := f.Engine.EnsureVolume(ctx, made); err != nil {
		return fmt.Errorf("create volume %s: %w", v.DockerName, err)
	}
	// Notify the loop of the new volume now. A small volume may be copied completely before the
	// next volume listing, and the loop would then report it as missing.
	f.Containers.VolumesMade(time.Now(), []engine.Volume{made})
	if f.copier != nil {
		return nil
	}
	path, err := f.Data.VolumePath(ctx, v.DockerName)
	if err != nil {
		return fmt.Errorf("volume %s: %w", v.DockerName, err)
	}
	f.copier = f.Copies.NewCopier(v.Source, v.DockerName, path)
	return nil
}

// newVolume returns the engine definition for the destination volume of a copy. It is the same
// definition that starting a replica would use.
func (k *copyKeeper) newVolume(v *cluster.Volume) (engine.Volume, error) {
	r := cluster.Replica{Deployment: v.Deployment, Service: v.Service, Slot: v.Slot}
	if v.Unnamed() {
		made := engine.Volume{Name: v.DockerName, Labels: volumeLabels(k.cfg.Cluster, r)}
		made.Labels[engine.LabelTarget] = v.Target
		return made, nil
	}
	view := k.Views.View()
	for _, name := range slices.Concat([]string{v.Deployment}, slices.Sorted(maps.Keys(view.Deployments))) { // the deployment may have been renamed
		a := view.Deployments[name]
		for i := 0; a != nil && a.Desired != nil && i < len(a.Desired.Services); i++ {
			r.Deployment = name
			volumes := NamedVolumes(k.cfg.Cluster, r, a, &a.Desired.Services[i])
			if at := slices.IndexFunc(volumes, func(o Volume) bool { return o.Name == v.DockerName && (name == v.Deployment || !o.External) }); at >= 0 {
				return volumes[at].Volume, nil
			}
		}
	}
	return engine.Volume{}, fmt.Errorf("no accepted revision declares volume %s", v.DockerName)
}

// prepareTarget creates or checks the target volume and marks it as incomplete. It holds the
// volume's lock, so that no replica starts between the check and the mark.
//
// If the record asks for a final pass that has already succeeded, prepareTarget keeps the mark and
// returns true. This node's state may be behind, and the cluster may have made this copy the live copy.
func (f *volumeCopy) prepareTarget(ctx context.Context, v *cluster.Volume, mark engine.CopyMark) (complete bool, err error) {
	unlock, err := f.locks.lock(ctx, []string{v.DockerName})
	if err != nil {
		return false, err
	}
	defer unlock()
	if err := f.ensureTarget(ctx, v); err != nil {
		return false, err
	}
	old, err := f.Data.VolumeMark(ctx, v.DockerName)
	if err != nil {
		return false, fmt.Errorf("read the copy status of volume %s: %w", v.DockerName, err)
	}
	if v.Step == cluster.CopyLast && old.Copied && old.Generation == v.Generation {
		return true, nil
	}
	if err := f.Data.MarkVolume(ctx, v.DockerName, mark); err != nil {
		return false, fmt.Errorf("mark volume %s as an incomplete copy: %w", v.DockerName, err)
	}
	return false, nil
}

// pass copies the volume once. The volume is marked as incomplete until the last pass has
// succeeded.
func (f *volumeCopy) pass(ctx context.Context, v *cluster.Volume) (int64, error) {
	mark := engine.CopyMark{Generation: v.Generation, Partial: true}
	if complete, err := f.prepareTarget(ctx, v, mark); err != nil || complete {
		return v.Size, err
	}
	var done, all atomic.Int64
	telling, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f.reportProgress(telling, v, &done, &all) })
	size, err := f.copier.Pass(ctx, v.Generation, v.Step == cluster.CopyLast, func(d, a int64) { done.Store(d); all.Store(a) })
	stop()
	wg.Wait()
	if err != nil || v.Step != cluster.CopyLast {
		return size, err
	}
	mark.Copied = true
	if err := f.Data.MarkVolume(ctx, v.DockerName, mark); err != nil {
		return 0, fmt.Errorf("mark volume %s as complete: %w", v.DockerName, err)
	}
	return size, nil
}

// reportProgress periodically reports the progress of a pass to the cluster. It returns immediately
// once the copy is ready for its final pass, because the remaining passes are short.
func (k *copyKeeper) reportProgress(ctx context.Context, v *cluster.Volume, done, all *atomic.Int64) {
	if v.Step != cluster.CopyRuns {
		return
	}
	ticker := time.NewTicker(copyProgressInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if all.Load() > 0 {
			k.sendReport(ctx, &cluster.ReportCopy{Node: k.cfg.Node, DockerName: v.DockerName, Generation: v.Generation, Copied: done.Load(), Size: all.Load()})
		}
	}
}

// movesTo reports whether an accepted revision places a volume on the given node. An unnamed volume
// is placed with the named volumes of its service.
func movesTo(view *verified.View, v *cluster.Volume, node string) bool {
	if view == nil {
		return false
	}
	for name, a := range view.Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Services {
			s := &a.Desired.Services[i]
			owns := v.Unnamed() && name == v.Deployment && s.Name == v.Service &&
				v.DockerName == UnnamedName(cluster.Replica{Deployment: name, Service: s.Name, Slot: v.Slot}, v.Target)
			if slices.ContainsFunc(verified.VolumesOf(a.Desired, s),
				func(u verified.VolumeUse) bool { return u.Node == node && (owns || u.DockerName == v.DockerName) }) {
				return true
			}
		}
	}
	return false
}

// checkTarget checks that a move may overwrite this node's copy of a volume. The cluster's record
// of the move is not enough. No container may be able to write to the volume, and one of these
// conditions must hold:
//   - The volume is absent, empty or an incomplete copy.
//   - No replica has used the volume since it was restored or moved away.
//   - No replica has used the volume since a signed commit discarded it.
//
// The caller holds the volume's lock.
func (k *copyKeeper) checkTarget(ctx context.Context, engineName string) error {
	if err := k.Engine.FindVolume(ctx, engineName); errors.Is(err, engine.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("look up volume %s: %w", engineName, err)
	}
	if writer, _, err := k.writerOf(ctx, engineName); err != nil {
		return err
	} else if writer != "" {
		return fmt.Errorf("container %s on node %s can write to volume %s, which the move would overwrite", writer, k.cfg.Node, engineName)
	}
	mark, err := k.Data.VolumeMark(ctx, engineName)
	if err != nil {
		return fmt.Errorf("read the copy status of volume %s: %w", engineName, err)
	}
	giveUp := giveUpCommit(k.Views.View(), k.cfg.Node, engineName)
	if mark.Partial || mark.MovedAway || mark.Unused || giveUp != "" && giveUp != mark.UsedAfter {
		return nil
	}
	if path, err := k.Data.VolumePath(ctx, engineName); err == nil {
		if files, err := os.ReadDir(path); err == nil && len(files) == 0 {
			return nil
		}
	}
	existing := cluster.Volume{Node: k.cfg.Node, DockerName: engineName}
	return fmt.Errorf("volume %s on node %s holds data that was never moved away, and the move would overwrite it: to discard that data, %s",
		engineName, k.cfg.Node, verified.GiveUpAdvice(&existing, k.Views.View()))
}
