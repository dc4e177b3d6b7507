// Package show implements "jaco status" and the subcommands that print a part of the status, logs or resource
// usage. It also implements --wait.
package show

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/plan"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// statusFlags holds the flags of "jaco status".
type statusFlags struct {
	output   string
	watch    bool
	wait     bool
	revision string
	timeout  time.Duration
	exitCode bool
	receipt  bool
	// healthyFor is the shortest period that a receipt must cover.
	healthyFor time.Duration
	patch      plan.PatchFlags
}

// WaitHelp is the part of the help of "jaco status" that explains --wait.
const WaitHelp = `With --wait, the cluster polls the repository, and the command waits until the
branch head has converged and every live ingress node serves it. It also waits
for requested job runs and backups.
Without a deployment, it waits for cluster.yaml, drains and upgrades too.

The wait fails if the head or an allowed signer's tag is refused, a deployment
has failed or is held for its data, or a rollout is paused. It also fails if a
requested run, a requested backup or an upgrade fails. It reports failing
requests and missing certificates, but only --exit-code fails for them.

In CI, use --wait --revision $SHA, because --exit-code may report on the previous
commit. If a later commit changes the same deployment, its result counts instead.
After a rollback by tag, the wait succeeds once the previous revision is healthy,
unless you name the deployment and a --revision that no longer runs.`

// Command returns the command "status" with its subcommands, except "events".
func Command(global *cli.Flags) *cobra.Command {
	var flags statusFlags
	cmd := &cobra.Command{
		Use:               "status [DEPLOYMENT[/SERVICE]]",
		ValidArgsFunction: cli.CompleteDeployment(global, cli.Services),
		Short:             "Show the sync state and health of deployments",
		Long: `Show the sync state and health of all deployments, or the replicas of one
deployment or service. REVISION is the commit that runs. TARGET appears if another
commit should run. Add -o wide for whole reasons and ignored compose fields.`,
		Example: "  jaco status\n  jaco status shop/api\n  jaco status --wait --revision $SHA\n" +
			"  jaco status shop --patch --sign",
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			target, err := cli.ParseTarget(args)
			if err != nil {
				return err
			}
			return runStatusCommand(cmd, global, target, flags)
		},
	}
	// The details of --wait follow the flags. Subcommands inherit the template.
	cmd.SetUsageTemplate(cmd.UsageTemplate() + `{{if eq .Name "status"}}` + "\n" + WaitHelp + "\n{{end}}")
	flags.addTo(cmd, global)
	cmd.PersistentFlags().StringVarP(&flags.output, "output", "o", "table", "output `format`: table, wide, json or yaml")
	cmd.AddCommand(
		newStatusSubcommand(global, &flags, "sync", "Show the branch head, pending approvals and refused commits",
			renderSync, func(s *status.Status) any { return s.Sync }),
		newStatusSubcommand(global, &flags, "nodes", "List nodes", renderNodes, func(s *status.Status) any { return s.Nodes }),
		newStatusSubcommand(global, &flags, "routes", "List ingress routes and their readiness", renderRoutes, func(s *status.Status) any { return s.Routes }),
		newStatusSubcommand(global, &flags, "certs", "List the TLS certificates of routes", renderCertificates, func(s *status.Status) any { return s.Certificates }),
		newUnreservedSubcommand(global, &flags, "keys", "Show the rotation state of the cluster's CA and secret",
			renderKeys, func(s *status.Status) any { return s.Keys }),
		newUnreservedSubcommand(global, &flags, "volumes", "List the volumes on all nodes, with approximate sizes", renderVolumes,
			func(s *status.Status) any { return s.Volumes }),
		newBackups(global, &flags),
		newUnreservedSubcommand(global, &flags, "backup-requests", "List the backups requested by a tag or by before_update", renderBackupRequests,
			func(s *status.Status) any { return s.BackupRequests }),
		newUnreservedSubcommand(global, &flags, "jobs", "List jobs with their next and recent runs", renderJobs,
			func(s *status.Status) any { return s.Jobs }),
		newUnreservedSubcommand(global, &flags, "tokens", "List read tokens and join tokens",
			renderTokens, func(s *status.Status) any { return s.Tokens }),
		newLogs(global, &flags),
		newUsage(global, &flags),
		newRecipient(global),
		plan.Command(global, &flags.output, FollowRollouts),
	)
	return cmd
}

// AddTo registers the flags that apply to the status of deployments.
func (f *statusFlags) addTo(cmd *cobra.Command, global *cli.Flags) {
	cmd.Flags().BoolVarP(&f.watch, "watch", "w", false, "print the status again after every change")
	cmd.Flags().BoolVar(&f.wait, "wait", false, "wait until the branch head has converged, failed or been refused")
	cmd.Flags().StringVar(&f.revision, "revision", "", "with --wait, wait for a head that contains this `commit`")
	cmd.Flags().DurationVar(&f.timeout, "timeout", defaultWaitTimeout, "time limit for --wait")
	cmd.Flags().BoolVar(&f.exitCode, "exit-code", false, "exit with 3 unless everything shown is synced and healthy")
	cmd.Flags().BoolVar(&f.receipt, "receipt", false, "print a signed receipt that the deployment is healthy, for a promotion")
	cmd.Flags().DurationVar(&f.healthyFor, "healthy-for", 0, "with --receipt, fail unless the deployment has been healthy for this long")
	f.patch.AddTo(cmd, global, FollowRollouts)
}

// runStatusCommand connects to the daemon and runs "jaco status" for t.
func runStatusCommand(cmd *cobra.Command, global *cli.Flags, t cli.Target, flags statusFlags) error {
	return cli.WithClient(global, func(client *rpc.Client) error {
		selected, err := global.SelectEndpoint()
		if err != nil {
			return err
		}
		retry := &cli.Reconnector{Notes: cmd.ErrOrStderr(), ViaIngress: rpc.IsURL(selected.Server)}
		if flags.wait {
			t.Deployment, err = retry.ResolveDeployment(cmd.Context(), client, t.Deployment, flags.timeout)
		} else {
			t.Deployment, err = cli.ResolveDeployment(cmd.Context(), client, t.Deployment)
		}
		if err != nil {
			return err
		}
		if flags.patch.Requested() && t.Deployment == signing.ClusterUnit {
			return plan.RunClusterPatch(cmd, client, flags.patch)
		}
		if flags.patch.Requested() {
			return plan.RunStatusPatch(cmd, client, t, flags.patch)
		}
		return runStatus(cmd.Context(), client, t, flags, cmd.OutOrStdout(), retry)
	})
}

func runStatus(ctx context.Context, client *rpc.Client, t cli.Target, flags statusFlags, out io.Writer, retry *cli.Reconnector) error {
	if err := cli.CheckOutput(flags.output); err != nil {
		return err
	}
	if flags.revision != "" && !flags.wait {
		return cli.Usagef("--revision requires --wait")
	}
	if flags.healthyFor != 0 && !flags.receipt {
		return cli.Usagef("--healthy-for requires --receipt")
	}
	if flags.receipt {
		return showReceipt(ctx, client, t, flags, out)
	}
	if flags.wait {
		return waitConverged(ctx, client, t, flags, out, retry)
	}
	if flags.watch {
		return client.WatchStatus(ctx, t.Deployment, func(st *status.Status) error {
			if terminal.IsTerminal(out) {
				fmt.Fprint(out, "\x1b[H\x1b[2J")
			}
			return showStatus(st, t, flags.output, out)
		})
	}
	st, err := client.StatusOf(ctx, t.Deployment)
	if err == nil && mayBeApproved(st, t.Deployment) {
		cli.AwaitHeadBriefly(ctx, client)
		st, err = client.StatusOf(ctx, t.Deployment)
	}
	if err != nil {
		return err
	}
	unconverged := convergedError(st, t)
	addFailedLogs(ctx, client, st, t, flags.output)
	if err := showStatus(st, t, flags.output, out); err != nil {
		return err
	}
	plan.PrintPatchHint(ctx, out, st, t, flags.output)
	if !flags.exitCode {
		return nil
	}
	return unconverged
}

// mayBeApproved reports whether the status asks for an approval that a poll of the repository could find. An empty
// deployment stands for all.
func mayBeApproved(st *status.Status, deployment string) bool {
	isShown := func(p status.Pending) bool { return deployment == "" || p.Deployment == deployment }
	waits := slices.ContainsFunc(st.Sync.Pending, isShown) ||
		slices.ContainsFunc(st.Sync.Outdated, func(o status.Outdated) bool { return isShown(o.Pending) })
	return waits && st.Cluster.Leader != "" && st.Sync.State != cluster.SyncUnreachable
}

// showStatus prints the whole status, or the selected part of it.
func showStatus(st *status.Status, t cli.Target, output string, out io.Writer) error {
	if t.Deployment != "" {
		selected, err := cli.SelectTarget(st, t)
		if err != nil {
			return err
		}
		if encoded, err := cli.EncodeOutput(out, output, selected); encoded {
			return err
		}
		err = renderDeployment(out, selected, t.Service, output == "wide")
		renderReleases(out, st, selected.Name)
		return err
	}
	if encoded, err := cli.EncodeOutput(out, output, st); encoded {
		return err
	}
	return renderStatus(out, st, output == "wide")
}

func newStatusSubcommand(global *cli.Flags, flags *statusFlags, name, help string,
	render func(io.Writer, *status.Status, bool) error, part func(*status.Status) any,
) *cobra.Command {
	return &cobra.Command{
		Use:     name,
		Short:   help,
		Args:    cli.UsageArgs(cobra.NoArgs),
		PreRunE: cli.ValidOutput(&flags.output),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.WithClient(global, func(client *rpc.Client) error {
				st, err := client.Status(cmd.Context())
				if err == nil && name == "sync" && mayBeApproved(st, "") {
					cli.AwaitHeadBriefly(cmd.Context(), client)
					st, err = client.Status(cmd.Context())
				}
				if err != nil {
					return err
				}
				if encoded, err := cli.EncodeOutput(cmd.OutOrStdout(), flags.output, part(st)); encoded {
					return err
				}
				if name == backupsCommand {
					addBackupLogs(cmd.Context(), client, st, flags.output)
				}
				return render(cmd.OutOrStdout(), st, flags.output == "wide")
			})
		},
	}
}

// newUnreservedSubcommand returns a status subcommand whose name is not reserved, so a deployment
// may have the same name. In that case:
//   - Table output shows the deployment above the subcommand's own output.
//   - JSON and YAML output show only the deployment.
//
// The flags --watch, --wait, --revision, --exit-code and --receipt always refer to the deployment
// of that name.
func newUnreservedSubcommand(global *cli.Flags, flags *statusFlags, name, help string,
	list func(io.Writer, *status.Status, bool) error, part func(*status.Status) any,
) *cobra.Command {
	named := cli.Target{Deployment: name}
	render := func(out io.Writer, st *status.Status, wide bool) error {
		if d, err := cli.SelectTarget(st, named); err == nil {
			if err := renderDeployment(out, d, "", wide); err != nil {
				return err
			}
			fmt.Fprintln(out)
		}
		return list(out, st, wide)
	}
	cmd := newStatusSubcommand(global, flags, name, help, render,
		func(s *status.Status) any {
			if d, err := cli.SelectTarget(s, named); err == nil {
				return d
			}
			return part(s)
		})
	cmd.Long = cmd.Short + ".\n\nIf a deployment is named \"" + name + "\", it is shown above the list.\n" +
		"--watch, --wait and --exit-code apply to that deployment."
	flags.addTo(cmd, global)
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if flags.watch || flags.wait || flags.exitCode || flags.receipt || flags.revision != "" || flags.patch.Requested() {
			return runStatusCommand(cmd, global, named, *flags)
		}
		return show(cmd, args)
	}
	return cmd
}
