package node

import (
	"context"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Logs calls each for the log lines of a deployment, as `jaco status logs` shows them. Calls are
// never concurrent. With Follow, it keeps streaming new lines.
func (r reader) Logs(ctx context.Context, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	m := r.member.Load()
	if m == nil {
		return rpc.ErrNotInitialized
	}
	return (&controlService{member: m}).Lines(ctx, request, each)
}

// Usage returns a deployment's resource usage over the last day, on all nodes.
func (r reader) Usage(ctx context.Context, deployment string) (*cluster.Usage, error) {
	m := r.member.Load()
	if m == nil {
		return nil, rpc.ErrNotInitialized
	}
	return (&controlService{member: m}).Usage(ctx, deployment)
}
