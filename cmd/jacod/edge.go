package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/edge"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

// newEdgeCommand returns the "jacod edge" command, which runs the node's network.
func newEdgeCommand() *cobra.Command {
	var file string
	load := func(cmd *cobra.Command) (config.Config, *slog.Logger, error) {
		config, err := loadConfig(file, cmd.Flags().Changed("config"))
		config.Version = version
		return config, newLogger(os.Stderr, config.Log).With("process", "edge"), err
	}
	command := &cobra.Command{
		Use:   host.EdgeCommand,
		Short: "Run the node's network: WireGuard, firewall, bridges, DNS and ingress",
		Long: "Run the node's network: WireGuard, firewall, bridges, DNS and ingress.\n\n" +
			"The edge receives its desired state from jacod. While jacod is unavailable, it keeps\n" +
			"working from the last state that it received.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// If jacod started the edge, standard error may be a pipe to jacod. The edge must
			// survive when jacod exits and the pipe breaks.
			signal.Ignore(syscall.SIGPIPE)
			return runEdgeVersion(cmd.Context(), file, func(ctx context.Context) error {
				config, logger, err := load(cmd)
				if err != nil {
					return err
				}
				return edge.Run(ctx, config, logger)
			})
		},
	}
	command.PersistentFlags().StringVar(&file, "config", config.DefaultFile, "the configuration file, shared with jacod")
	command.AddCommand(&cobra.Command{
		Use:   "cleanup",
		Short: "Remove the edge's network setup from this machine",
		Long: "Remove the edge's Docker networks, its WireGuard interface with routes and key, and\n" +
			"its firewall rules. Nothing else on the machine is changed.\n\n" +
			"The command fails while an edge is running. If containers still use the networks,\n" +
			"it stops and leaves the firewall in place. It is safe to run it more than once.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Switch to the version that the edge last ran, because that version can identify
			// everything that the edge created.
			process, _, err := thisProcess(file)
			if err != nil {
				return err
			}
			process.EnterEdge()
			config, logger, err := load(cmd)
			if err != nil {
				return err
			}
			return edge.CleanUp(cmd.Context(), config, logger, cmd.OutOrStdout())
		},
	})
	return command
}
