package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/signing"
)

func newRestoreVolumes(global *cli.Flags) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "volumes [DIR]",
		Short: "Write the edits that restore all lost volumes",
		Long: `Edit a clone of the fleet repository so that each lost volume is restored from
its newest good backup. A volume is lost if no node of the cluster has its data.
The command only writes files. "jaco audit review . --sign" signs and pushes them.

DIR is any directory in the clone. The default is the current directory.

The command first waits until the cluster has fetched the branch and has read the
backup targets. It sets x-jaco-restore, and removes the settings that tie the
volume and its services to a lost node. With environments, it edits only the
environment's files.

For lost volumes without a backup, including unnamed volumes, it prints a commit
that gives them up. It unties them from the lost nodes too.

The exit code is 1 if a lost volume is left out. The edits for the other volumes
are still written.`,
		Example: "  jaco bootstrap restore volumes",
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := cli.FleetRoot(append(args, ".")[0])
			if err != nil {
				return err
			}
			var st *status.Status
			if err := cli.WithClient(global, func(client *rpc.Client) (err error) {
				st, err = awaitBackupLists(cmd.Context(), client, timeout, cmd.ErrOrStderr())
				return err
			}); err != nil {
				return err
			}
			return restoreVolumes(cmd.Context(), cmd.OutOrStdout(), dir, st)
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "leave out the volumes whose backups are not listed after this `duration`")
	return cmd
}

// awaitBackupLists returns a status that reflects the branch head and lists the backups of all lost
// volumes. After the timeout it accepts missing lists, so that one broken target does not block the rest.
func awaitBackupLists(ctx context.Context, client *rpc.Client, timeout time.Duration, notes io.Writer) (*status.Status, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, cli.ErrTimeout)
	defer cancel()
	retry := &cli.Reconnector{Notes: notes}
	var current *status.Status // the last status that reflects the branch head
	var head, printed string
	for {
		var st *status.Status
		var err error
		if current == nil {
			head, _, err = client.Refresh(ctx, "")
		}
		if err == nil {
			st, err = client.Status(ctx)
		}
		switch {
		case err == nil:
			retry.Succeeded()
			why := "the cluster to verify commit " + terminal.ShortID(head)
			if current != nil || hasVerified(&st.Sync, head) {
				current, why = st, unlistedVolume(st)
			}
			if why == "" {
				return st, nil
			}
			if why != printed {
				fmt.Fprintln(notes, "Waiting for "+terminal.Sanitize(why))
			}
			printed = why
		case retry.ShouldRetry(ctx, err):
		case !errors.Is(context.Cause(ctx), cli.ErrTimeout) && !errors.Is(err, context.DeadlineExceeded):
			return nil, err
		}
		if wait.Sleep(ctx, cli.RefreshInterval) {
			continue
		}
		if current != nil && errors.Is(context.Cause(ctx), cli.ErrTimeout) {
			return current, nil
		}
		return nil, cli.TimeoutError(ctx, ctx.Err(), timeout, retry.Explain("the cluster has not verified the branch head; see jaco status sync"))
	}
}

// hasVerified reports whether the cluster has accepted a commit, or has decided not to accept it.
func hasVerified(s *status.Sync, head string) bool {
	return s.Accepted == head || s.Head == head && s.State == cluster.SyncSynced && s.Reason != "" ||
		slices.ContainsFunc(s.Refused, func(r status.Refusal) bool { return r.Head == head })
}

// unlistedVolume describes the first lost volume whose backups are not known yet, or returns "". A new cluster does not
// know which volumes are lost before it has read their backups.
func unlistedVolume(st *status.Status) string {
	for i := range st.Backups {
		b := &st.Backups[i]
		isNew := slices.ContainsFunc(st.Deployments, func(d status.Deployment) bool {
			return d.Name == b.Deployment && d.Revision == "" && d.Health != status.HealthDegraded && d.Health != status.HealthSuspended
		})
		if isNew && b.Lost == nil && b.Node == "" && b.State != status.BackupFailed && !isBeingRestored(st, b) {
			return fmt.Sprintf("the first start of %s/%s", b.Deployment, b.Volume)
		}
	}
	for i := range st.Backups {
		if b := &st.Backups[i]; b.Lost != nil && !b.Lost.Listed {
			return fmt.Sprintf("the backups of %s/%s: %s", b.Deployment, b.Volume, b.Lost.Advice)
		}
	}
	return ""
}

// restoreVolumes edits the clone in dir, and prints the result.
func restoreVolumes(ctx context.Context, out io.Writer, dir string, st *status.Status) error {
	volumes := findLostVolumes(st)
	if len(volumes) == 0 {
		_, err := fmt.Fprintln(out, "No volume is lost, so no file was changed.\n"+
			"The volumes of a node that is down count as lost only once the node is removed.\n"+
			"To restore any one volume, run: jaco bootstrap restore volume DEPLOYMENT/VOLUME")
		return err
	}
	if err := checkCloneIsCurrent(ctx, dir, &st.Sync); err != nil {
		return err
	}
	tree, err := worktree.Open(ctx, dir)
	if err != nil {
		return err
	}
	drafts, err := worktree.Drafts(tree.Files, st.Cluster.Environments)
	if err != nil {
		return err
	}
	var restored []fleet.Draft
	for i := range volumes {
		v := &volumes[i]
		restored = append(restored, drafts[v.deployment.Name])
		if draft, found := drafts[v.deployment.Name]; found && v.problem == "" && hasFailed(v.deployment) {
			if err := compareRelease(ctx, dir, st, v.deployment, draft).check(v.deployment, draft); err != nil {
				v.problem = err.Error()
			}
		}
	}
	changes := editLostVolumes(st, tree, drafts, volumes)
	result, err := tree.Apply(ctx, restoreEdit(st, changes, restored...))
	if err != nil {
		return err
	}
	return printLostVolumes(out, dir, volumes, changes, result)
}

// checkCloneIsCurrent returns an error if a clone has commits, but not the accepted commit.
func checkCloneIsCurrent(ctx context.Context, dir string, sync *status.Sync) error {
	if _, err := localgit.ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", "HEAD"); err != nil {
		return nil //nolint:nilerr // the clone has no commits
	}
	if _, err := localgit.Output(ctx, dir, "merge-base", "--is-ancestor", "--end-of-options", sync.Accepted, "HEAD"); err != nil {
		return cli.WithHint(fmt.Errorf("the clone in %s lacks the cluster's accepted commit %s, so nothing was changed", dir, terminal.ShortID(sync.Accepted)),
			fmt.Sprintf("Check out the branch %s, and run git pull.", terminal.Sanitize(sync.Branch)))
	}
	return nil
}

// printLostVolumes returns an error if a volume is left out.
func printLostVolumes(out io.Writer, dir string, volumes []lostVolume, changes []cli.FileChange,
	result *worktree.Result) error {
	t := terminal.NewTable(out, "VOLUME", "BACKUP (UTC)", "NOTE")
	t.WrapLast()
	left := 0
	for i := range volumes {
		v := &volumes[i]
		if v.problem != "" {
			left++
			t.Add(terminal.TextCell(v.label), terminal.Cell{Text: "left out", Colour: terminal.Red},
				t.Reason(v.label, cluster.JoinReasons(v.problem, v.note)))
		} else {
			t.Add(terminal.TextCell(v.label), terminal.TextCell(v.backup.UTC().Format(time.DateTime)), t.Reason(v.label, v.note))
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out)
	for _, c := range changes {
		fmt.Fprintln(out, "Wrote", terminal.Sanitize(c.Path))
	}
	if len(changes) == 0 {
		fmt.Fprintln(out, "No file was changed.")
	} else {
		result.Print(out)
	}
	printGiveUp(out, volumes) // first, because the review waits for those services too
	if left < len(volumes) {
		fmt.Fprint(out, "\nWrites after these backups will not be restored.")
	}
	if left < len(volumes) || len(changes) > 0 {
		fmt.Fprintf(out, "\nTo review, sign and push the edits, run: %s\n",
			worktree.SignCommand(dir, "Restore the lost volumes"))
	}
	if left > 0 {
		return fmt.Errorf("%d of %d lost volumes %s left out", left, len(volumes), cluster.OneOrMany(left, "was", "were"))
	}
	return nil
}

// printGiveUp prints the step that gives up the lost volumes without backups, if there are any.
func printGiveUp(out io.Writer, volumes []lostVolume) {
	var trailers []string
	for i := range volumes {
		for _, line := range volumes[i].giveUps {
			trailers = append(trailers, " \\\n    --trailer "+status.ShellQuote(terminal.Sanitize(line)))
		}
	}
	if len(trailers) == 0 {
		return
	}
	fmt.Fprintln(out, "\nServices wait for their volumes that have no backup. To give up that data, and start them empty,\na root signer runs:")
	for some := range slices.Chunk(trailers, signing.MaxGiveUps) {
		fmt.Fprintf(out, "  git commit -S --allow-empty --only -m \"Give up the lost volumes\"%s &&\n    %s\n",
			strings.Join(some, ""), status.PushCommand)
	}
}
