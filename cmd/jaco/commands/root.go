// Package commands assembles the command tree of jaco.
package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/audit"
	"github.com/jaco-sh/jaco/cmd/jaco/bootstrap"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
)

// ExitCodesHelp lists the exit codes.
const ExitCodesHelp = `Exit codes:
  0  success
  1  error
  2  invalid usage
  3  not converged (--wait, --exit-code)
  4  verification failed, or the plan has errors
  5  token revoked`

// RightsHelp says which commands need root.
const RightsHelp = `On a node, members of the group jaco can run jaco without root. These bootstrap
commands need root: check, init, join, repo, reanchor, recover, backup key, and
the restore of a cluster.`

// New returns the command "jaco".
func New(version string) *cobra.Command {
	var global cli.Flags
	root := &cobra.Command{
		Use:   "jaco",
		Short: "Inspect, audit and set up a JACO cluster",
		Long: `Inspect, audit and set up a JACO cluster.

JACO runs the compose files of a signed git repository on Docker hosts. This
command does not deploy anything: to change what runs, push a signed commit.

` + describeCommonTasks() + "\n\n" + RightsHelp + "\n\n" + ExitCodesHelp,
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cli.UsageArgs(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("jaco {{.Version}}\n")
	shortenSwitchesInUsage(root)
	global.AddTo(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return &cli.ExitCodeError{Code: cli.ExitUsage, Err: cli.WithHelpHint(cmd, err)}
	})
	status := show.Command(&global)
	status.AddCommand(audit.EventsCommand(&global))
	root.AddCommand(status, audit.Command(&global), bootstrap.Command(&global), newVersion(version))
	return root
}

func newVersion(version string) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cli.UsageArgs(cobra.NoArgs),
		Run:   func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), "jaco", version) },
	}
}
