package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// executor carries out actions. Each runs in a goroutine of its own; what
// costs the engine's CPU takes a slot first, so that neither a slow pull nor a
// long grace period holds up a start, nor one deployment another. The loop sees to
// it that no two actions of one key run at once.
type executor struct {
	engine  Engine
	cfg     Config
	cluster string
	put     func(message)
	gate    Gate
	traffic Traffic
	rooms   *rooms
	prep    *preparer
	secrets *secretKeeper
	files   *fileKeeper
	lines   *lineKeeper
	saved   LogFiles      // nil: none are
	saves   chan struct{} // slots for saving long logs
	log     *slog.Logger
	starts  chan struct{} // slots for create and start
	stops   *shares       // for the time that containers take to end
	rest    *shares       // for all else that is about one container or volume
	volumes *volumeLocks
	data    DataEngine // nil: volumes are not copied
	scratch *scratch   // nil: no backup can be restored
	fence   *fence     // nil: no data may begin elsewhere
	state   State
	// volumesKnown brings a report on volumes into the state.
	volumesKnown func(context.Context, *cluster.ReportVolumes) error
	measuring    chan struct{} // the slot for what reads a disk
	wg           sync.WaitGroup
}

func newExecutor(a *Agent, put func(message)) *executor {
	secrets := newSecretKeeper(a.Keys, a.SecretFiles)
	x := &executor{
		engine:  a.Engine,
		cfg:     a.cfg,
		cluster: a.cfg.Cluster,
		volumes: &a.volumes,
		data:    a.Data,
		put:     put,
		gate:    a.Gate,
		state:   a.State,
		traffic: a.Traffic,
		rooms:   newRooms(),
		secrets: secrets,
		files:   newFileKeeper(a.Files),
		lines:   newLineKeeper(a.LastLines),
		saved:   a.SavedLogs,
		saves:   make(chan struct{}, savesAtOnce),
		log:     a.Log,
		prep: newPreparer(a.Engine, a.cfg, func(ctx context.Context, reference string) (*Account, error) {
			return secrets.account(ctx, a.Views, reference)
		}),
		starts: make(chan struct{}, a.cfg.Workers),
		stops:  newShares(4 * a.cfg.Workers),
		rest:   newShares(4 * a.cfg.Workers),

		volumesKnown: func(ctx context.Context, r *cluster.ReportVolumes) error { return a.Reporter.Volumes(ctx, r) },
		measuring:    make(chan struct{}, 1),
	}
	if a.Archive != nil && a.Data != nil {
		x.scratch = &scratch{executor: x, archive: a.Archive, data: a.Data, names: map[string]bool{}}
	}
	return x
}

// begin starts an action and returns what gives it up. run is the loop's
// context: what is shared between actions outlives each of them.
func (x *executor) begin(run context.Context, a action) context.CancelFunc {
	ctx, cancel := context.WithCancel(run)
	x.wg.Add(1)
	go func() {
		defer x.wg.Done()
		defer cancel()
		var d done
		switch a.kind {
		case actStart:
			d = x.start(ctx, run, a)
		case actLeave:
			d = x.leave(ctx, a)
		case actRemove:
			d = x.remove(ctx, run, a)
		case actAutopsy:
			d = x.autopsy(ctx, a)
		case actCheck:
			d = x.check(ctx, a)
		case actRecheck:
			d = x.recheck(ctx, a)
		case actMeasure:
			d = x.measure(ctx, a)
		case actDiscard:
			d.trouble = x.discard(ctx, a.volume.Engine)
		case actVolume:
			d.trouble = x.rest.do(ctx, a.volume.Deployment, func() error {
				return x.do(ctx, 0, func(ctx context.Context) error { return x.engine.RemoveVolume(ctx, a.volume.Engine) })
			})
		}
		d.action, d.givenUp = a, ctx.Err() != nil
		x.put(d)
	}()
	return cancel
}

// wait returns when every action and pull has ended.
func (x *executor) wait() {
	x.wg.Wait()
	x.prep.wg.Wait()
}

// start prepares, creates and starts a replica's container. It may be given up
// or die at any step: the next start finds the container by its name.
func (x *executor) start(ctx, run context.Context, a action) (d done) {
	x.put(progressed{key: a.key, progress: progress{phase: cluster.Preparing}})
	key := imageKey{
		reference: a.service.Container.Image,
		policy:    a.service.Container.PullPolicy,
		revision:  a.accepted.Revision,
	}
	img, err := x.prep.image(ctx, run, key)
	if err != nil {
		return x.ended(ctx, d, err)
	}
	d.digest = img.Digest
	unnamed := a.unnamedVolumes(x.cluster, img)
	volumes := append(volumesOf(x.cluster, a.replica, a.accepted, a.service), unnamed...)
	spec := containerSpec(x.cluster, a.replica, a.service, a.accepted)
	spec.mountUnnamed(unnamed)
	if a.joins != "" {
		spec.Labels[LabelJoins] = a.joins
	}
	err = errors.Join(spec.hooked(), x.findNetworks(ctx, a.attachments))
	if err == nil {
		err = x.checkSources(ctx, spec, desired.BindMount) // before a restore starts a container with them
	}
	if err == nil {
		err = x.prepareVolumes(ctx, &a, volumes)
	}
	if err == nil {
		err = x.checkSources(ctx, spec, desired.VolumeMount)
	}
	if err == nil && a.again && a.container == nil { // it may have to go on waiting, and needs none for that
		err = x.alone(ctx, &a, &spec, "")
	}
	if err == nil {
		err = x.attach(ctx, &a, &spec)
	}
	if err != nil {
		return x.ended(ctx, d, err)
	}
	err = x.do(ctx, 0, func(ctx context.Context) error { return x.secrets.provide(ctx, a, &spec) })
	if err == nil {
		err = x.files.provide(a, &spec)
	}
	if err != nil {
		return x.ended(ctx, d, errors.Join(err, x.secrets.drop(a.replica.ID)))
	}
	var id string
	var ran bool // before this start
	err = slot(ctx, x.starts, startSlot, func() error {
		var err error
		if id, ran, err = x.obtain(ctx, a, spec); err != nil {
			return err
		}
		d.touched = id
		x.put(progressed{key: a.key, progress: progress{phase: cluster.Starting, container: id}, digest: d.digest})
		if ran {
			return nil
		}
		if err := x.stillOpen(ctx, a.attachments, &spec); err != nil {
			return err
		}
		err = x.startAlone(ctx, &a, &spec, id)
		if wait := (*laterError)(nil); errors.As(err, &wait) {
			return err
		}
		return x.final(ctx, a.once(), "cannot start the container", err)
	})
	if err == nil && !ran {
		err = x.postStart(ctx, &a, id)
	}
	if errors.Is(err, ErrNotFound) { // what was prepared is gone
		x.prep.forgetImage(key)
	}
	d = x.ended(ctx, d, err)
	if ctx.Err() != nil && run.Err() == nil { // given up: the engine may go on with what it was asked for
		ctx, d.touched = run, spec.Name
	}
	if d.touched != "" {
		x.look(ctx, &d)
	}
	if img.ID != "" && d.container != nil && d.container.ImageID != "" && d.container.ImageID != img.ID {
		d.digest = d.container.ImageID // the tag was moved by hand in between
	}
	return d
}

// findNetworks looks for those networks of a start that are the node's own.
func (x *executor) findNetworks(ctx context.Context, attachments []attachment) error {
	for _, at := range attachments {
		if at.managed {
			continue
		}
		err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.FindNetwork(ctx, at.network) })
		if errors.Is(err, ErrNotFound) {
			return fmt.Errorf("network %s, which is external: %w; with `networks: {%s: {}}` in cluster.yaml it is made on every node that needs it", at.network, err, at.network)
		}
		if err != nil {
			return fmt.Errorf("network %s, which is external: %w", at.network, err)
		}
	}
	return nil
}

// obtain returns the replica's container: the one that an earlier start left,
// as far as it is whole, or a new one. ran reports that it was started before.
func (x *executor) obtain(ctx context.Context, a action, spec ContainerSpec) (id string, ran bool, err error) {
	if a.container != nil {
		id, ran, err = x.adopt(ctx, a, spec)
		if err != nil || id != "" {
			return id, ran, err
		}
	}
	for range 2 {
		id, err = call(ctx, x.cfg.CallTimeout, func(ctx context.Context) (string, error) { return x.engine.Create(ctx, spec) })
		if !errors.Is(err, ErrConflict) {
			return id, false, x.final(ctx, a.once(), "cannot create the container", err)
		}
		id, ran, err = x.adopt(ctx, a, spec)
		if err != nil || id != "" {
			return id, ran, err
		}
	}
	return "", false, fmt.Errorf("the name %s is taken and free in turns: %w", spec.Name, ErrConflict)
}

// adopt looks at the container that holds the replica's name. An empty id
// without an error says that the name is free now: what held it was ours, never
// ran, and was removed.
//
// A container that was only created is taken as it is once: the start that an
// earlier process asked for may still be under way. When a start of it has come
// to nothing, a new container has better chances: an engine that was restarted
// in the middle can hang for ever on the old one.
func (x *executor) adopt(ctx context.Context, a action, spec ContainerSpec) (id string, ran bool, err error) {
	c, err := call(ctx, x.cfg.CallTimeout, func(ctx context.Context) (Container, error) { return x.engine.Inspect(ctx, spec.Name) })
	if err != nil {
		return "", false, x.final(ctx, a.once(), "cannot look at container "+spec.Name, err)
	}
	for _, label := range []string{LabelCluster, LabelReplica, LabelSpec} {
		if c.Labels[label] != spec.Labels[label] {
			return "", false, &finalError{fmt.Errorf("the name %s is taken by container %s, which is not the replica's: remove or rename it",
				spec.Name, short(c.ID))}
		}
	}
	whole := len(c.Networks) == len(spec.Networks) || spec.Container.Isolation.Network != ""
	whole = whole && c.Labels[LabelJoins] == spec.Labels[LabelJoins]
	for _, at := range spec.Networks {
		_, ok := c.Networks[at.Network]
		whole = whole && ok
	}
	switch {
	case c.Status != StatusCreated && c.Status != StatusRemoving:
		return c.ID, true, nil
	case c.Status == StatusCreated && whole && !a.again:
		return c.ID, false, nil
	}
	err = x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Remove(ctx, c.ID) })
	if errors.Is(err, ErrConflict) {
		return c.ID, true, nil // that start has come through
	}
	return "", false, x.final(ctx, a.once(), "cannot replace container "+spec.Name, err)
}

// firstMoments is how long a program may take until it heeds the signal that ends it.
const firstMoments = 2 * time.Second

// remove stops a container if it runs and removes it. One that had ended may have begun again:
// a docker restart is an end and a start.
func (x *executor) remove(ctx, run context.Context, a action) (d done) {
	d = x.end(ctx, run, a, a.container.Status == StatusRunning || a.container.Status == StatusPaused)
	if errors.Is(d.trouble, ErrConflict) && pause(ctx, firstMoments) {
		d = x.end(ctx, run, a, true)
	}
	return d
}

func (x *executor) end(ctx, run context.Context, a action, running bool) (d done) {
	deployment := a.container.Labels[LabelDeployment]
	if running {
		x.preStop(ctx, &a)
		err := x.stops.do(ctx, deployment, func() error {
			return x.do(ctx, a.container.StopGrace, func(ctx context.Context) error { return x.engine.Stop(ctx, a.container.ID) })
		})
		if err != nil && !errors.Is(err, ErrNotFound) {
			d.trouble = fmt.Errorf("stop container: %w", err)
			return d
		}
	}
	err := x.rest.do(ctx, deployment, func() error {
		if a.container.Health == HealthUnhealthy {
			_, _ = x.keep(ctx, a.container.Labels[LabelReplica], a.container) // its end does not wait for that
		}
		x.saveLog(ctx, run, a.container)
		err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Remove(ctx, a.container.ID) })
		if err != nil {
			return fmt.Errorf("remove container: %w", err)
		}
		return nil
	})
	if err == nil || errors.Is(err, ErrNotFound) {
		d.gone, d.at = a.container.ID, time.Now()
		return d
	}
	d.trouble = err
	return d
}

// autopsy keeps the last lines of a container that ended. Why it did is put together by
// the loop, which knows the events.
func (x *executor) autopsy(ctx context.Context, a action) (d done) {
	err := x.rest.do(ctx, a.replica.Deployment, func() (err error) {
		d.kept, err = x.keep(ctx, a.replica.ID, a.container)
		return err
	})
	if errors.Is(err, ErrUnavailable) || ctx.Err() != nil {
		d.trouble = err
	}
	// A container that was removed meanwhile, or a log driver that cannot be
	// read, leaves the exit code.
	return d
}

// recheck looks whether a container's healthcheck has answered since, and has
// it taken up again when it has not. A paused container goes on.
func (x *executor) recheck(ctx context.Context, a action) (d done) {
	d.touched = a.container.ID
	d.trouble = x.rest.do(ctx, a.container.Labels[LabelDeployment], func() error {
		x.look(ctx, &d)
		c := d.container
		if c == nil || c.Status != a.container.Status || c.HealthDue.After(a.container.HealthDue) {
			return nil
		}
		if err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Recheck(ctx, a.container.ID) }); err != nil {
			return fmt.Errorf("take up the healthcheck again: %w", err)
		}
		d.touched = a.container.ID
		x.look(ctx, &d)
		return nil
	})
	return d
}

// check runs a container's healthcheck. What goes wrong with that is no trouble:
// the engine's own check decides.
func (x *executor) check(ctx context.Context, a action) (d done) {
	d.touched = a.container.ID
	d.trouble = x.rest.do(ctx, a.container.Labels[LabelDeployment], func() error {
		passed, err := call(ctx, checkTimeout, func(ctx context.Context) (bool, error) { return x.engine.Check(ctx, a.container.ID) })
		d.passed, d.hung = passed && err == nil, errors.Is(err, context.DeadlineExceeded)
		x.look(ctx, &d)
		return ctx.Err()
	})
	return d
}

// look inspects the container that a start made.
func (x *executor) look(ctx context.Context, d *done) {
	at := time.Now()
	c, err := call(ctx, inspectTimeout, func(ctx context.Context) (Container, error) { return x.engine.Inspect(ctx, d.touched) })
	switch {
	case err == nil:
		d.container, d.at, d.touched = &c, at, ""
	case errors.Is(err, ErrNotFound):
		d.gone, d.at, d.touched = d.touched, at, ""
	}
}

// ended sorts an error into what is final and what may be repeated.
func (x *executor) ended(ctx context.Context, d done, err error) done {
	var final *finalError
	var later *laterError
	switch {
	case err == nil:
	case errors.As(err, &final) && ctx.Err() == nil:
		d.outcome = &outcome{phase: cluster.Failed, reason: clip(clean(final.Error()), reasonBytes)}
	default:
		d.trouble = err
		if errors.As(err, &later) {
			d.retryAt, d.writer = later.at, later.writer
		}
	}
	return d
}

// final marks a refusal of the engine, or its silence, as the replica's end. It
// is none when the engine is going away: then it refuses anything. Nor is silence for what
// runs once: nothing would follow it, and under its name it cannot run twice.
func (x *executor) final(ctx context.Context, once bool, what string, err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%s: %w", what, err)
	silent := errors.Is(err, context.DeadlineExceeded)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrUnavailable) && !silent || ctx.Err() != nil {
		return err
	}
	if silent {
		err = fmt.Errorf("%s: the engine did not do it within %v", what, x.cfg.CallTimeout)
	}
	if silent && once {
		return err
	}
	if _, away := call(ctx, x.cfg.CallTimeout, x.engine.Info); away != nil {
		return errors.Join(err, away)
	}
	return &finalError{err}
}

// do bounds one call of the engine that returns only an error.
func (x *executor) do(ctx context.Context, grace time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, x.cfg.CallTimeout+grace)
	defer cancel()
	return f(ctx)
}
