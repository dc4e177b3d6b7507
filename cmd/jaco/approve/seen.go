package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// A push can succeed without reaching the cluster, for example if the remote is a fork. The limits below allow for a
// git host whose replicas lag.
const (
	commitPolls    = 3
	commitPollWait = time.Second
	tagTimeout     = 30 * time.Second
)

// awaitCommit returns an error unless the cluster finds a pushed commit on its branch. It then waits briefly until the
// cluster has verified the branch.
func (s *reviewSession) awaitCommit(ctx context.Context, id signing.Hash) error {
	return cli.WithClient(s.global, func(client *rpc.Client) error {
		for poll := 1; ; poll++ {
			_, isFound, err := client.Refresh(ctx, id.String())
			if isFound {
				cli.AwaitHead(ctx, client)
				return nil
			}
			if poll == commitPolls || !wait.Sleep(ctx, commitPollWait) {
				return errors.Join(s.unseenError(ctx, client, "commit "+id.Short()), err)
			}
		}
	})
}

// awaitTags makes the cluster poll the repository, and returns its status once isSeen accepts it.
func (s *reviewSession) awaitTags(
	ctx context.Context, client *rpc.Client, isSeen func(*status.Status) bool,
) (*status.Status, error) {
	cli.AwaitHead(ctx, client)
	waiting, cancel := context.WithTimeout(ctx, tagTimeout)
	defer cancel()
	var seen *status.Status
	_ = client.WatchStatus(waiting, "", func(st *status.Status) error { // every other end leaves seen nil
		if isSeen(st) {
			seen = st
		} else if st.Sync.State != cluster.SyncUnreachable {
			return nil
		}
		return cli.ErrStopWatch
	})
	if seen == nil {
		return nil, s.unseenError(ctx, client, "your tag")
	}
	return seen, nil
}

// countsApprovals reports whether the missing approvals of each tag's unit differ between two statuses.
func countsApprovals(before, after *status.Status, tags []reviewTag) bool {
	return !slices.ContainsFunc(tags, func(tag reviewTag) bool {
		unit := before.Cluster.Deployment(tag.scope)
		was := missingApprovals(before, unit)
		is := missingApprovals(after, unit)
		if was == nil || is == nil {
			return false
		}
		return was.Revision == is.Revision && was.Reason == is.Reason && slices.Equal(was.Eligible, is.Eligible)
	})
}

// missingApprovals returns a unit's waiting change, or else its need for a new approval, or nil.
func missingApprovals(st *status.Status, unit string) *status.Pending {
	if pending := st.Sync.PendingOf(unit); pending != nil {
		return pending
	}
	for i := range st.Sync.Outdated {
		if o := &st.Sync.Outdated[i]; o.Deployment == unit {
			return &o.Pending
		}
	}
	return nil
}

// unseenError explains that the cluster has not seen something that was pushed.
func (s *reviewSession) unseenError(ctx context.Context, client *rpc.Client, subject string) error {
	remote := s.repo.Remote(ctx)
	hint := "To see why, run: jaco status sync"
	if st, err := client.Status(ctx); err == nil && st.Sync.State != cluster.SyncUnreachable {
		const format = "It follows the branch %s of %s. If %s is another repository, such as a fork, " +
			"give the branch another remote with `git branch --set-upstream-to`."
		hint = review.Printable(fmt.Sprintf(format, st.Sync.Branch, st.Sync.Repo, remote))
	}
	err := fmt.Errorf("%s is on the remote %s, but the cluster has not seen it", subject, remote)
	return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: cli.WithHint(err, hint)}
}

// checkRemote returns an error if another remote of the clone is the cluster's repository. The cluster's status does
// not show the approvals of a pull request, so a tag pushed to a fork would remain unnoticed.
func (s *reviewSession) checkRemote(ctx context.Context, st *status.Status) error {
	remote := s.repo.Remote(ctx)
	matching := localgit.RemotesFor(ctx, s.repo.Dir, st.Sync.Repo)
	if len(matching) == 0 || slices.Contains(matching, remote) {
		return nil
	}
	upstream := status.ShellName(matching[0] + "/" + st.Sync.Branch)
	return cli.WithHint(
		fmt.Errorf("the branch %s follows the remote %s, but the cluster follows %s", st.Sync.Branch, remote,
			matching[0]),
		"To change that, run: git branch --set-upstream-to "+upstream+" "+status.ShellName(st.Sync.Branch),
	)
}

// errNoNode ends a command that has pushed a commit to the deployed branch without a node.
var errNoNode = &cli.ExitCodeError{
	Code: cli.ExitNotConverged,
	Err: cli.WithHint(errors.New("the commit is pushed, but no node answers, so its result is unknown"),
		"To follow the result where a node answers, run: jaco status --wait"),
}
