package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// executor runs each action in its own goroutine. Steps that load the engine first acquire a
// semaphore. The semaphores are separate, so that a slow pull or a long grace period does not delay
// starts, and one deployment does not delay another. The loop ensures that actions with the same
// key never overlap.
type executor struct {
	cutover      cutoverGate
	engine       engine.Engine
	cfg          Config
	cluster      string
	put          func(message)
	gate         Gate
	traffic      Traffic
	bridges      *bridgeAllocator
	images       *images.Manager
	secrets      *secretKeeper
	files        *fileKeeper
	lines        *lineKeeper
	saved        LogFiles
	saves        chan struct{} // semaphore for saving long logs
	log          *slog.Logger
	starts       chan struct{}      // semaphore for create and start
	stops        *deploymentLimiter // limits concurrent stops
	others       *deploymentLimiter // limits all other operations on a container or volume
	commands     *commandHistory
	data         *protection.Keeper
	host         engine.HostPaths
	checkedPaths sync.Map // the host paths that have passed checkHostPaths
	state        State
	measuring    chan struct{} // semaphore for measuring volumes
	wg           sync.WaitGroup
}

func newExecutor(a *Agent, put func(message)) *executor {
	secrets := newSecretKeeper(a.Keys, a.SecretFiles)
	return &executor{
		cutover:  cutoverGate{store: a.AwaitedProjects},
		engine:   a.Engine,
		cfg:      a.cfg,
		cluster:  a.cfg.Cluster,
		commands: &a.commands,
		data:     a.data,
		put:      put,
		host:     a.HostPaths,
		gate:     a.Gate,
		state:    a.State,
		traffic:  a.Traffic,
		bridges:  newBridgeAllocator(),
		secrets:  secrets,
		files:    newFileKeeper(a.Files),
		lines:    newLineKeeper(a.LastLines),
		saved:    a.SavedLogs,
		saves:    make(chan struct{}, maxConcurrentSaves),
		log:      a.Log,
		images:   newImageManager(a, secrets, put),
		starts:   make(chan struct{}, a.cfg.Workers),
		stops:    newDeploymentLimiter(4 * a.cfg.Workers),
		others:   newDeploymentLimiter(4 * a.cfg.Workers),

		measuring: make(chan struct{}, 1),
	}
}

func newImageManager(a *Agent, secrets *secretKeeper, put func(message)) *images.Manager {
	account := func(ctx context.Context, reference string) (*engine.Account, error) {
		if account, err := a.HelperAccount(ctx, reference); account != nil || err != nil {
			return account, err
		}
		return secrets.account(ctx, a.Views, reference)
	}
	return images.New(images.Deps{
		Engine: a.Engine, Store: a.Images, Digests: a.Digests, Pulled: a.Pulled, SpecImages: a.SpecImages,
		Account: account, Hint: a.HelperHint, Views: a.Views, Ready: a.Ready, Log: a.Log,
		CheckDisk: a.checkDisk, CheckEngine: a.checkEngine,
		ReadState:      func() images.Snapshot { return a.State.Read() },
		ReportPressure: func(p images.DiskPressure) { put(diskPressure{reason: p.Reason, exhausted: p.Exhausted}) },
	}, images.Config{
		Node: a.cfg.Node, CallTimeout: a.cfg.CallTimeout, PullTimeout: a.cfg.PullTimeout, KeepImages: a.cfg.KeepImages,
		BackoffMin: a.cfg.BackoffMin, BackoffMax: a.cfg.BackoffMax,
	})
}

// begin starts an action and returns a function that cancels it. The parameter run is the loop's
// context. Work that is shared between actions, such as an image pull, outlives the action and
// stops only when that context is done.
func (x *executor) begin(run context.Context, a action) context.CancelFunc {
	ctx, cancel := context.WithCancel(run)
	x.wg.Go(func() {
		defer cancel()
		var d actionResult
		switch a.kind {
		case actStart:
			d = x.start(ctx, run, a)
		case actDrain:
			d = x.drain(ctx, a)
		case actRemove:
			d = x.remove(ctx, run, a)
		case actSaveExitLogs:
			d = x.saveExitLogs(ctx, a)
		case actCheck:
			d = x.check(ctx, a)
		case actRecheck:
			d = x.recheck(ctx, a)
		case actConnect:
			d = x.connect(ctx, a)
		case actMeasure:
			d = x.measure(ctx, a)
		case actDiscard:
			d.err = x.discard(ctx, a.volume.DockerName)
		case actRemoveVolume:
			d.err = x.others.do(ctx, a.volume.Deployment, func() error {
				return x.do(ctx, 0, func(ctx context.Context) error { return x.engine.RemoveVolume(ctx, a.volume.DockerName) })
			})
		}
		d.action, d.cancelled = a, ctx.Err() != nil
		x.put(d)
	})
	return cancel
}

// wait returns when every action and pull has ended.
func (x *executor) wait() {
	x.wg.Wait()
	x.images.Wait()
}

// start prepares, creates and starts a replica's container. It is safe to cancel or crash at any
// step, because the next start finds the container by name.
func (x *executor) start(ctx, run context.Context, a action) (d actionResult) {
	x.put(startProgress{key: a.key, progress: progress{phase: cluster.Preparing}})
	key, img, err := x.images.Choose(ctx, run, images.Start{
		Replica: a.replica.ID, Deployment: a.replica.Deployment, Revision: a.accepted.Revision, Service: a.service,
		IsRestart: a.resumes || a.replica.Restarts.Count > 0, KeepImage: a.keepImage,
	})
	if err == nil {
		err = x.checkReplacedProject(ctx, &a) // after the pull, which would add to the downtime
	}
	if err != nil {
		return x.withError(ctx, d, err)
	}
	d.digest = img.Digest
	unnamed := a.unnamedVolumes(x.cluster, img)
	volumes := append(protection.NamedVolumes(x.cluster, a.replica, a.accepted, a.service), unnamed...)
	spec := containerSpec(x.cluster, a.replica, a.service, a.accepted)
	spec.Container.Image = x.images.ContainerImage(ctx, key, img)
	mountUnnamed(&spec, unnamed)
	a.applyCommand(&spec, unnamed)
	if a.joins != "" {
		spec.Labels[engine.LabelJoins] = a.joins
	}
	err = errors.Join(setPreStopLabel(&spec), x.findNetworks(ctx, a.attachments))
	if err == nil {
		err = x.checkSources(ctx, spec, desired.BindMount) // check first, because a restore may start a container with these mounts
	}
	if err == nil {
		err = x.prepareVolumes(ctx, &a, volumes)
	}
	if err == nil {
		err = x.checkSources(ctx, spec, desired.VolumeMount)
	}
	if err == nil && (a.retry && a.container == nil || a.resumes) { // a retry may have to keep waiting, so check before creating a container
		err = x.checkSoleWriter(ctx, &a, &spec, "")
	}
	if err == nil {
		err = x.attach(ctx, &a, &spec)
	}
	if err != nil {
		return x.withError(ctx, d, err)
	}
	if err := x.completeSpec(ctx, &a, &spec); err != nil {
		return x.withError(ctx, d, errors.Join(err, x.secrets.drop(a.replica.ID)))
	}
	var id string
	var ran bool // the container was already started
	err = withSemaphore(ctx, x.starts, maxStartHold, func() error {
		var err error
		if id, ran, err = x.ensureContainer(ctx, a, spec); err != nil {
			return err
		}
		d.touched = id
		x.put(startProgress{key: a.key, progress: progress{phase: cluster.Starting, container: id}, digest: d.digest})
		if ran {
			return nil
		}
		if err := x.confirmNetworks(ctx, a.attachments, &spec); err != nil {
			return err
		}
		err = x.startAsSoleWriter(ctx, &a, &spec, id)
		if _, isDelayed := errors.AsType[*retry.AfterError](err); isDelayed {
			return err
		}
		return x.classifyEngineError(ctx, "cannot start the container", err)
	})
	if err == nil && !ran {
		x.resetUDPFlows(&spec)
		err = x.postStart(ctx, &a, id)
	}
	if errors.Is(err, engine.ErrNotFound) { // the image, or something else that was prepared, has disappeared
		x.images.Forget(key)
	}
	d = x.withError(ctx, d, err)
	if ctx.Err() != nil && run.Err() == nil { // cancelled, but the engine may still complete the request
		ctx, d.touched = run, spec.Name
	}
	if d.touched != "" {
		x.inspectTouched(ctx, &d)
	}
	if img.ID != "" && d.container != nil && d.container.ImageID != "" && d.container.ImageID != img.ID {
		d.digest = d.container.ImageID // the tag was changed manually after the image was resolved
	}
	return d
}

// resetUDPFlows lets the clients of a published UDP port reach a container that has just started.
func (x *executor) resetUDPFlows(spec *engine.ContainerSpec) {
	if resetter, ok := x.engine.(engine.FlowResetter); ok {
		if err := resetter.ResetUDPFlows(spec.Container.Ports); err != nil {
			x.log.Warn("clients that keep their UDP socket may not reach the new container", "container", spec.Name, "error", err)
		}
	}
}

// findNetworks checks that the external networks among attachments exist.
func (x *executor) findNetworks(ctx context.Context, attachments []attachment) error {
	for _, at := range attachments {
		if at.managed {
			continue
		}
		err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.FindNetwork(ctx, at.network) })
		if errors.Is(err, engine.ErrNotFound) {
			return fmt.Errorf("external network %s: %w; to create it on every node that needs it, add `networks: {%s: {}}` to cluster.yaml", at.network, err, at.network)
		}
		if err != nil {
			return fmt.Errorf("external network %s: %w", at.network, err)
		}
	}
	return nil
}

// ensureContainer returns the ID of the replica's container. It reuses a complete container from an
// earlier start, or creates a container. The result ran is true if the container had already been
// started.
func (x *executor) ensureContainer(ctx context.Context, a action, spec engine.ContainerSpec) (id string, ran bool, err error) {
	if a.container != nil {
		id, ran, err = x.adopt(ctx, a, spec)
		if err != nil || id != "" {
			return id, ran, err
		}
	}
	for range 2 {
		id, err = engine.Call(ctx, x.cfg.CallTimeout+a.engineGrace(), func(ctx context.Context) (string, error) { return x.engine.Create(ctx, spec) })
		if !errors.Is(err, engine.ErrConflict) {
			return id, false, x.classifyEngineError(ctx, "cannot create the container", err)
		}
		id, ran, err = x.adopt(ctx, a, spec)
		if err != nil || id != "" {
			return id, ran, err
		}
	}
	return "", false, fmt.Errorf("cannot create container %s, because other containers keep taking its name: %w", spec.Name, engine.ErrConflict)
}

// adopt inspects the container that has the replica's name, and returns its ID if the container can
// be used. If the container belongs to the replica but is unusable, adopt removes it and returns ""
// and a nil error.
//
// On the first attempt, a container in the created state is reused, because an earlier agent
// process may already have asked the engine to start it. After a failed attempt, the container is
// replaced, because an engine that restarted during a start can hang on that container forever.
func (x *executor) adopt(ctx context.Context, a action, spec engine.ContainerSpec) (id string, ran bool, err error) {
	c, err := engine.Call(ctx, x.cfg.CallTimeout, func(ctx context.Context) (engine.Container, error) { return x.engine.Inspect(ctx, spec.Name) })
	if err != nil {
		return "", false, x.classifyEngineError(ctx, "cannot inspect container "+spec.Name, err)
	}
	for _, label := range []string{engine.LabelCluster, engine.LabelReplica, engine.LabelSpec} {
		if c.Labels[label] != spec.Labels[label] {
			return "", false, &retry.FinalError{Err: fmt.Errorf("the container name %s is taken by container %.12s, which does not belong to this replica: "+
				"remove or rename that container",
				spec.Name, c.ID)}
		}
	}
	whole := len(c.Networks) == len(spec.Networks) || spec.Container.Isolation.Network != ""
	whole = whole && c.Labels[engine.LabelJoins] == spec.Labels[engine.LabelJoins]
	for _, at := range spec.Networks {
		_, ok := c.Networks[at.Network]
		whole = whole && ok
	}
	switch {
	case a.resumes && c.Status == engine.StatusExited:
		x.saveLog(ctx, ctx, &c)
	case c.Status != engine.StatusCreated && c.Status != engine.StatusRemoving:
		return c.ID, true, nil
	case c.Status == engine.StatusCreated && whole && !a.retry:
		return c.ID, false, nil
	}
	err = x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Remove(ctx, c.ID) })
	if errors.Is(err, engine.ErrConflict) {
		return c.ID, true, nil // the earlier start succeeded after all
	}
	return "", false, x.classifyEngineError(ctx, "cannot replace container "+spec.Name, err)
}

// signalSetupDelay is how long a program that has just started may need to install its stop signal
// handler.
const signalSetupDelay = 2 * time.Second

// remove stops a container if it is running, and removes it. If the removal reports a conflict,
// remove stops the container and tries once more. A container that was seen exited may be running
// again, because docker restart is a stop followed by a start.
func (x *executor) remove(ctx, run context.Context, a action) (d actionResult) {
	d = x.stopAndRemove(ctx, run, a, a.container.Status == engine.StatusRunning || a.container.Status == engine.StatusPaused)
	if errors.Is(d.err, engine.ErrConflict) && wait.Sleep(ctx, signalSetupDelay) {
		d = x.stopAndRemove(ctx, run, a, true)
	}
	return d
}

func (x *executor) stopAndRemove(ctx, run context.Context, a action, running bool) (d actionResult) {
	deployment := a.container.Labels[engine.LabelDeployment]
	if running {
		x.preStop(ctx, &a)
		err := x.stops.do(ctx, deployment, func() error {
			return x.do(ctx, a.container.StopGrace, func(ctx context.Context) error { return x.engine.Stop(ctx, a.container.ID) })
		})
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			d.err = fmt.Errorf("stop container: %w", err)
			return d
		}
	}
	err := x.others.do(ctx, deployment, func() error {
		if a.container.Health == engine.HealthUnhealthy {
			_, _ = x.saveLastLines(ctx, a.container.Labels[engine.LabelReplica], a.container) // a failure must not block the removal
		}
		x.saveLog(ctx, run, a.container)
		if err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Remove(ctx, a.container.ID) }); err != nil {
			return fmt.Errorf("remove container: %w", err)
		}
		return nil
	})
	if err == nil || errors.Is(err, engine.ErrNotFound) {
		d.gone, d.at = a.container.ID, time.Now()
		return d
	}
	d.err = err
	return d
}

// saveExitLogs saves the last log lines of an exited container. It leaves the exit reason to the
// loop, which receives the container's events.
func (x *executor) saveExitLogs(ctx context.Context, a action) (d actionResult) {
	err := x.others.do(ctx, a.replica.Deployment, func() (err error) {
		d.linesSaved, err = x.saveLastLines(ctx, a.replica.ID, a.container)
		return err
	})
	if errors.Is(err, engine.ErrUnavailable) || ctx.Err() != nil {
		d.err = err
	}
	// Other errors, such as a removed container or an unreadable log driver, are ignored. The exit
	// code is still reported.
	return d
}

// recheck inspects a container whose healthcheck result is overdue. If there is still no new
// result, recheck makes the engine resume the healthcheck, which also unpauses the container.
//
// The loop plans no further recheck after a success, so a failed inspection is an error. For example, an engine
// that restarted while it was starting a healthcheck does not respond about that container for 30 s.
// If the engine cannot unpause the container, the replica fails, so that the scheduler replaces it.
func (x *executor) recheck(ctx context.Context, a action) (d actionResult) {
	d.touched = a.container.ID
	d.err = x.others.do(ctx, a.container.Labels[engine.LabelDeployment], func() error {
		x.inspectTouched(ctx, &d)
		if d.touched != "" {
			return errors.New("resume the healthcheck: Docker Engine did not return the container's state")
		}
		c := d.container
		if c == nil || c.Status != a.container.Status || c.HealthDue.After(a.container.HealthDue) {
			return nil
		}
		if err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Recheck(ctx, a.container.ID) }); err != nil {
			return fmt.Errorf("resume the healthcheck: %w", err)
		}
		d.touched = a.container.ID
		x.inspectTouched(ctx, &d)
		return nil
	})
	if errors.Is(d.err, engine.ErrFrozen) {
		d.err = nil
		d.outcome = &outcome{
			phase:  cluster.Failed,
			reason: engine.ErrFrozen.Error(),
			event:  cluster.EventDriftCorrected,
		}
	}
	return d
}

// check runs a container's healthcheck once. Errors are ignored, because the engine's own check is
// authoritative.
func (x *executor) check(ctx context.Context, a action) (d actionResult) {
	d.touched = a.container.ID
	d.err = x.others.do(ctx, a.container.Labels[engine.LabelDeployment], func() error {
		passed, err := engine.Call(ctx, checkTimeout, func(ctx context.Context) (bool, error) { return x.engine.Check(ctx, a.container.ID) })
		d.passed, d.timedOut = passed && err == nil, errors.Is(err, context.DeadlineExceeded)
		x.inspectTouched(ctx, &d)
		return ctx.Err()
	})
	return d
}

// inspectTouched inspects the container d.touched and stores the result in d. If the inspection
// fails, d.touched stays set.
func (x *executor) inspectTouched(ctx context.Context, d *actionResult) {
	at := time.Now()
	c, err := engine.Call(ctx, inspectTimeout, func(ctx context.Context) (engine.Container, error) { return x.engine.Inspect(ctx, d.touched) })
	switch {
	case err == nil:
		d.container, d.at, d.touched = &c, at, ""
	case errors.Is(err, engine.ErrNotFound):
		d.gone, d.at, d.touched = d.touched, at, ""
	}
}

// withError stores err in d, as either a final outcome or a retryable error.
func (x *executor) withError(ctx context.Context, d actionResult, err error) actionResult {
	switch final, isFinal := errors.AsType[*retry.FinalError](err); {
	case err == nil:
	case isFinal && ctx.Err() == nil:
		d.outcome = &outcome{phase: cluster.Failed, reason: engine.Reason(final.Error()), code: reasonCodeOf(err)}
	default:
		d.err = err
		if later, ok := errors.AsType[*retry.AfterError](err); ok {
			d.retryAt, d.writer = later.At, later.Writer
		}
	}
	return d
}

// classifyEngineError determines whether an engine error fails the replica. It wraps a refusal in a retry.FinalError,
// except in these cases, which stay retryable:
//   - An object was not found.
//   - The engine's disk is full, which is not the fault of the revision.
//   - The engine is unreachable. An engine that is shutting down refuses every request.
//   - The call timed out. The engine may still complete it, so the next attempt inspects the container first.
func (x *executor) classifyEngineError(ctx context.Context, what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		return fmt.Errorf("%s: Docker Engine did not respond within %v", what, x.cfg.CallTimeout)
	}
	err = fmt.Errorf("%s: %w", what, err)
	if errors.Is(err, engine.ErrNotFound) || errors.Is(err, engine.ErrNoSpace) || errors.Is(err, engine.ErrUnavailable) || ctx.Err() != nil {
		return err
	}
	if _, away := engine.Call(ctx, x.cfg.CallTimeout, x.engine.Info); away != nil {
		return errors.Join(err, away)
	}
	return &retry.FinalError{Err: err}
}

// slowEngineGrace extends the timeout of creating and starting a container after a failed attempt. An engine that aborts
// a call when its client disconnects could otherwise never complete a slow start.
const slowEngineGrace = 5 * time.Minute

func (a *action) engineGrace() time.Duration {
	if a.retry {
		return slowEngineGrace
	}
	return 0
}

// do calls f with a timeout of CallTimeout plus the given grace period.
func (x *executor) do(ctx context.Context, grace time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, x.cfg.CallTimeout+grace)
	defer cancel()
	return f(ctx)
}

// reasonCodeOf classifies the error of a start. It returns "" if no code applies.
func reasonCodeOf(err error) cluster.ReplicaReason {
	if errors.Is(err, engine.ErrNoSpace) {
		return cluster.ReplicaDiskFull
	}
	if images.IsPullFailure(err) {
		return cluster.ReplicaPullFailed
	}
	if errors.Is(err, errAwaitsCutover) {
		return cluster.ReplicaCutover
	}
	return ""
}
