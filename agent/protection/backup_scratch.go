package protection

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// scratchStartTimeout is how long a temporary container may take to become ready, unless its
	// healthcheck has a longer start period.
	scratchStartTimeout = 10 * time.Minute
	// scratchPollInterval is the time between readiness checks of a temporary container.
	// scratchPasses is the number of checks that must pass in a row, because some databases restart
	// while they set up their files.
	scratchPollInterval = time.Second
	scratchPasses       = 3
	// scratchReadyDelay is how long a container without a healthcheck must run to count as ready.
	scratchReadyDelay = 10 * time.Second
	// scratchStopTimeout is the minimum stop grace period for a container that loaded a dump. The
	// database needs that time to write the loaded data to disk.
	scratchStopTimeout = time.Minute
	// scratchCheckTimeout limits one healthcheck of a temporary container.
	scratchCheckTimeout = 5 * time.Second
	// scratchStartMemory is the memory that a verification needs to start a server.
	scratchStartMemory = 128 << 20
	// exitKilled is the exit status of a container that was killed by SIGKILL.
	exitKilled = 128 + 9
)

// badBackupError marks an error that shows that a backup is unusable. Any other error of a
// verification only shows that the verification could not run.
type badBackupError struct{ error }

func (e badBackupError) Unwrap() error { return e.error }

// isBadBackup reports whether a verification error shows that the backup is unusable.
func isBadBackup(err error) bool {
	if errors.Is(err, backup.ErrTargetUnavailable) || errors.Is(err, engine.ErrUnavailable) {
		return false
	}
	_, isBad := errors.AsType[badBackupError](err)
	return isBad || errors.Is(err, backup.ErrDamaged)
}

// scratch restores backups, either into a service's new volume or into a temporary volume for
// verification. Dumps are loaded and checked in a temporary container without a network.
type scratch struct {
	*node

	mu    sync.Mutex      // guards the field below
	names map[string]bool // the temporary containers in use
}

// holds reports whether the named temporary container is in use. The files of such a container must
// not be deleted.
func (s *scratch) holds(replica string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names[replica]
}

func (s *scratch) use(name string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names[name] = true
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.names, name)
	}
}

// sweep removes the temporary containers and volumes that an earlier process left behind.
func (s *scratch) sweep(ctx context.Context) {
	containers, err := engine.Call(ctx, s.cfg.CallTimeout, s.Engine.ListAll)
	for _, c := range containers {
		if c.Labels[engine.LabelScratch] == s.cfg.Node && !s.holds(c.Name) {
			err = errors.Join(err, s.Engine.Destroy(ctx, c.ID))
		}
	}
	volumes, listed := engine.Call(ctx, s.cfg.CallTimeout, s.Engine.ListVolumes)
	for _, v := range volumes {
		if v.Labels[engine.LabelScratch] == s.cfg.Node && !s.holds(v.Name) {
			err = errors.Join(err, s.Engine.RemoveVolume(ctx, v.Name))
		}
	}
	if err = errors.Join(err, listed); err != nil && ctx.Err() == nil {
		s.Log.Warn("cannot remove the temporary data of a backup verification", "error", err)
	}
}

// verify restores a backup into a temporary volume, checks it there, and removes the volume.
func (s *scratch) verify(ctx context.Context, r *backup.Run, saved *backup.Info) error {
	name := engine.VerifyPrefix + r.Name.Deployment + "_" + r.Name.Volume
	remove := func(ctx context.Context) error {
		return errors.Join(s.Engine.Destroy(ctx, name), s.Engine.RemoveVolume(ctx, name))
	}
	if err := remove(ctx); err != nil {
		return fmt.Errorf("remove the old temporary volume %s: %w", name, err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.CallTimeout)
		defer cancel()
		if err := remove(ctx); err != nil {
			s.Log.Warn("cannot remove the temporary data of a backup verification", "volume", name, "error", err)
		}
	}()
	if err := s.Engine.EnsureVolume(ctx, engine.Volume{Name: name, Labels: map[string]string{engine.LabelScratch: s.cfg.Node}}); err != nil {
		return fmt.Errorf("create the temporary volume %s: %w", name, err)
	}
	to := restoration{name: r.Name, target: r.Target, volume: r.Volume, accepted: r.Accepted, into: name, container: name, checks: true}
	err := s.restore(ctx, &to, saved)
	if _, isBad := errors.AsType[badBackupError](err); isBad && s.RecentOOMKill(time.Now()) {
		return fmt.Errorf("a process on node %s ran out of memory, so add memory or raise the service's limit: %s",
			s.cfg.Node, engine.ErrorReason(err))
	}
	return err
}

// restoration describes one restore of a backup into a volume.
type restoration struct {
	name      cluster.DataName
	target    *desired.BackupTarget
	volume    *desired.Volume // the volume's definition in the deployment
	accepted  *verified.Accepted
	into      string // the engine's name of an existing, empty volume
	container string // the name for the temporary container
	checks    bool   // whether to verify the restored data
}

// restore fills a volume from a backup. It fails instead of using the disk space or memory that is
// reserved for running services. The caller removes the volume after a failure.
func (s *scratch) restore(ctx context.Context, r *restoration, saved *backup.Info) error {
	plan := r.volume.Backup
	limits := s.newResourceLimits(ctx, r)
	if err := limits.checkSpace(saved.Size); err != nil {
		return err
	}
	return limits.watch(ctx, func(ctx context.Context) error {
		checks := r.checks && plan != nil && plan.Check != nil
		if saved.Stream {
			return s.restoreDump(ctx, r, saved, checks)
		}
		if err := s.restoreFiles(ctx, r, saved); err != nil || !checks {
			return err
		}
		return s.withContainer(ctx, r, false, func(id string, _ []desired.Mount) error {
			return s.check(ctx, plan.Check, id)
		})
	})
}

// restoreDump loads a dump in a temporary container, and checks that the volume has received it. If checks is set,
// it also runs verify.check.
func (s *scratch) restoreDump(ctx context.Context, r *restoration, saved *backup.Info, checks bool) error {
	var destination *loadCheck
	err := s.withContainer(ctx, r, true, func(id string, mounts []desired.Mount) error {
		c, err := engine.Call(ctx, s.cfg.CallTimeout, func(ctx context.Context) (engine.Container, error) { return s.Engine.Inspect(ctx, id) })
		if err != nil {
			return err
		}
		destination = newLoadCheck(ctx, s.Inspector, c, mounts)
		if err := s.load(ctx, r, saved, id); err != nil {
			return err
		}
		destination.findReceiver(ctx)
		if !checks {
			return nil
		}
		return s.check(ctx, r.volume.Backup.Check, id)
	})
	if err != nil {
		return err
	}
	directory, err := s.Data.VolumePath(ctx, r.into)
	if err != nil {
		return err
	}
	return destination.result(ctx, r.name.Volume, directory, saved.Size)
}

func (s *scratch) restoreFiles(ctx context.Context, r *restoration, saved *backup.Info) error {
	path, err := s.Data.VolumePath(ctx, r.into)
	if err != nil {
		return err
	}
	if err := s.Archive.Restore(ctx, r.target, saved.ID, backup.Destination{Directory: path}); err != nil || !r.checks {
		return err
	}
	return s.Archive.Compare(ctx, r.target, saved.ID, path)
}

// check runs verify.check in a container.
func (s *scratch) check(ctx context.Context, args []string, id string) error {
	command := backup.UserCommand(args)
	answer := &strings.Builder{}
	if err := s.runOnBackup(ctx, id, command, nil, &head{Builder: answer, left: maxAnswer}); err != nil {
		return err
	}
	if isFalseResult(answer.String()) {
		problem := command.Name + " printed a false value"
		return badBackupError{engine.ErrorWithOutput(s.Log, s.cfg.Node, problem, answer.String())}
	}
	return nil
}

// load feeds a dump to the command that loads it in a container.
func (s *scratch) load(ctx context.Context, r *restoration, saved *backup.Info, id string) error {
	reader, writer := io.Pipe()
	read := make(chan error, 1)
	go func() { // the goroutine exits when the reader is closed
		err := s.Archive.Restore(ctx, r.target, saved.ID, backup.Destination{Stream: writer})
		writer.CloseWithError(err)
		read <- err
	}()
	dump := bufio.NewReader(reader)
	start, _ := dump.Peek(backup.DumpHeadSize) // a dump may be shorter, and the goroutine reports a failed download
	var err error
	if command, found := backup.LoadCommand(start, r.volume.DumpLoader()); found {
		err = s.runOnBackup(ctx, id, command, dump, nil)
	} else {
		err = fmt.Errorf("the backup of %s is the output of a dump command, but the volume has no command to load it: "+
			"see docs/data/restore.md#load-a-dump", r.name)
	}
	reader.CloseWithError(errReadEnough)
	if lost := <-read; lost != nil && !errors.Is(lost, errReadEnough) {
		return lost
	}
	return err
}

// errReadEnough stops the download of a dump after the command that loads it has exited.
var errReadEnough = errors.New("the command stopped reading the dump")

// runOnBackup runs a command that loads or checks a backup. A failure of the command is a badBackupError.
func (s *scratch) runOnBackup(ctx context.Context, id string, c backup.Command, in io.Reader, out io.Writer) error {
	status, stderr, err := s.Data.Pipe(ctx, id, c.Args, in, out)
	if err == nil && c.Succeeded(status) {
		return nil
	}
	failure := commandError(s.Log, s.cfg.Node, c.Name, status, stderr, err)
	if err == nil && !c.LackedLogin(status) {
		return badBackupError{failure}
	}
	return failure
}

// withContainer starts the volume's service in an isolated temporary container. Once the container
// is ready, it calls the function use with the container's ID and mounts. If loadsDump is true, the container
// must then stop cleanly, because the loaded data could otherwise be incomplete.
func (s *scratch) withContainer(ctx context.Context, r *restoration, loadsDump bool,
	use func(id string, mounts []desired.Mount) error) error {
	service := r.accepted.Desired.Service(r.accepted.Desired.DumpService(r.volume))
	if service == nil {
		return fmt.Errorf("the backup of %s is a dump, but no single service writes to the volume: "+
			"see docs/data/restore.md#load-a-dump", r.name)
	}
	if err := s.newResourceLimits(ctx, r).checkMemory(scratchStartMemory); err != nil {
		return err
	}
	defer s.use(r.container)()
	spec, removeFiles, err := s.Containers.PrepareTemporary(ctx, &TemporaryContainer{
		Name: r.container, Deployment: r.name.Deployment, Accepted: r.accepted, Service: service, Volume: r.volume, Into: r.into,
		Yields: r.checks,
	})
	defer removeFiles()
	if err != nil {
		return err
	}
	if loadsDump {
		spec.Container.StopGrace = max(spec.Container.StopGrace, scratchStopTimeout)
	}
	if err := s.Engine.Destroy(ctx, spec.Name); err != nil { // an earlier process may have left a container
		return fmt.Errorf("remove container %s: %w", spec.Name, err)
	}
	id, err := s.Engine.Create(ctx, spec)
	if err != nil {
		return fmt.Errorf("create container %s: %w", spec.Name, err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.CallTimeout)
		defer cancel()
		if err := s.Engine.Destroy(ctx, id); err != nil {
			s.Log.Warn("cannot remove a temporary container", "container", spec.Name, "error", err)
		}
	}()
	if err := s.Engine.Start(ctx, id); err != nil {
		return fmt.Errorf("start container %s: %w", spec.Name, err)
	}
	if err := s.waitReady(ctx, id, service.Container.NodeCheck); err != nil {
		if loadsDump {
			return fmt.Errorf("service %s did not start on an empty volume: %w", service.Name, err)
		}
		return badBackupError{fmt.Errorf("service %s did not start on the restored files: %w", service.Name, err)}
	}
	if err := use(id, spec.Container.Mounts); err != nil || !loadsDump {
		return err
	}
	return s.stopCleanly(ctx, id, service.Name, spec.Container.StopGrace)
}

// stopCleanly stops a container that loaded a dump, and fails if the container had to be killed. It
// skips a container that runs no server, as with SQLite. Such a container has no data to flush, and
// often ignores its stop signal.
func (s *scratch) stopCleanly(ctx context.Context, id, service string, grace time.Duration) error {
	if idle, _ := engine.Call(ctx, s.cfg.CallTimeout, func(ctx context.Context) (bool, error) { return s.Inspector.Idle(ctx, id), nil }); idle {
		return nil
	}
	c, err := engine.Call(ctx, s.cfg.CallTimeout+grace, func(ctx context.Context) (engine.Container, error) {
		if err := s.Engine.Stop(ctx, id); err != nil {
			return engine.Container{}, err
		}
		return s.Engine.Inspect(ctx, id)
	})
	switch {
	case err != nil:
		return fmt.Errorf("stop service %s after loading the dump: %w", service, err)
	case c.ExitCode == exitKilled && c.OOMKilled:
		return fmt.Errorf("service %s ran out of memory after loading the dump, so its data may be incomplete: raise its memory limit", service)
	case c.ExitCode == exitKilled:
		return fmt.Errorf("service %s was killed %s after its stop signal, so the loaded dump may be incomplete: "+
			"raise stop_grace_period, or set init: true if the service ignores the signal", service, grace)
	}
	return nil
}

// waitReady waits until a container has finished its first-time initialization and is healthy. The service's
// x-jaco-healthcheck may be nil.
func (s *scratch) waitReady(ctx context.Context, id string, check *desired.NodeCheck) error {
	began := time.Now()
	var failure string           // of the last x-jaco-healthcheck, as the end of a message
	var initializingAt time.Time // when the entrypoint script was last seen running
	for passes := 0; ; {
		c, err := engine.Call(ctx, s.cfg.CallTimeout, func(ctx context.Context) (engine.Container, error) { return s.Engine.Inspect(ctx, id) })
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if c.Status != engine.StatusRunning {
			return engine.ErrorWithOutput(s.Log, s.cfg.Node, fmt.Sprintf("the container exited with status %d", c.ExitCode), s.logTail(ctx, id))
		}
		switch {
		case s.initializing(ctx, id):
			passes, initializingAt = 0, time.Now()
		case check != nil:
			passes++
			if err := s.Engine.Probe(ctx, engine.ProbeTarget{PID: c.PID}, check); err != nil {
				passes, failure = 0, ": "+err.Error()
			}
		case c.Health == engine.HealthNone:
			if time.Since(c.StartedAt) >= scratchReadyDelay && time.Since(initializingAt) >= scratchReadyDelay {
				return nil
			}
		default:
			passed, err := engine.Call(ctx, scratchCheckTimeout, func(ctx context.Context) (bool, error) { return s.Engine.Check(ctx, id) })
			if passes++; !passed || err != nil {
				passes = 0
			}
		}
		if passes == scratchPasses {
			return nil
		}
		if check != nil {
			c.StartPeriod = check.StartPeriod
		}
		if limit := max(scratchStartTimeout, c.StartPeriod); !wait.Sleep(ctx, scratchPollInterval) || time.Since(began) >= limit {
			timeout := fmt.Errorf("its healthcheck did not pass within %s%s", limit, failure)
			if time.Since(initializingAt) < scratchReadyDelay {
				timeout = fmt.Errorf("its entrypoint script was still running after %s: the script must start the server with exec", limit)
			}
			return cmp.Or(context.Cause(ctx), timeout)
		}
	}
}

// initializing reports whether a container's first-time initialization may still be running.
func (s *scratch) initializing(ctx context.Context, id string) bool {
	running, err := engine.Call(ctx, s.cfg.CallTimeout, func(ctx context.Context) (bool, error) { return s.Inspector.Initializing(ctx, id) })
	return running || err != nil
}

// logTail returns the last lines of a container's log.
func (s *scratch) logTail(ctx context.Context, id string) string {
	const lines = 3
	var words []string
	_ = s.Engine.Logs(ctx, id, engine.LogOptions{Tail: lines}, func(l engine.LogLine) error { // the log is optional
		words = append(words, strings.TrimSpace(l.Text))
		return nil
	})
	return strings.Join(words, "; ")
}

// maxAnswer limits how much of the output of verify.check is read.
const maxAnswer = 4 << 10

// head is a writer that keeps the first bytes written to it, and discards the rest.
type head struct {
	*strings.Builder
	left int
}

func (h *head) Write(p []byte) (int, error) {
	n := min(len(p), h.left)
	h.left -= n
	h.Builder.Write(p[:n])
	return len(p), nil
}

// isFalseResult reports whether the output of a check ends with a false value. Database clients
// exit with status 0 whatever a query returns.
func isFalseResult(answer string) bool {
	var values []string
	for line := range strings.Lines(answer) {
		line = strings.TrimSpace(line)
		switch {
		case line == "":
		case strings.Trim(line, "-+| ") == "": // the separator below the column headers
			values = values[:0]
		case strings.HasPrefix(line, "(") && strings.HasSuffix(line, ")"): // "(1 row)"
		default:
			values = append(values, strings.ToLower(strings.Trim(line, "| ")))
		}
	}
	return len(values) > 0 && slices.Contains([]string{"f", "false", "no", "0"}, values[len(values)-1])
}

// commandError describes the failure of a command, or returns nil if it succeeded.
func commandError(log *slog.Logger, node, command string, status int, stderr string, err error) error {
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", command, err)
	case status != 0:
		return engine.ErrorWithOutput(log, node, fmt.Sprintf("%s: exit status %d", command, status), stderr)
	}
	return nil
}
