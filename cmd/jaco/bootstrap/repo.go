package bootstrap

import (
	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

func newRepo(global *cli.Flags) *cobra.Command {
	var url string
	var access cli.CredentialFlags
	cmd := &cobra.Command{
		Use:   "repo",
		Short: "Change the URL or credential of the fleet repository",
		Long: `Change the URL or credential of the fleet repository. Run it as root on the
leader. Containers keep running.

The leader fetches the repository first. Nothing changes if that fails, or if
the branch lacks the accepted commit. With a new --url, the old credential is
discarded. The branch cannot be changed.`,
		Example: "  jaco bootstrap repo --token-file token\n" +
			"  jaco bootstrap repo --url git@git.example.com:ops/fleet.git --ssh-key deploy_key --known-hosts known_hosts",
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case url == "" && access == cli.CredentialFlags{}:
				return cli.Usagef("at least one of --url, --token-file, --ssh-key and --known-hosts is required")
			case access.SSHKey != "" && access.TokenFile != "":
				return cli.ErrTwoCredentials
			}
			request := &rpc.MoveRequest{URL: url}
			var err error
			if request.SSHKey, request.Token, request.KnownHosts, err = access.Read(); err != nil {
				return err
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				lines, err := client.MoveRepository(cmd.Context(), request)
				cli.PrintLines(cmd, lines)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&url, "url", "", "new `URL` of the repository (HTTPS or SSH)")
	access.AddTo(cmd)
	return cmd
}
