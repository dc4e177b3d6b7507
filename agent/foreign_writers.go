package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// foreignWriters finds containers that were started outside JACO on the data of a running replica, for
// example by docker compose up in the folder of an imported project. The agent cannot prevent that, and
// never stops a container that it has not created.
type foreignWriters struct {
	engine  engine.Engine
	cfg     Config
	wake    chan struct{} // capacity 1
	warning atomic.Pointer[string]
}

// ForeignWriter describes a container that JACO did not create and that writes to the data of a running
// replica. It returns "" if there is no such container.
func (a *Agent) ForeignWriter() string { return a.foreign.current() }

func (f *foreignWriters) current() string {
	if warning := f.warning.Load(); warning != nil {
		return *warning
	}
	return ""
}

// onListed requests a check after the engine's events may have been missed, unless no replica has data.
func (f *foreignWriters) onListed(own []engine.Container) {
	hasData := func(c engine.Container) bool {
		return c.Status == engine.StatusRunning && slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Writable })
	}
	if slices.ContainsFunc(own, hasData) {
		wait.Wake(f.wake)
	}
}

// run lists all containers on each request, until ctx is done. While there is a foreign writer it also polls,
// because the engine reports an exit before its list shows the exit.
func (f *foreignWriters) run(ctx context.Context) error {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.wake:
		case <-again:
		}
		if all, err := engine.Call(ctx, f.cfg.CallTimeout, f.engine.ListAll); err == nil { // after an error, the watcher reconnects and requests a check
			warning := findForeignWriter(f.cfg.Cluster, all)
			f.warning.Store(&warning)
		}
		if again = nil; f.current() != "" {
			again = time.After(writerRetryDelay)
		}
	}
}

// findForeignWriter returns a warning about the foreign writers among the containers, or "". Many
// containers share host paths, so a path counts only for the same service under Compose or Swarm.
func findForeignWriter(clusterID string, all []engine.Container) string {
	type data struct{ volume, path, service string }
	key := func(m *engine.Mount, service string) data {
		if m.Volume != "" {
			return data{volume: m.Volume}
		}
		return data{path: m.Source, service: service}
	}
	replicas := map[data]*engine.Container{}
	var others []*engine.Container
	for i := range all {
		switch c := &all[i]; {
		case c.Status != engine.StatusRunning:
		case c.Labels[engine.LabelCluster] != clusterID:
			others = append(others, c)
		case c.Labels[engine.LabelReplica] != "":
			for j := range c.Mounts {
				if m := &c.Mounts[j]; m.Writable && (m.Volume != "" || m.Source != "" && !protection.IsTransient(m.Source)) {
					replicas[key(m, c.Labels[engine.LabelService])] = c
				}
			}
		}
	}
	var warnings, names []string
	for _, c := range others {
		_, service := c.ComposeService()
		for j := range c.Mounts {
			m := &c.Mounts[j]
			if replica := replicas[key(m, service)]; replica != nil && m.Writable {
				what := "volume " + m.Volume
				if m.Volume == "" {
					what = "path " + m.Source
				}
				warnings = append(warnings, fmt.Sprintf("container %s, which JACO did not create, can write to %s while %s/%s uses it, which may corrupt the data",
					c.Name, what, replica.Labels[engine.LabelDeployment], replica.Labels[engine.LabelService]))
				names = append(names, c.Name)
				break
			}
		}
	}
	if len(warnings) == 0 {
		return ""
	}
	slices.Sort(names)
	text := engine.Reason(slices.Min(warnings))
	if more := len(names) - 1; more > 0 {
		text += fmt.Sprintf("; %d more can write to the data of replicas", more)
	}
	// The remedy is kill, because a database that shuts down cleanly overwrites more of the other server's files.
	return text + "\nUnless that is intended, run `docker kill " + strings.Join(names[:min(len(names), maxNamedWriters)], " ") + "` on that node, and check the data."
}

// maxNamedWriters limits the size of the warning, which is sent in heartbeats.
const maxNamedWriters = 20
