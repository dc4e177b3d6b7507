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
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// foreignWriters finds containers that were started outside JACO on the data of a running replica, for
// example by docker compose up in the folder of an imported project. The agent cannot prevent that, and
// never stops a container that it has not created.
type foreignWriters struct {
	engine  engine.Engine
	views   Views
	cfg     Config
	wake    chan struct{} // capacity 1
	warning atomic.Pointer[ForeignWriter]
}

// ForeignWriter describes a container that JACO did not create and that writes to the data of a running replica.
type ForeignWriter struct {
	Deployment string // of the replica
	Warning    string
}

// ForeignWriter returns the zero value if the node has no such container.
func (a *Agent) ForeignWriter() ForeignWriter { return a.foreign.current() }

func (f *foreignWriters) current() ForeignWriter {
	if warning := f.warning.Load(); warning != nil {
		return *warning
	}
	return ForeignWriter{}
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
			warning := findForeignWriter(f.cfg.Cluster, f.views.View(), all)
			f.warning.Store(&warning)
		}
		if again = nil; f.current().Warning != "" {
			again = time.After(writerRetryDelay)
		}
	}
}

// liveData is a volume or a host path to which a running replica writes.
type liveData struct {
	volume, path string
	replica      *engine.Container
}

// liveDataOf returns the data of a replica's container. It omits the paths in the service's x-jaco-share-writes.
func liveDataOf(view *verified.View, c *engine.Container) (all []liveData) {
	for _, m := range c.Mounts {
		if m.Writable && m.Volume != "" {
			all = append(all, liveData{volume: m.Volume, replica: c})
		} else if m.Writable && m.Source != "" && !protection.IsTransient(m.Source) && new(desired.Cluster).MayHoldData(m.Source) {
			all = append(all, liveData{path: m.Source, replica: c})
		}
	}
	spec, revision := replicaSpec(view, c)
	if spec == nil {
		return all
	}
	for _, m := range verified.DataMounts(revision.Desired, spec) { // the engine reports some host paths as volumes
		if m.HostPath != "" {
			all = append(all, liveData{path: m.HostPath, replica: c})
		}
	}
	return slices.DeleteFunc(all, func(d liveData) bool { return d.path != "" && spec.SharesWrites(d.path) })
}

// writtenBy describes the data if a container can write to it, and otherwise returns "". A mount of a parent does not count,
// because tools such as file managers mount whole disks.
func (d *liveData) writtenBy(c *engine.Container) string {
	for _, m := range c.Mounts {
		switch {
		case !m.Writable:
		case m.Volume != "" && m.Volume == d.volume:
			return "volume " + m.Volume
		case m.Volume == "" && d.path != "" && desired.PathWithin(m.Source, d.path):
			return "path " + m.Source
		}
	}
	return ""
}

// findForeignWriter describes the foreign writers among the containers, if there are any. The view may be nil.
func findForeignWriter(clusterID string, view *verified.View, all []engine.Container) ForeignWriter {
	var live []liveData
	var others []*engine.Container
	for i := range all {
		switch c := &all[i]; {
		case c.Status != engine.StatusRunning:
		case c.Labels[engine.LabelCluster] != clusterID:
			others = append(others, c)
		case c.Labels[engine.LabelReplica] != "":
			live = append(live, liveDataOf(view, c)...)
		}
	}
	var found []ForeignWriter
	var names []string
	for _, c := range others {
		if i := slices.IndexFunc(live, func(d liveData) bool { return d.writtenBy(c) != "" }); i >= 0 {
			labels := live[i].replica.Labels
			warning := fmt.Sprintf("container %s, which JACO did not create, can write to %s while %s/%s uses it, which may corrupt the data",
				c.Name, live[i].writtenBy(c), labels[engine.LabelDeployment], labels[engine.LabelService])
			found = append(found, ForeignWriter{Deployment: labels[engine.LabelDeployment], Warning: warning})
			names = append(names, c.Name)
		}
	}
	if len(found) == 0 {
		return ForeignWriter{}
	}
	slices.Sort(names)
	first := slices.MinFunc(found, func(a, b ForeignWriter) int { return strings.Compare(a.Warning, b.Warning) })
	text := engine.Reason(first.Warning)
	if more := len(names) - 1; more > 0 {
		text += fmt.Sprintf("; %d more can write to the data of replicas", more)
	}
	// The remedy is kill, because a database that shuts down cleanly overwrites more of the other server's files.
	first.Warning = text + "\nUnless that is intended, run `docker kill " + strings.Join(names[:min(len(names), maxNamedWriters)], " ") + "` on that node, and check the data."
	return first
}

// maxNamedWriters limits the size of the warning, which is sent in heartbeats.
const maxNamedWriters = 20
