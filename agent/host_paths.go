package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

const (
	// pathTimeout limits the check of one host path, which may be on a file system that hangs.
	pathTimeout = 10 * time.Second
	// pathPollInterval is the time between checks of a path that is in use and has no content yet.
	pathPollInterval = time.Minute
	// pathRetryDelay is the time between checks of a path that a service waits for, and between
	// attempts to report.
	pathRetryDelay = 5 * time.Second
)

// pathChecker reports the content of the host paths that accepted services write to. The scheduler
// uses the reports to find a service's data.
type pathChecker struct {
	node     string
	inspect  func(ctx context.Context, path string) cluster.PathContent
	state    State
	views    Views
	reporter Reporter
	log      *slog.Logger
	// reported is the view for which all paths have been checked and reported.
	reported *cluster.View
}

func newPathChecker(a *Agent) *pathChecker {
	c := &pathChecker{node: a.cfg.Node, state: a.State, views: a.Views, reporter: a.Reporter, log: a.Log}
	c.inspect = func(context.Context, string) cluster.PathContent { return cluster.PathEmpty }
	if inspector, ok := a.Engine.(engine.PathInspector); ok {
		c.inspect = inspector.InspectPath
	}
	return c
}

// pathInputs identifies the inputs of pathChecker.check.
type pathInputs struct {
	view    *cluster.View
	records cluster.Version
	era     cluster.Era
}

// run checks the paths whenever the view or the records change, until ctx ends.
func (c *pathChecker) run(ctx context.Context, ready <-chan struct{}) error {
	if ready != nil {
		select {
		case <-ctx.Done():
			return nil
		case <-ready:
		}
	}
	var last pathInputs
	var wake <-chan time.Time
	for due := false; ; {
		state, views := c.state.Changed(), c.views.Changed()
		view, snapshot := c.views.View(), c.state.Read()
		if in := (pathInputs{view, snapshot.HostPathsVersion(), snapshot.Era()}); view != nil && snapshot.Format() >= cluster.FormatChanges && (due || in != last) {
			if delay := c.check(ctx, view, snapshot); delay > 0 {
				wake = time.After(delay)
			} else {
				wake = nil
			}
			last, due = in, false
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-views:
		case <-wake:
			due = true
		}
	}
}

// check inspects the paths whose records may be out of date, and all paths if the view is new. It
// reports the differences, and returns the delay until the next check, or 0 if only a change needs one.
func (c *pathChecker) check(ctx context.Context, view *cluster.View, snapshot Snapshot) (delay time.Duration) {
	wanted, own, used := writablePaths(view), map[string]cluster.HostPath{}, map[string]bool{}
	report := &cluster.ReportVolumes{Node: c.node}
	for _, h := range snapshot.HostPaths() {
		used[h.Path] = used[h.Path] || len(h.Writers) > 0
		if h.Node != c.node {
			continue
		}
		own[h.Path], wanted[h.Path] = h, wanted[h.Path] || len(h.Writers) > 0
	}
	for _, path := range sortedKeys(wanted) {
		h, claim := own[path], max(view.Claim, 1)
		if !wanted[path] {
			report.Paths = append(report.Paths, cluster.PathReport{Path: path})
			continue
		}
		stale := !h.Checked(snapshot.Era()) || !used[path] && h.Claim < claim
		watched := h.Content == cluster.PathUnreadable || h.Content == cluster.PathEmpty && len(h.Writers) > 0
		if watched && h.Missing {
			delay = pathRetryDelay
		} else if watched && delay == 0 {
			delay = pathPollInterval
		}
		if view == c.reported && !stale && !watched {
			continue
		}
		inspectCtx, cancel := context.WithTimeout(ctx, pathTimeout)
		content := c.inspect(inspectCtx, path)
		cancel()
		// The record keeps the fact that the writers had data, so that a later loss is noticed.
		keeps := h.HadData() && (content == cluster.PathEmpty || content == cluster.PathUnreadable)
		if stale || content != h.Content && !keeps {
			report.Paths = append(report.Paths, cluster.PathReport{Path: path, Content: content, Claim: claim})
		}
	}
	c.reported = view
	if len(report.Paths) == 0 || ctx.Err() != nil {
		return delay
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.reporter.Volumes(ctx, report); err != nil {
		c.log.Debug("cannot report the host paths; will retry", "error", err)
		c.reported = nil
		return pathRetryDelay
	}
	return delay
}

// writablePaths returns the host paths that a service of any accepted revision writes to.
func writablePaths(view *cluster.View) map[string]bool {
	paths := map[string]bool{}
	for _, a := range view.Deployments {
		for d := range a.Revisions() {
			for i := range d.Services {
				for _, p := range d.HostPaths(&d.Services[i], &view.Cluster) {
					if !p.ReadOnly {
						paths[p.Path] = true
					}
				}
			}
		}
	}
	return paths
}
