package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Copies gets the files of volumes from other nodes.
type Copies interface {
	// Follow begins to copy a volume of another node into a directory of this one, without doing
	// anything yet.
	Follow(node, volume, into string) Follower
}

// Follower copies one volume in passes, one at a time. Each costs what has changed since the one
// before. What is in the directory after one that failed is no copy.
type Follower interface {
	// Pass makes one. last says that nobody may write any more; then the source answers
	// only once nobody does. told is called often, with the bytes that are there and those that
	// there are.
	Pass(ctx context.Context, generation uint64, last bool, told func(done, all int64)) (size int64, err error)
}

const (
	// copyClose is how long a pass may take that is the last but one: the service will stand still
	// for about as long.
	copyClose = 5 * time.Second
	// copyPasses is after how many passes a volume that changes faster than it is copied counts as
	// close all the same.
	copyPasses = 10
	// copyTell is the time between two words on how far a copy is.
	copyTell = 10 * time.Second
	// copyAgain is how long a copy that waits for the others of its service stays fresh.
	copyAgain = time.Minute
	// copyPatience bounds the time between attempts for which a service stands still.
	copyPatience = 15 * time.Minute
)

// copyKeeper copies the volumes that move to this node, as their records say.
type copyKeeper struct {
	*Agent
	put   func(message)
	wg    sync.WaitGroup
	ended chan struct{} // holds a token when one has ended, which may have to begin again

	mu   sync.Mutex      // guards the field below
	busy map[string]bool // by the engine's name
}

// newCopyKeeper returns nil where there is nothing to copy with.
func newCopyKeeper(a *Agent, put func(message)) *copyKeeper {
	if a.Copies == nil || a.Data == nil {
		return nil
	}
	return &copyKeeper{Agent: a, put: put, ended: make(chan struct{}, 1), busy: map[string]bool{}}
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
			if v.Follows() && k.record(v.Engine) != nil {
				k.begin(ctx, v.Engine)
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

func (k *copyKeeper) begin(ctx context.Context, engine string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.busy[engine] {
		return
	}
	k.busy[engine] = true
	k.wg.Go(func() {
		k.follow(ctx, engine)
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.busy, engine)
		select {
		case k.ended <- struct{}{}:
		default:
		}
	})
}

// record is that of a volume which this node copies; nil when it does not, or when its own view
// names no such move.
func (k *copyKeeper) record(engine string) *cluster.Volume {
	snapshot := k.State.Read()
	for _, v := range snapshot.VolumesOnNode(k.cfg.Node) {
		if v.Engine == engine && v.Follows() && movesTo(k.Views.View().InForce(snapshot.DeploymentStatuses()), &v, k.cfg.Node) {
			return &v
		}
	}
	return nil
}

// following is one volume that is being copied.
type following struct {
	*copyKeeper
	engine   string
	source   string // that follower copies from
	follower Follower
	passes   int
	failures int
	broken   int       // how often the last difference could not be copied
	fresh    time.Time // when a pass was last close
}

// follow copies one volume until it is whole, or until nobody wants that any more.
func (k *copyKeeper) follow(ctx context.Context, engine string) {
	f := &following{copyKeeper: k, engine: engine}
	for {
		changed := k.State.Changed()
		v := k.record(engine)
		if v == nil || ctx.Err() != nil {
			return
		}
		wait, failed := copyAgain, false
		switch again := time.Until(f.fresh.Add(copyAgain)); {
		case v.Step == cluster.CopyWhole:
		case v.Step == cluster.CopyReady && again > 0:
			wait = again
		default:
			wait, failed = f.advance(ctx, v)
		}
		if wait == 0 {
			continue
		}
		if failed {
			changed = nil
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// advance makes one pass and tells what came of it. It returns how long to wait before the next, and
// whether that is because it failed.
func (f *following) advance(ctx context.Context, v *cluster.Volume) (wait time.Duration, failed bool) {
	if v.Source != f.source {
		f.follower, f.source, f.passes = nil, v.Source, 0
	}
	r := &cluster.ReportCopy{Node: f.cfg.Node, Engine: f.engine, Generation: v.Generation, Copied: v.Copied, Size: v.Size}
	began, last := time.Now(), v.Step == cluster.CopyLast
	size, err := f.pass(ctx, v)
	f.passes++
	switch {
	case ctx.Err() != nil:
		return 0, true
	case err != nil && last: // the service has stood still for nothing
		r.Problem = problemText(err)
		wait = min(time.Minute<<min(f.broken, 10), copyPatience)
		f.broken++
	case err != nil:
		r.Problem = problemText(err)
		wait = min(f.cfg.BackoffMin<<min(f.failures, 10), f.cfg.BackoffMax)
		f.failures++
	case last:
		r.Step, r.Copied, r.Size = cluster.CopyWhole, size, size
	default:
		f.failures, r.Copied, r.Size = 0, size, size
		if time.Since(began) <= copyClose || f.passes >= copyPasses {
			r.Step, f.fresh = cluster.CopyReady, time.Now()
		}
	}
	if r.Step == v.Step && r.Problem == v.Problem && !sizeDiffers(r.Size, v.Size) {
		return wait, err != nil // nothing is new
	}
	if !f.tell(ctx, r) && wait == 0 {
		return f.cfg.BackoffMin, false
	}
	return wait, err != nil
}

// tell has the cluster know how far a copy is, and reports whether it does.
func (k *copyKeeper) tell(ctx context.Context, r *cluster.ReportCopy) bool {
	ctx, cancel := context.WithTimeout(ctx, k.cfg.CallTimeout)
	defer cancel()
	if r.Problem != "" {
		k.Log.Warn("a volume could not be copied to this node", "volume", r.Engine, "error", r.Problem)
	}
	err := k.Reporter.Copy(ctx, r)
	if err != nil && !errors.Is(err, cluster.ErrConflict) { // that is about another attempt by now
		k.Log.Warn("the cluster was not told of a copy", "volume", r.Engine, "error", err)
	}
	return err == nil
}

// open makes the volume that the copy goes into, also when somebody removed it meanwhile.
func (f *following) open(ctx context.Context, v *cluster.Volume) error {
	made, err := f.newVolume(v)
	if err != nil {
		return err
	}
	if err := f.checkTarget(ctx, v.Engine); err != nil {
		return err
	}
	made.Labels[LabelCopy] = v.Source
	made.Mark = MarkOf(made.Labels, made.Mark)
	if err := f.Engine.EnsureVolume(ctx, made); err != nil {
		return fmt.Errorf("make volume %s: %w", v.Engine, err)
	}
	// A small one may be whole before the engine is asked again what it has, and must not
	// pass for gone then.
	f.put(volumesMade{at: time.Now(), volumes: []Volume{made}})
	if f.follower != nil {
		return nil
	}
	path, err := f.Data.VolumePath(ctx, v.Engine)
	if err != nil {
		return fmt.Errorf("volume %s: %w", v.Engine, err)
	}
	f.follower = f.Copies.Follow(v.Source, v.Engine, path)
	return nil
}

// newVolume is the volume as a start would make it.
func (k *copyKeeper) newVolume(v *cluster.Volume) (Volume, error) {
	r := cluster.Replica{Deployment: v.Deployment, Service: v.Service, Slot: v.Slot}
	if v.Unnamed() {
		made := Volume{Name: v.Engine, Labels: volumeLabels(k.cfg.Cluster, r)}
		made.Labels[LabelTarget] = v.Target
		return made, nil
	}
	if a := k.Views.View().Deployments[v.Deployment]; a != nil && a.Desired != nil {
		for i := range a.Desired.Services {
			volumes := volumesOf(k.cfg.Cluster, r, a, &a.Desired.Services[i])
			if at := slices.IndexFunc(volumes, func(o Volume) bool { return o.Name == v.Engine }); at >= 0 {
				return volumes[at], nil
			}
		}
	}
	return Volume{}, fmt.Errorf("no accepted file of deployment %s has the volume %s", v.Deployment, v.Engine)
}

// prepareTarget creates or checks the target volume and marks it as incomplete. It holds the volume's
// lock, so that no replica starts between the check and the mark.
func (f *following) prepareTarget(ctx context.Context, v *cluster.Volume, mark CopyMark) error {
	unlock, err := f.volumes.lock(ctx, []string{v.Engine})
	if err != nil {
		return err
	}
	defer unlock()
	if err := f.open(ctx, v); err != nil {
		return err
	}
	if err := f.Data.MarkVolume(ctx, v.Engine, mark); err != nil {
		return fmt.Errorf("mark volume %s as a copy: %w", v.Engine, err)
	}
	return nil
}

// pass copies the volume once. The volume is marked as incomplete until the last pass has succeeded.
func (f *following) pass(ctx context.Context, v *cluster.Volume) (int64, error) {
	mark := CopyMark{Generation: v.Generation, Partial: true}
	if err := f.prepareTarget(ctx, v, mark); err != nil {
		return 0, err
	}
	var done, all atomic.Int64
	telling, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f.tellProgress(telling, v, &done, &all) })
	size, err := f.follower.Pass(ctx, v.Generation, v.Step == cluster.CopyLast, func(d, a int64) { done.Store(d); all.Store(a) })
	stop()
	wg.Wait()
	if err != nil || v.Step != cluster.CopyLast {
		return size, err
	}
	mark.Whole = true
	if err := f.Data.MarkVolume(ctx, v.Engine, mark); err != nil {
		return 0, fmt.Errorf("mark volume %s as whole: %w", v.Engine, err)
	}
	return size, nil
}

// tellProgress says from time to time how far the first pass is. Later ones are short.
func (k *copyKeeper) tellProgress(ctx context.Context, v *cluster.Volume, done, all *atomic.Int64) {
	if v.Step != cluster.CopyRuns {
		return
	}
	ticker := time.NewTicker(copyTell)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if all.Load() > 0 {
			k.tell(ctx, &cluster.ReportCopy{Node: k.cfg.Node, Engine: v.Engine, Generation: v.Generation, Copied: done.Load(), Size: all.Load()})
		}
	}
}

// movesTo reports whether an accepted file names a node for a volume, or for the volumes of the
// service that has it unnamed.
func movesTo(view *cluster.View, v *cluster.Volume, node string) bool {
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
				v.Engine == unnamedName(cluster.Replica{Deployment: name, Service: s.Name, Slot: v.Slot}, v.Target)
			if slices.ContainsFunc(cluster.VolumesOf(a.Desired, s), func(u cluster.VolumeUse) bool { return u.Node == node && (owns || u.Engine == v.Engine) }) {
				return true
			}
		}
	}
	return false
}

// arrivingWith lists the specs that come to this node with their data.
func (in *input) arrivingWith(view *cluster.View) map[imageKey]bool {
	found := map[imageKey]bool{}
	for i := range in.records {
		v := &in.records[i]
		if !v.Follows() {
			continue
		}
		for _, a := range view.Deployments {
			if a.Desired == nil {
				continue
			}
			for k := range a.Desired.Services {
				s := &a.Desired.Services[k]
				if slices.ContainsFunc(cluster.VolumesOf(a.Desired, s), func(u cluster.VolumeUse) bool { return u.Engine == v.Engine }) {
					found[imageKeyOf(s, a)] = true
				}
			}
		}
	}
	return found
}

func imageKeyOf(s *desired.Service, a *cluster.Accepted) imageKey {
	return imageKey{s.Container.Image, s.Container.PullPolicy, a.Revision}
}
