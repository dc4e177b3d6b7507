// Command jacod is the JACO daemon, which runs on every node. Its subcommands run the edge process,
// check the machine and extract backups.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"
	_ "time/tzdata" // job schedules need time zones, which the host may lack

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/node"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
	buildversion "github.com/jaco-sh/jaco/cmd/version"
)

// version is set by the linker. Otherwise main derives it from the build information.
var version = buildversion.Unknown

// clockOffset shifts jacod's clock, so "1h" makes it run an hour ahead of the host. Only the test
// rig sets it, through the linker. It is empty in every release.
var clockOffset string

// newClock returns jacod's wall clock, shifted by offset. Every component that checks or records
// the time of day uses it. The exception is the agent, which compares times with the Docker Engine
// and therefore uses the host's clock.
func newClock(offset string) (func() time.Time, error) {
	if offset == "" {
		return time.Now, nil
	}
	ahead, err := time.ParseDuration(offset)
	if err != nil {
		return nil, fmt.Errorf("parse this build's clock offset: %w", err)
	}
	return func() time.Time { return time.Now().Add(ahead) }, nil
}

func main() {
	// Dependencies link runtime/pprof, which turns on heap sampling, but jacod serves no profiles.
	runtime.MemProfileRate = 0
	version = buildversion.Of(version, debug.ReadBuildInfo)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := newRoot().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "jacod:", err)
		os.Exit(1)
	}
}

func newRoot() *cobra.Command {
	var file string
	root := &cobra.Command{
		Use:           "jacod",
		Short:         "The JACO daemon",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runVersion(cmd.Context(), file, func(ctx context.Context, machine node.Machine) error {
				config, err := loadConfig(file, cmd.Flags().Changed("config"))
				if err != nil {
					return err
				}
				config.Version = version
				clock, err := newClock(clockOffset)
				if err != nil {
					return err
				}
				return node.New(config, newLogger(os.Stderr, config.Log), clock, machine).Run(ctx)
			})
		},
	}
	root.Flags().StringVar(&file, "config", config.DefaultFile, "the configuration file")
	root.AddCommand(newEdgeCommand(), newArchiveCommand(), newCheckCommand(), newExtractCommand(), newRecoveryFilesCommand(),
		newVersionCommand(), newGuardCommand())
	return root
}

func newVersionCommand() *cobra.Command {
	var format, choice bool
	command := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			switch {
			case format:
				fmt.Fprintln(cmd.OutOrStdout(), cluster.FormatNewest)
			case choice:
				fmt.Fprintln(cmd.OutOrStdout(), upgrade.ChoiceFormat)
			default:
				fmt.Fprintln(cmd.OutOrStdout(), "jacod", version)
			}
		},
	}
	command.Flags().BoolVar(&format, "format", false, "print the newest data directory format that this version can read")
	command.Flags().BoolVar(&choice, "choice", false, "print the newest versions/choice.json format that this version can read")
	return command
}

// newArchiveCommand returns the hidden "jacod archive" command, a subprocess that performs one
// backup operation.
func newArchiveCommand() *cobra.Command {
	return &cobra.Command{
		Use:    archive.Command,
		Short:  "Back up or restore a volume's data; jacod sends the request on standard input",
		Args:   cobra.NoArgs,
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return archive.Serve(cmd.Context(), os.Stdin, os.Stdout)
		},
	}
}
