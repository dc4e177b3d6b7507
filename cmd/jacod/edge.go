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
		config, err := config.LoadHost(file, cmd.Flags().Changed("config"))
		config.Version = version
		return config, newLogger(os.Stderr, config.Log).With("process", "edge"), err
	}
	command := &cobra.Command{
		Use:   host.EdgeCommand,
		Short: "Run the node's network: WireGuard, firewall, bridges, DNS and ingress",
		Long: "Run the node's network: WireGuard, firewall, bridges, DNS and ingress. It is told by\n" +
			"jacod what there should be, and works from what it was told last while jacod is away.",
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
	command.PersistentFlags().StringVar(&file, "config", config.DefaultFile, "the configuration file, jacod's own")
	command.AddCommand(&cobra.Command{
		Use:   "cleanup",
		Short: "Undo what the edge did to this machine",
		Long: "Undo what the edge did to this machine: its engine networks, its WireGuard\n" +
			"interface with routes and key, its firewall. It refuses while an edge runs, and\n" +
			"stops before the firewall while containers use the networks. Nothing is undone\n" +
			"that the edge did not do; to say it twice is no error.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Switch to the version that the edge last ran, because it knows what it created.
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
