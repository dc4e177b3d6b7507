package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
)

const (
	// thisProgram refers to the running executable, even if its file has been replaced.
	thisProgram  = "/proc/self/exe"
	guardCommand = "guard"
)

// thisProcess returns the upgrade.Process for the node with the given configuration file.
func thisProcess(file string) (process *upgrade.Process, dataDir string, err error) {
	dataDir = config.DataDirOf(file)
	process, err = upgrade.ThisProcess(dataDir, version, newLogger(os.Stderr, config.Default("").Log).With("component", "upgrade"))
	return process, dataDir, err
}

// runVersion calls the function run in the selected jacod version. If that version is another
// binary, runVersion first execs that binary. If the node requests a version switch, runVersion
// execs again after the function returns.
func runVersion(ctx context.Context, file string, run func(context.Context, node.Machine) error) error {
	process, dataDir, err := thisProcess(file)
	if err != nil {
		return err
	}
	process.Guard = func(version string) error {
		return upgrade.StartGuard(ctx, thisProgram, guardCommand, "--detach", dataDir, version)
	}
	process.Enter()
	data, err := datadir.LoadFormat(dataDir, version)
	if err != nil {
		return err
	}
	if err := process.RefuseSkippedRelease(data.Format); err != nil {
		return err
	}
	running, replace := context.WithCancelCause(ctx)
	defer replace(nil)
	machine := node.ThisMachine()
	machine.Process, machine.Replace = process, func() { replace(host.ErrReplace) }
	err = run(running, machine)
	if ctx.Err() == nil && errors.Is(context.Cause(running), host.ErrReplace) {
		return errors.Join(err, process.Replace())
	}
	if err != nil {
		process.NoteEnd(err)
	}
	return err
}

// runEdgeVersion is like runVersion for the edge, which follows the version of its node's jacod.
func runEdgeVersion(ctx context.Context, file string, run func(context.Context) error) error {
	process, _, err := thisProcess(file)
	if err != nil {
		return err
	}
	process.EnterEdge()
	running, replace := context.WithCancelCause(ctx)
	defer replace(nil)
	go process.FollowEdge(running, func() { replace(host.ErrReplace) }) // exits when its context is canceled
	err = run(running)
	if ctx.Err() == nil && errors.Is(context.Cause(running), host.ErrReplace) {
		return errors.Join(err, process.ReplaceEdge())
	}
	return err
}

// newGuardCommand returns the hidden command for the watchdog that jacod starts alongside a version
// on trial.
func newGuardCommand() *cobra.Command {
	var detach bool
	command := &cobra.Command{
		Use:    guardCommand + " DATA_DIR VERSION",
		Short:  "Kill a new version that hangs during its trial; jacod starts this automatically",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			if detach {
				return upgrade.Detach(thisProgram, guardCommand, args[0], args[1])
			}
			if err := upgrade.Guard(args[0], args[1]); err != nil {
				return fmt.Errorf("guard version %s: %w", args[1], err)
			}
			return nil
		},
	}
	command.Flags().BoolVar(&detach, "detach", false, "run in a detached process")
	return command
}
