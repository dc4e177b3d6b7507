package protection

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// saveDump backs up the output of the dump command, which runs in the service's container.
func (k *backupKeeper) saveDump(ctx context.Context, r *backup.Run, contents backup.Contents) (backup.Info, error) {
	plan := r.Volume.Backup
	all, err := engine.Call(ctx, k.cfg.CallTimeout, k.Engine.ListAll)
	if err != nil {
		return backup.Info{}, fmt.Errorf("list the containers of service %s: %w", plan.Service, err)
	}
	id := ""
	for _, c := range all {
		runs := c.Status == engine.StatusRunning || c.Status == engine.StatusPaused // another backup may have paused it
		if runs && c.Labels[engine.LabelCluster] == k.cfg.Cluster &&
			c.Labels[engine.LabelDeployment] == r.Name.Deployment && c.Labels[engine.LabelService] == plan.Service {
			id = c.ID
		}
	}
	if id == "" {
		return backup.Info{}, fmt.Errorf("cannot dump the data: service %s is not running on this node", plan.Service)
	}
	if err := k.awaitHealthy(ctx, plan.Service, id); err != nil {
		return backup.Info{}, err
	}
	command := backup.DumpCommand(plan)
	d := &dump{run: func(out io.Writer) error {
		start := &strings.Builder{}
		out = io.MultiWriter(out, &head{Builder: start, left: backup.MaxEmptyDump + 1})
		status, stderr, err := k.Data.Pipe(ctx, id, command.Args, nil, out)
		err = commandError(k.Log, k.cfg.Node, command.Name, status, stderr, err)
		if err != nil || !backup.IsEmptyDump(start.String()) {
			return err
		}
		if strings.TrimSpace(stderr) != "" {
			return engine.ErrorWithOutput(k.Log, k.cfg.Node, command.Name+": the dump is empty", stderr)
		}
		return fmt.Errorf("%s: the dump is empty: dump.command must write the dump to its standard output", command.Name)
	}}
	d.PipeReader, d.writer = io.Pipe()
	defer func() { _ = d.Close() }() // cannot fail
	contents.Stream = d
	contents.Directory, _ = k.Data.VolumePath(ctx, r.DockerName) // a host path, or a driver, has no such directory
	k.checker.markSaving(ctx, r.DockerName)
	return k.Archive.Save(ctx, r.Target, r.Name, contents)
}

// dumpHealthTimeout limits the wait for the first result of a container's healthcheck.
const dumpHealthTimeout = 5 * time.Minute

// awaitHealthy returns an error unless a container is healthy. It waits for the engine's first
// healthcheck, which can run long after JACO has checked the replica itself.
func (k *backupKeeper) awaitHealthy(ctx context.Context, service, id string) error {
	for end := time.Now().Add(dumpHealthTimeout); ; {
		c, err := engine.Call(ctx, k.cfg.CallTimeout, func(ctx context.Context) (engine.Container, error) { return k.Engine.Inspect(ctx, id) })
		c.Health = cmp.Or(c.Health, k.nodeHealth(&c))
		switch starting := c.Health == engine.HealthStarting; {
		case err != nil:
			return fmt.Errorf("inspect the container of service %s: %w", service, err)
		case c.Health == engine.HealthUnhealthy || starting && (c.Status != engine.StatusRunning || time.Now().After(end)):
			return fmt.Errorf("cannot dump the data: service %s is not healthy", service)
		case !starting:
			return nil
		}
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// nodeHealth returns the recorded result of a container's x-jaco-healthcheck, or HealthNone if it has no such check.
func (k *backupKeeper) nodeHealth(c *engine.Container) engine.Health {
	for _, r := range k.State.Read().Assignments(k.cfg.Node) {
		if r.ID != c.Labels[engine.LabelReplica] {
			continue
		}
		if s, _ := k.Views.View().Spec(r.Deployment, r.Service, r.SpecHash); s != nil && s.Container.NodeCheck != nil {
			return engine.RecordedHealth(r, c.ID)
		}
	}
	return engine.HealthNone
}

// dump reads the output of a command. The command starts at the first Read, after the backup's
// timestamp was taken, so the dump includes every write from before that timestamp.
type dump struct {
	*io.PipeReader
	run    func(io.Writer) error
	writer *io.PipeWriter
	begin  sync.Once
}

func (d *dump) Read(p []byte) (int, error) {
	d.begin.Do(func() {
		go func() { d.writer.CloseWithError(d.run(d.writer)) }() // the goroutine exits when the reader is closed
	})
	return d.PipeReader.Read(p)
}
