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

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/commands"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	buildversion "github.com/jaco-sh/jaco/cmd/version"
)

// version is set by the linker. Otherwise main derives it from the Go build information.
var version = buildversion.Unknown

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
	root := commands.New(version)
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
	if notLocal, ok := errors.AsType[*cli.NotLocalError](err); ok {
		cmd, _, _ := root.Find(args) // it has just run
		fmt.Fprintf(root.ErrOrStderr(), "To act on a node, run:\n  %s\n",
			notLocal.SSHCommand(args, cmd.Name() == "token"))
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
