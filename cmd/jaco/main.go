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
	buildversion "github.com/jaco-sh/jaco/cmd/version"
)

// version is set by the linker. Otherwise main derives it from the Go build information.
var version = buildversion.Unknown

// Exit codes, as documented in exitCodesHelp.
const (
	exitError        = 1
	exitUsage        = 2
	exitNotConverged = 3
	exitVerification = 4
	exitRevoked      = 5
)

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

// exitCodeError is an error with a specific exit code.
type exitCodeError struct {
	code int
	err  error
}

func (e *exitCodeError) Error() string { return e.err.Error() }
func (e *exitCodeError) Unwrap() error { return e.err }

// globalFlags holds the flags that all commands share.
type globalFlags struct {
	socket string
	// Flags for remote read access.
	server    string
	tokenFile string
	caHash    string
	context   string

	stdin   func() io.Reader
	changed func(flag string) bool // reports whether the command line has the global flag
}

func main() {
	version = buildversion.Of(version, debug.ReadBuildInfo)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal ends the process, even if the command is blocked reading a token from stdin.
	context.AfterFunc(ctx, stop)
	enableEscapeSequences()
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
	if !errors.Is(err, errAlreadyPrinted) {
		fmt.Fprintf(root.ErrOrStderr(), "jaco: %v\n", err)
	}
	if errors.Is(err, cluster.ErrTokenRevoked) {
		return exitRevoked
	}
	if status, ok := errors.AsType[*exitCodeError](err); ok {
		return status.code
	}
	return exitError
}

func newRoot() *cobra.Command {
	var global globalFlags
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
		Args:          usageArgs(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("jaco {{.Version}}\n")
	global.stdin, global.changed = root.InOrStdin, root.PersistentFlags().Changed
	root.PersistentFlags().StringVar(&global.socket, "socket", "/run/jaco/jaco.sock", "`path` of the local jacod socket")
	root.PersistentFlags().StringVar(&global.server, "server", "",
		"read from the node at `HOST:PORT` (or several, with commas), or from the dashboard at https://DOMAIN (default $JACO_SERVER)")
	root.PersistentFlags().StringVar(&global.tokenFile, "token-file", "", "read token `file` for --server, or - for stdin (default: the token in $JACO_TOKEN)")
	root.PersistentFlags().StringVar(&global.context, "context", "", "use the server and token of the context with this `name` (default $JACO_CONTEXT)")
	root.PersistentFlags().StringVar(&global.caHash, "ca-hash", "", "expected SHA-256 `hash` of the cluster's CA, for --server or --bundle")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return &exitCodeError{exitUsage, withHelpHint(cmd, err)} })
	root.AddCommand(newStatus(&global), newAudit(&global), newBootstrap(&global), newVersion())
	return root
}

// usageArgs wraps an argument validator so that its errors exit with exitUsage.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return &exitCodeError{exitUsage, withHelpHint(cmd, err)}
		}
		return nil
	}
}

// usagef returns an error for an invalid flag or argument, with exit code exitUsage.
func usagef(format string, args ...any) error {
	return &exitCodeError{exitUsage, fmt.Errorf(format, args...)}
}

// withHint adds a line to err's message that tells the user what to do.
func withHint(err error, hint string) error {
	return fmt.Errorf("%w\n%s", err, hint)
}

func withHelpHint(cmd *cobra.Command, err error) error {
	return withHint(err, "Run `"+cmd.CommandPath()+" --help` for usage.")
}

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  usageArgs(cobra.NoArgs),
		Run:   func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), "jaco", version) },
	}
}
