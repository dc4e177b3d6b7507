package bootstrap

import (
	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

func newCheck(global *cli.Flags) *cobra.Command {
	var server, tokenFile, config, output string
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check whether this machine can run a node",
		Long: `Check whether this machine can run a node, and print a fix for each problem.

The checks cover root privileges, the data directory, Docker, ports, the
advertised address, the address pool, the firewall and the clock. They change
nothing, and jacod need not be running. "init" and "join" run the same checks.

The exit code is 1 if a check reports an error.`,
		Example: "  jaco bootstrap check\n  jaco bootstrap check --server 10.0.0.1:7000 --token-file join.token",
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "table" && output != "json" {
				return cli.Usagef("invalid --output %q: must be table or json", output)
			}
			if tokenFile != "" && server == "" {
				return cli.Usagef("--token-file requires --server")
			}
			if err := global.RequireLocal(); err != nil {
				return err
			}
			args := []string{"check", "--output", output}
			for _, flag := range []struct{ name, value string }{{"--config", config}, {"--server", server}, {"--token-file", tokenFile}} {
				if flag.value != "" {
					args = append(args, flag.name, flag.value)
				}
			}
			return cli.RunJacod(cmd, cmd.InOrStdin(), args)
		},
	}
	// --server and --token-file shadow the global flags for remote read access.
	cmd.Flags().StringVar(&server, "server", "", "also check the connection to the node at `HOST:PORT`")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "join token `file`, or - for stdin, to also check the connection back")
	cmd.Flags().StringVar(&config, "config", "", "jacod configuration `file` (default /etc/jaco/jacod.yaml)")
	cmd.Flags().StringVarP(&output, "output", "o", "table", "output `format`: table or json")
	return cmd
}
