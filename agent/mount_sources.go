package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// mountRetryDelay is how long a replica waits before its bind sources are checked again.
const mountRetryDelay = 5 * time.Second

// checkSources checks that the host disks behind a container's mounts of the given kind are
// mounted. If a disk is missing, the error makes the start wait instead of failing. The replica
// thus stays on this node, and starts as soon as the disk is back.
func (x *executor) checkSources(ctx context.Context, spec engine.ContainerSpec, kind desired.MountKind) error {
	checker, ok := x.engine.(engine.SourceChecker)
	if !ok {
		return nil
	}
	spec.Container.Mounts = slices.DeleteFunc(slices.Clone(spec.Container.Mounts), func(m desired.Mount) bool { return m.Kind != kind })
	if err := x.do(ctx, 0, func(ctx context.Context) error { return checker.CheckSources(ctx, spec) }); err != nil {
		return &retryAfterError{at: time.Now().Add(mountRetryDelay), err: &blockedError{err}}
	}
	return nil
}

// checkHostPaths makes the first start after a reboot wait if a writable host path has lost its data. A
// service may empty its own directory, so later starts are not checked, nor is the start after an update.
func (x *executor) checkHostPaths(ctx context.Context, a *action) error {
	inspector, ok := x.engine.(engine.PathInspector)
	if !ok {
		return nil
	}
	snapshot := x.state.Read()
	for _, h := range snapshot.HostPaths() {
		writes := slices.ContainsFunc(h.Writers, func(w cluster.PathWriter) bool {
			return w.Deployment == a.replica.Deployment && w.Service == a.replica.Service
		})
		if _, checked := x.checkedPaths.Load(h.Path); checked || h.Node != x.cfg.Node || h.Content != cluster.PathFilled || !writes {
			continue
		}
		var last cluster.Replica
		for _, r := range snapshot.ReplicasOnNode(x.cfg.Node) {
			if r.Deployment == a.replica.Deployment && r.Service == a.replica.Service && !r.StartedAt.IsZero() && r.CreateIndex >= last.CreateIndex {
				last = r
			}
		}
		if last.Phase != cluster.Stopped && inspector.InspectPath(ctx, h.Path) == cluster.PathEmpty {
			return &retryAfterError{at: time.Now().Add(mountRetryDelay), err: &blockedError{fmt.Errorf(
				"host path %s had data, but is empty now; mount its disk or put the data back, or to start empty, create any file in it", h.Path)}}
		}
		x.checkedPaths.Store(h.Path, true)
	}
	return nil
}
