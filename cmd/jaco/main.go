// Command jaco shows a cluster's status, verifies its audit log, and bootstraps it. It cannot
// deploy anything, because only a signed commit changes the desired state.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	_ "time/tzdata" // for the schedules of jobs, on hosts without it

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	buildversion "github.com/jaco-sh/jaco/cmd/version"
)

// version is set by the linker. Otherwise main derives it from the Go build information.
var version = buildversion.Unknown

const exitCodesHelp = `Exit codes:
  0  success
  1  error
  2  invalid usage
  3  not converged (--wait, --exit-code)
  4  verification failed, or the plan has errors
  5  token revoked`

const rightsHelp = `On a node, members of the group jaco can run jaco without root. These bootstrap
commands need root: check, init, join, repo, reanchor, recover, backup key, and
the restore of a cluster.`

func main() {
	version = buildversion.Of(version, debug.ReadBuildInfo)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal ends the process, even if the command is blocked reading a token from stdin.
	context.AfterFunc(ctx, stop)
	terminal.EnableEscapeSequences()
	code := run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

// run executes one command line and returns the exit code.
func run(ctx context.Context, args []string) int {
	root := newRoot()
	root.SetArgs(args)
	err := explainGuess(root, args)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err == nil {
		return 0
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return 128 + int(syscall.SIGINT)
	}
	if !errors.Is(err, cli.ErrAlreadyPrinted) {
		printError(root.ErrOrStderr(), err)
	}
	if errors.Is(err, cluster.ErrTokenRevoked) {
		return cli.ExitRevoked
	}
	if status, ok := errors.AsType[*cli.ExitCodeError](err); ok {
		return status.Code
	}
	return cli.ExitError
}

func printError(out io.Writer, err error) { terminal.Println(out, "jaco: "+err.Error(), "") }

func newRoot() *cobra.Command {
	var global cli.Flags
	root := &cobra.Command{
		Use:   "jaco",
		Short: "Inspect, audit and set up a JACO cluster",
		Long: `Inspect, audit and set up a JACO cluster.

JACO runs the compose files of a signed git repository on Docker hosts. This
command does not deploy anything: to change what runs, push a signed commit.

` + describeCommonTasks() + "\n\n" + rightsHelp + "\n\n" + exitCodesHelp,
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cli.UsageArgs(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("jaco {{.Version}}\n")
	global.AddTo(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return &cli.ExitCodeError{Code: cli.ExitUsage, Err: cli.WithHelpHint(cmd, err)}
	})
	status := show.Command(&global)
	status.AddCommand(newEvents(&global))
	root.AddCommand(status, newAudit(&global), newBootstrap(&global), newVersion())
	return root
}

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cli.UsageArgs(cobra.NoArgs),
		Run:   func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), "jaco", version) },
	}
}
