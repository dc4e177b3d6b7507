package agent

import (
	"context"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// SourceChecker is implemented by an Engine that can check the host paths of a container.
type SourceChecker interface {
	// CheckSources returns an error with a remedy if a bind source of the container, or the path
	// that one of its volumes binds, is on a disk that is not mounted. The volumes must exist.
	CheckSources(ctx context.Context, spec ContainerSpec) error
}

// mountRetryDelay is how long a replica waits before its bind sources are checked again.
const mountRetryDelay = 5 * time.Second

// checkSources makes a start wait while the disk under a mount of the given kind is not mounted.
// The replica does not fail, so it keeps its node and starts as soon as the disk is back.
func (x *executor) checkSources(ctx context.Context, spec ContainerSpec, kind desired.MountKind) error {
	checker, ok := x.engine.(SourceChecker)
	if !ok {
		return nil
	}
	spec.Container.Mounts = slices.DeleteFunc(slices.Clone(spec.Container.Mounts), func(m desired.Mount) bool { return m.Kind != kind })
	if err := x.do(ctx, 0, func(ctx context.Context) error { return checker.CheckSources(ctx, spec) }); err != nil {
		return &retryAfterError{at: time.Now().Add(mountRetryDelay), err: &blockedError{err}}
	}
	return nil
}
