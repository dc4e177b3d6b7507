package agent

import (
	"log/slog"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Most databases change into their data directory, so the working directory shows where a container keeps its data.
// The node records it before an update, and the slot's next container is not ready until it works there too.

// startupPeriod separates the server of a container from the tasks that it starts later.
const startupPeriod = time.Minute

// DataDirectory shows where the last container of a slot that was ready kept its data. Path is a working directory inside
// the mount, and File is a file there that was open for writing. One of them may be "".
type DataDirectory struct {
	Deployment string       `json:"deployment"`
	Service    string       `json:"service"`
	Slot       int          `json:"slot"`
	SpecHash   string       `json:"spec_hash"`
	Path       string       `json:"path"`
	File       string       `json:"file,omitempty"`
	Mount      engine.Mount `json:"mount"`
}

func (d *DataDirectory) slot() slotKey { return slotKey{d.Deployment, d.Service, d.Slot} }

// DataDirectories persists the data directories of slots across restarts.
type DataDirectories interface {
	Load() ([]DataDirectory, error)
	Save([]DataDirectory) error
}

// directoryGuard records the data directories of slots, and checks their next containers. Only the loop uses it.
type directoryGuard struct {
	lister engine.ProcessLister // nil if the engine cannot list processes
	store  DataDirectories
	log    *slog.Logger

	recorded []DataDirectory
	sampled  map[string]bool           // has each container that was read, and whether its replica was stopping
	checks   map[string]directoryCheck // by container ID
}

func newDirectoryGuard(deps *Deps) *directoryGuard {
	g := &directoryGuard{store: deps.DataDirectories, log: deps.Log}
	g.lister, _ = deps.Engine.(engine.ProcessLister)
	var err error
	if g.recorded, err = g.store.Load(); err != nil {
		g.log.Error("cannot load the data directories of replicas; updates in progress are not checked", "error", err)
	}
	return g
}

// observe records the directories of the containers that will be replaced. It then advances the checks of new
// containers, and returns those checks.
func (g *directoryGuard) observe(in *input) map[string]directoryCheck {
	if g.lister == nil || in.view == nil {
		return nil
	}
	own, _ := in.match()
	isRunning := func(r *cluster.Replica) bool { return own[r.ID] != nil && own[r.ID].Status == engine.StatusRunning }
	sampled := map[string]bool{}
	for _, r := range in.assigned {
		isLeaving := r.Stop || nextSpec(in.view, &r) != nil
		if !isLeaving || !isRunning(&r) || r.HealthyAt.IsZero() {
			continue
		}
		c := own[r.ID]
		if wasStopping, found := g.sampled[c.ID]; !found || wasStopping != r.Stop {
			g.record(in, &r, c)
		}
		sampled[c.ID] = r.Stop
	}
	checks := map[string]directoryCheck{}
	for _, r := range in.assigned {
		at := slices.IndexFunc(g.recorded, func(d DataDirectory) bool { return d.slot() == replicaSlot(&r) })
		if at < 0 || !isRunning(&r) {
			continue
		}
		c := own[r.ID]
		last := g.checks[c.ID]
		if !r.HealthyAt.IsZero() && !last.isWatching && !last.hasMovedFile {
			continue
		}
		if update := newDirectoryUpdate(in, &r, c, g.recorded[at]); update != nil {
			checks[c.ID] = update.advance(last, g.lister, in.now)
		}
	}
	g.sampled = sampled
	g.checks = checks
	return checks
}

// record stores the data directory of a container, if it has one. It drops the records whose spec cannot run again.
func (g *directoryGuard) record(in *input, r *cluster.Replica, c *engine.Container) {
	if !slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Writable }) {
		return
	}
	found := DataDirectory{Deployment: r.Deployment, Service: r.Service, Slot: r.Slot, SpecHash: r.SpecHash}
	for p := range g.lister.Processes(c) {
		if mount := mountOfPath(c, p.Directory); mount.Writable && p.Delay <= startupPeriod {
			found.Path = p.Directory
			found.Mount = mount
			break
		}
	}
	if found.File = dataFileOf(c, g.lister.WrittenFiles(c), found.Mount); found.File != "" {
		found.Mount = mountOfPath(c, found.File)
	}
	if !found.Mount.Writable || slices.Contains(g.recorded, found) {
		return
	}
	isObsolete := func(d DataDirectory) bool {
		spec, _ := in.view.Spec(d.Deployment, d.Service, d.SpecHash)
		return spec == nil || d.slot() == found.slot()
	}
	g.recorded = append(slices.DeleteFunc(slices.Clone(g.recorded), isObsolete), found)
	if err := g.store.Save(g.recorded); err != nil {
		g.log.Warn("cannot save the data directories of replicas", "error", err)
	}
}

// mountOfPath returns the innermost mount of a container that contains a path, or the zero value.
func mountOfPath(c *engine.Container, path string) (innermost engine.Mount) {
	for _, m := range c.Mounts {
		if desired.PathWithin(path, m.Target) && len(m.Target) > len(innermost.Target) {
			innermost = m
		}
	}
	return innermost
}
