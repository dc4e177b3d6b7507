package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// checkFlags holds the flags of "jacod check", which "jaco bootstrap check" runs.
type checkFlags struct {
	config, output    string
	server, tokenFile string
}

func newCheckCommand() *cobra.Command {
	var flags checkFlags
	command := &cobra.Command{
		Use:   "check",
		Short: "Check this machine for problems that keep a node from working, and suggest fixes",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := loadConfig(flags.config, cmd.Flags().Changed("config"))
			if err != nil {
				return err
			}
			config.Version = version
			about := node.PreflightInput(config, host.Addresses)
			about.Unloaded = config.DaemonDiffers(cmd.Context())
			if about.Server, err = node.ProbeServer(cmd.Context(), config, flags.server, flags.tokenFile, cmd.InOrStdin()); err != nil {
				return err
			}
			findings := preflight.Run(cmd.Context(), preflight.ThisHost(host.RouteConflicts), about)
			if err := printFindings(cmd.OutOrStdout(), flags.output, findings); err != nil {
				return err
			}
			if preflight.Err(findings) != nil {
				return errChecksFailed
			}
			return nil
		},
	}
	command.Flags().StringVar(&flags.config, "config", config.DefaultFile, "the configuration file")
	command.Flags().StringVar(&flags.server, "server", "", "HOST:PORT of the cluster member that this node will join through")
	command.Flags().StringVar(&flags.tokenFile, "token-file", "",
		"with --server: file that holds a join token, or - for standard input; the token is not consumed")
	command.Flags().StringVarP(&flags.output, "output", "o", "table", "output format: table or json")
	return command
}

// errChecksFailed makes "jacod check" exit with status 1.
var errChecksFailed = errors.New("this machine cannot run a node until the errors above are fixed")

func printFindings(out io.Writer, format string, findings []preflight.Finding) error {
	switch format {
	case "table":
		_, err := io.WriteString(out, preflight.Text(findings))
		return err
	case "json":
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		encoder.SetEscapeHTML(false)
		return encoder.Encode(findings)
	}
	return fmt.Errorf("--output %s: want table or json", format)
}
