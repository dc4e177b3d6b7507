package cli

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

const (
	// headTimeout limits AwaitHead.
	headTimeout = 20 * time.Second
	// headPollInterval is the time after which AwaitHead polls again, because another push may have replaced the head.
	headPollInterval = 3 * time.Second
)

// AwaitHead makes the cluster poll the repository, and waits briefly until it has verified the branch head. If that
// fails, the cluster's status covers an earlier commit.
func AwaitHead(ctx context.Context, client *rpc.Client) {
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	for {
		head, _, err := client.Refresh(ctx, "")
		if err != nil || awaitCommit(ctx, client, head) {
			return
		}
	}
}

// AwaitHeadBriefly is like AwaitHead, for a command that must answer soon even if the git host does not.
func AwaitHeadBriefly(ctx context.Context, client *rpc.Client) {
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout)
	defer cancel()
	AwaitHead(ctx, client)
}

// awaitCommit waits until the cluster has verified a head of the branch. It returns false after headPollInterval.
func awaitCommit(ctx context.Context, client *rpc.Client, head string) (isDone bool) {
	ctx, cancel := context.WithTimeout(ctx, headPollInterval)
	defer cancel()
	err := client.WatchStatus(ctx, "", func(st *status.Status) error {
		hasHead := st.Sync.Accepted == head || st.Sync.Head == head && st.Sync.Reason != ""
		if hasHead && !st.Sync.Verifying {
			return ErrStopWatch
		}
		return nil
	})
	return errors.Is(err, ErrStopWatch) || ctx.Err() == nil
}
