package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// followRequest waits until the work that a pushed tag requests has ended, or needs another signer. It prints the output of
// a one-off command.
func followRequest(ctx context.Context, client *rpc.Client, tag string, timeout time.Duration, out io.Writer) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, cli.ErrTimeout)
	defer cancel()
	var last requestState
	var reportUnreachable sync.Once
	_, _, _ = client.Refresh(ctx, "") // otherwise the next poll finds the tag
	err := client.WatchStatus(ctx, "", func(st *status.Status) error {
		now, found := requestProgress(st, tag)
		switch {
		case !found && st.Sync.State == cluster.SyncUnreachable:
			reportUnreachable.Do(func() {
				fmt.Fprintln(out, "The tag waits, because the cluster cannot fetch the repository:")
				terminal.Println(out, terminal.Sanitize(st.Sync.Reason), "  ")
				fmt.Fprintln(out, "To see the remedy, run: jaco status sync")
			})
			return nil
		case !found || st.Sync.Verifying:
			return nil
		case now.Approve != "":
			fmt.Fprintln(out, terminal.Sanitize(now.Reason+", with: "+cmp.Or(now.Review, now.Approve)))
		case now.State != status.TagFailed && (now.Reason != last.Reason || now.State != last.State):
			fmt.Fprintln(out, terminal.Sanitize(cmp.Or(now.Reason, string(now.State))))
		}
		if now.State == status.TagDone {
			warnOfUnverifiedBackups(out, st, tag)
		}
		if last = now; last.State != status.TagPending || last.Approve != "" {
			return cli.ErrStopWatch
		}
		return nil
	})
	if last.Run != nil && last.Logs != "" {
		printOutput(ctx, client, &last, out)
	}
	noun := string(signing.RequestKindOf(tag).Action)
	switch action := signing.Action(noun); {
	case action == signing.ActionExec:
		noun = "command"
	case action.IsIntervention():
		noun = "change"
	}
	switch {
	case !errors.Is(err, cli.ErrStopWatch):
		return cli.TimeoutError(ctx, err, timeout, cmp.Or(last.Reason, "the cluster has not seen the tag; see `jaco status`"))
	case last.State == status.TagFailed && last.Run != nil:
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: errors.New(last.Reason)}
	case last.State == status.TagFailed:
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: fmt.Errorf("no %s: %s", noun, last.Reason)}
	case last.State == status.TagPending:
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: fmt.Errorf("the %s needs another signer", noun)}
	}
	return nil
}

// warnOfUnverifiedBackups prints a warning for each backup of a tag whose verification could not run.
func warnOfUnverifiedBackups(out io.Writer, st *status.Status, tag string) {
	for i := range st.Backups {
		b := &st.Backups[i]
		isRequested := slices.ContainsFunc(st.BackupRequests, func(q status.BackupRequest) bool {
			return q.Tag == tag && q.Deployment == b.Deployment && q.Volume == b.Volume
		})
		if isRequested && b.State == status.BackupUnproved {
			name := st.Cluster.DisplayName(b.Deployment) + b.Label()
			fmt.Fprintln(out, terminal.Sanitize("Warning: the backup of "+name+" is not verified: "+b.Reason))
		}
	}
}

// requestState is the state of a request tag.
type requestState struct {
	status.Action
	deployment string // set if the tag has an action
}

// requestProgress returns the state of a request tag, or of the request that the tag approves. It prefers the deployments'
// actions and backups, because the next commit removes a finished tag from the sync status. A refused or ignored tag has no action.
func requestProgress(st *status.Status, tag string) (_ requestState, found bool) {
	if at := slices.IndexFunc(st.Sync.Tags, func(t status.Tag) bool { return t.Tag == tag }); at >= 0 && !hasAction(st, tag) {
		return requestState{Action: status.Action{State: st.Sync.Tags[at].State, Reason: st.Sync.Tags[at].Reason}}, true
	}
	requested, _, _ := strings.Cut(tag, signing.ApprovalSeparator)
	isRequest := func(a status.Action) bool {
		return a.Tag == tag || a.Tag == requested && slices.Contains(a.Approvals, tag)
	}
	for i := range st.Deployments {
		d := &st.Deployments[i]
		if at := slices.IndexFunc(d.Actions, isRequest); at >= 0 {
			return requestState{d.Actions[at], d.Name}, true
		}
	}
	if warning := st.Cluster.WarningAboutTag(tag); warning != "" {
		return requestState{Action: status.Action{State: status.TagFailed, Reason: warning}}, true
	}
	backups := slices.DeleteFunc(slices.Clone(st.BackupRequests), func(b status.BackupRequest) bool { return b.Tag != tag })
	if len(backups) == 0 {
		return requestState{}, false
	}
	if at := slices.IndexFunc(backups, func(b status.BackupRequest) bool { return b.State != status.BackupRequestDone }); at >= 0 {
		return requestState{Action: status.Action{State: status.TagFailed, Reason: backups[at].Reason}}, true // a pending tag is in Sync.Tags
	}
	return requestState{Action: status.Action{State: status.TagDone}}, true
}

func hasAction(st *status.Status, tag string) bool {
	return slices.ContainsFunc(st.Deployments, func(d status.Deployment) bool {
		return slices.ContainsFunc(d.Actions, func(a status.Action) bool { return a.Tag == tag })
	})
}

// outputLines is the number of lines that printOutput prints at most.
const outputLines = 50

// printOutput prints the end of a one-off command's log.
func printOutput(ctx context.Context, client *rpc.Client, q *requestState, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, cli.NodeTimeout)
	defer cancel()
	logs := rpc.LogsRequest{Deployment: q.deployment, Service: cluster.ExecService(q.Service), Tail: outputLines}
	_ = client.Logs(ctx, logs, func(line rpc.LogLine) error { // the user's token may not allow logs
		if line.Replica == q.Run.ID && !line.Notice {
			fmt.Fprintln(out, "  | "+terminal.Sanitize(strings.ReplaceAll(string(line.Text), "\t", " ")))
		}
		return nil
	})
	fmt.Fprintln(out, terminal.Sanitize("To read the whole output, run: "+q.Logs))
}
