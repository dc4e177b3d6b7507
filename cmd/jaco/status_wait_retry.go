package main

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

// reconnector decides whether --wait continues after a call has failed.
type reconnector struct {
	notes io.Writer // receives one line for each outage
	// viaIngress is set for a server on the dashboard's domain. A pipeline may start its wait just
	// when the node behind that domain restarts.
	viaIngress bool
	answered   bool  // a call has succeeded
	failure    error // the latest error since the last successful call
}

// succeeded records a successful call.
func (r *reconnector) succeeded() { r.answered, r.failure = true, nil }

// shouldRetry records a failed call, and reports whether to repeat it. An error before the first
// response usually means a wrong address or argument.
func (r *reconnector) shouldRetry(ctx context.Context, err error) bool {
	// The daemon may notice the deadline before the local context does.
	deadline, limited := ctx.Deadline()
	switch {
	case ctx.Err() != nil, limited && errors.Is(err, context.DeadlineExceeded) && time.Until(deadline) < refreshInterval:
		return false
	case errors.Is(err, cluster.ErrToken), errors.Is(err, rpc.ErrForbidden):
		return false
	case errors.Is(err, context.Canceled): // ctx is alive, so the server has canceled the call
		err = errInterrupted
	case !r.answered && (!r.viaIngress || !errors.Is(err, rpc.ErrUnreachable)):
		return false
	}
	if r.failure == nil {
		fmt.Fprintf(r.notes, "jaco: %v\nRetrying until --timeout ends.\n", err)
	}
	r.failure = err
	return true
}

// explain returns the reason for a timeout. That is the given message, unless calls were failing.
func (r *reconnector) explain(message string) string {
	if r.failure != nil {
		return r.failure.Error()
	}
	return message
}

// resolveDeployment calls the function of that name until the server responds or the timeout ends.
func (r *reconnector) resolveDeployment(ctx context.Context, client *rpc.Client, name string, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		resolved, err := resolveDeployment(ctx, client, name)
		if err == nil || !r.shouldRetry(ctx, err) || !wait.Sleep(ctx, refreshInterval) {
			return resolved, err
		}
	}
}
