package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// DataEngine is what backups and copies need of an engine beside Engine.
type DataEngine interface {
	// VolumePath is where the files of a volume are on this node. ErrNotFound: there is no such
	// volume. Any other error says why they cannot be seen.
	VolumePath(ctx context.Context, name string) (string, error)
	// VolumeMark reads, and MarkVolume writes, what a volume is a copy of. It goes with the volume.
	VolumeMark(ctx context.Context, name string) (CopyMark, error)
	MarkVolume(ctx context.Context, name string, mark CopyMark) error
	// Pause freezes a container, and Unpause lets it go on; one that does is left alone.
	Pause(ctx context.Context, id string) error
	Unpause(ctx context.Context, id string) error
	// Pipe runs a command in a container, with its input and output, either of which may be
	// nil. It returns the exit status and the end of what was written to standard error.
	Pipe(ctx context.Context, id string, command []string, in io.Reader, out io.Writer) (status int, problems string, err error)
}

// backupKeeper makes the backups of the volumes that this node has, and of what it has of the
// cluster, by its own clock: whoever leads has no part in it.
type backupKeeper struct {
	*Agent
	scratch *scratch

	wg    sync.WaitGroup
	ended chan struct{} // holds a token when a run has ended

	mu   sync.Mutex                  // guards the fields below
	busy map[string]bool             // by backupRun.lane: whether a run is under way
	last map[DataName]cluster.Backup // what came of the runs of this process
}

// newBackupKeeper returns nil where there is nothing to make backups with.
func newBackupKeeper(a *Agent, x *executor) *backupKeeper {
	if a.Archive == nil || a.Data == nil {
		return nil
	}
	return &backupKeeper{
		Agent: a, scratch: x.scratch, ended: make(chan struct{}, 1), busy: map[string]bool{}, last: map[DataName]cluster.Backup{},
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
		if at := k.begin(ctx); !at.IsZero() {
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

// begin starts the runs that are due, and returns when to look again by the clock alone.
func (k *backupKeeper) begin(ctx context.Context) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	due, wake := dueBackups(k.lookLocked())
	for i := range due {
		r := &due[i]
		if k.busy[r.lane()] {
			continue // its end wakes
		}
		if k.scratch.fence.bars([]string{r.engine}) != "" { // its data may be elsewhere by now
			if again := time.Now().Add(fenceLook); wake.IsZero() || again.Before(wake) {
				wake = again
			}
			continue
		}
		k.busy[r.lane()] = true
		k.wg.Add(1)
		go func() {
			defer k.wg.Done()
			k.finish(ctx, r, k.make(ctx, r))
		}()
	}
	return wake
}

// finish notes what came of a run, and has the cluster know.
func (k *backupKeeper) finish(ctx context.Context, r *backupRun, b cluster.Backup) {
	if ctx.Err() == nil {
		if b.Problem+b.Unproved != "" {
			k.Log.Error("a backup needs a look", "volume", r.name.String(), "target", r.target.Name, "problem", b.Problem, "unproved", b.Unproved)
		}
		report, cancel := context.WithTimeout(ctx, time.Minute)
		if err := k.Reporter.Backup(report, &cluster.ReportBackup{Node: k.cfg.Node, Engine: r.engine, Backup: b}); err != nil {
			k.Log.Warn("the cluster was not told of a backup", "volume", r.name.String(), "error", err)
		}
		cancel()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if ctx.Err() == nil {
		k.last[r.name] = b
	}
	delete(k.busy, r.lane())
	select {
	case k.ended <- struct{}{}:
	default:
	}
}

// make makes one backup, removes those that are not kept any more, and proves it where that is
// due.
func (k *backupKeeper) make(ctx context.Context, r *backupRun) cluster.Backup {
	b := r.before
	b.Deployment, b.Volume, b.Target = r.name.Deployment, r.name.Volume, r.target.Name
	b.Began, b.Problem = time.Now(), ""
	saved, err := k.save(ctx, r)
	if err != nil {
		b.Problem, b.Ended = problemText(err), time.Now()
		return b
	}
	b.Saved, b.Size, b.Added = saved.At, saved.Size, saved.Added
	if ahead(b.Proved, saved.At) {
		b.Proved = time.Time{}
	}
	all, err := k.Archive.List(ctx, r.target, r.name)
	if err != nil {
		b.Problem = problemText(fmt.Errorf("it was made, and is not in the list: %w", err))
	} else {
		own := slices.DeleteFunc(slices.Clone(all), func(one SavedData) bool { return one.Cluster != saved.Cluster })
		expired := expiredBackups(r.volume.Backup.Keep, own, time.Now())
		if err := k.Archive.Remove(ctx, r.target, expired); err != nil {
			b.Problem = problemText(fmt.Errorf("it was made, and the old ones stay: %w", err))
		} else {
			all = slices.DeleteFunc(all, func(one SavedData) bool { return slices.Contains(expired, one.ID) })
		}
	}
	var times []time.Time
	unproved := 0
	for _, one := range all {
		times = append(times, one.At)
		if one.At.After(b.Proved) {
			unproved++
		}
	}
	b.Keep(times)
	due, prove := unproved >= r.volume.Backup.Every, k.scratch.prove
	if r.ofState() {
		due, prove = saved.At.Sub(b.Proved) >= proveStateEvery, k.proveState
	}
	if due || b.Unproved != "" {
		if b.Unproved = problemText(prove(ctx, r, &saved)); b.Unproved == "" {
			b.Proved = saved.At
		}
	}
	b.Ended = time.Now()
	return b
}

func problemText(err error) string {
	if err == nil {
		return ""
	}
	return clip(clean(err.Error()), reasonBytes)
}

// save reads the data and keeps it.
func (k *backupKeeper) save(ctx context.Context, r *backupRun) (SavedData, error) {
	if r.ofState() {
		return k.saveState(ctx, r)
	}
	if r.volume.Backup.Dump != nil {
		return k.dump(ctx, r)
	}
	path, err := k.Data.VolumePath(ctx, r.engine)
	if err != nil {
		return SavedData{}, fmt.Errorf("volume %s: %w", r.engine, err)
	}
	saved, err := k.Archive.Save(ctx, r.target, r.name, Contents{Directory: path, Draft: r.volume.Backup.Pause})
	if err != nil || !r.volume.Backup.Pause {
		return saved, err
	}
	// Most of it is there now, so that its writers stand still for the rest alone.
	thaw, err := k.freeze(ctx, r.engine)
	defer thaw()
	if err != nil {
		return saved, err
	}
	added := saved.Added
	saved, err = k.Archive.Save(ctx, r.target, r.name, Contents{Directory: path})
	saved.Added += added
	return saved, err
}

// freeze pauses the replicas that can write to a volume. What it returns lets them go on,
// whatever became of the caller.
func (k *backupKeeper) freeze(ctx context.Context, volume string) (thaw func(), err error) {
	var frozen []Container
	thaw = func() {
		for _, c := range frozen {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), k.cfg.CallTimeout)
			if err := k.Data.Unpause(ctx, c.ID); err != nil && !errors.Is(err, ErrNotFound) {
				k.Log.Error("a container stays frozen until somebody looks", "container", c.Name, "error", err)
			}
			cancel()
			k.scratch.put(frozenChanged{c.Labels[LabelReplica], false})
		}
	}
	all, err := k.Engine.Mounted(ctx)
	if err != nil {
		return thaw, fmt.Errorf("ask who has the volume: %w", err)
	}
	for _, c := range all {
		if c.Status != StatusRunning || !c.writesTo(volume) {
			continue
		}
		k.scratch.put(frozenChanged{c.Labels[LabelReplica], true})
		frozen = append(frozen, c)
		if err := k.Data.Pause(ctx, c.ID); err != nil {
			return thaw, fmt.Errorf("pause %s: %w", c.Name, err)
		}
	}
	return thaw, nil
}

func (c *Container) writesTo(volume string) bool {
	for _, m := range c.Mounts {
		if m.Volume == volume && m.Writable {
			return true
		}
	}
	return false
}

// dump keeps what a command of the running service prints.
func (k *backupKeeper) dump(ctx context.Context, r *backupRun) (SavedData, error) {
	all, err := k.Engine.Mounted(ctx)
	if err != nil {
		return SavedData{}, fmt.Errorf("look for the containers of %s: %w", r.volume.Backup.Service, err)
	}
	id := ""
	for _, c := range all {
		if c.Status == StatusRunning && c.Labels[LabelCluster] == k.cfg.Cluster && c.Labels[LabelDeployment] == r.name.Deployment && c.Labels[LabelService] == r.volume.Backup.Service {
			id = c.ID
		}
	}
	if id == "" {
		return SavedData{}, fmt.Errorf("service %s does not run here, and so cannot dump its data", r.volume.Backup.Service)
	}
	if c, err := call(ctx, k.cfg.CallTimeout, func(ctx context.Context) (Container, error) { return k.Engine.Inspect(ctx, id) }); err != nil {
		return SavedData{}, fmt.Errorf("look at the container of %s: %w", r.volume.Backup.Service, err)
	} else if c.Health == HealthStarting || c.Health == HealthUnhealthy {
		return SavedData{}, fmt.Errorf("service %s is not healthy, and so cannot dump its data", r.volume.Backup.Service)
	}
	d := &dump{run: func(out io.Writer) error {
		status, problems, err := k.Data.Pipe(ctx, id, r.volume.Backup.Dump, nil, out)
		return commandError(r.volume.Backup.Dump, status, problems, err)
	}}
	d.PipeReader, d.writer = io.Pipe()
	defer func() { _ = d.Close() }() // it cannot fail
	return k.Archive.Save(ctx, r.target, r.name, Contents{Stream: d})
}

// dump is what a command prints, which begins with the first Read: what was written before the
// backup was begun is in it.
type dump struct {
	*io.PipeReader
	run    func(io.Writer) error
	writer *io.PipeWriter
	begin  sync.Once
}

func (d *dump) Read(p []byte) (int, error) {
	d.begin.Do(func() {
		go func() { d.writer.CloseWithError(d.run(d.writer)) }() // ends when the reader is closed
	})
	return d.PipeReader.Read(p)
}
