package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

var errInterrupted = errors.New("the request was interrupted by a change of leader or a restart")

// Reconnector decides whether --wait continues after a call has failed.
type Reconnector struct {
	Notes io.Writer // receives one line for each outage
	// ViaIngress is set for a server on the dashboard's domain. A pipeline may start its wait just
	// when the node behind that domain restarts.
	ViaIngress bool
	answered   bool  // a call has succeeded
	failure    error // the latest error since the last successful call
}

// Succeeded records a successful call.
func (r *Reconnector) Succeeded() { r.answered, r.failure = true, nil }

// ShouldRetry records a failed call, and reports whether to repeat it. An error before the first
// response usually means a wrong address or argument.
func (r *Reconnector) ShouldRetry(ctx context.Context, err error) bool {
	// The daemon may notice the deadline before the local context does.
	deadline, limited := ctx.Deadline()
	switch {
	case ctx.Err() != nil, limited && errors.Is(err, context.DeadlineExceeded) && time.Until(deadline) < RefreshInterval:
		return false
	case errors.Is(err, cluster.ErrToken), errors.Is(err, rpc.ErrForbidden):
		return false
	case errors.Is(err, context.Canceled): // ctx is alive, so the server has canceled the call
		err = errInterrupted
	case errors.Is(err, rpc.ErrNotLeader): // the server has responded, during an election
	case !r.answered && (!r.ViaIngress || !errors.Is(err, rpc.ErrUnreachable)):
		return false
	}
	if r.failure == nil {
		fmt.Fprintf(r.Notes, "jaco: %v\nRetrying until --timeout ends.\n", err)
	}
	r.failure = err
	return true
}

// Explain returns the reason for a timeout. That is the given message, unless calls were failing.
func (r *Reconnector) Explain(message string) string {
	if r.failure != nil {
		return r.failure.Error()
	}
	return message
}

// ResolveDeployment calls the function of that name until the server responds or the timeout ends.
func (r *Reconnector) ResolveDeployment(ctx context.Context, client *rpc.Client, name string, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		resolved, err := ResolveDeployment(ctx, client, name)
		if err == nil || !r.ShouldRetry(ctx, err) || !wait.Sleep(ctx, RefreshInterval) {
			return resolved, err
		}
	}
}

// RefreshInterval is how often --wait polls for the branch head. Each poll makes the leader contact
// the git remote.
const RefreshInterval = 2 * time.Second

// ErrStopWatch ends a status watch.
var ErrStopWatch = errors.New("stop watching")

// ErrTimeout is the cause of a context whose time limit for a wait has ended.
var ErrTimeout = errors.New("timed out")

// TimeoutError returns an error with ExitNotConverged and the message if a wait has timed out. Otherwise it
// returns err.
func TimeoutError(ctx context.Context, err error, after time.Duration, message string) error {
	// The daemon may notice the deadline before the local context does.
	if !errors.Is(context.Cause(ctx), ErrTimeout) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return &ExitCodeError{ExitNotConverged, fmt.Errorf("not converged after %s: %s", after, message)}
}
