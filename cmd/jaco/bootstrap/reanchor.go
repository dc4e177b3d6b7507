package bootstrap

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

func newReanchor(global *cli.Flags) *cobra.Command {
	var commit string
	cmd := &cobra.Command{
		Use:   "reanchor --commit HASH",
		Short: "Make this node trust a rewritten git history",
		Long: `Make this node trust the trust.yaml and keys/ of a commit, without any
signature. Use it if the branch was rewritten and the root keys are lost. If you
have the root keys, push a signed approve/reanchor/... tag instead.

Run it on each node, starting with the node that polls the repository.
Containers keep running. The commit itself is not deployed: from the next commit
on, deployments that differ from their approved content wait for approval tags.
From then on, "jaco audit verify" needs --reanchor with this commit.`,
		Example: "  jaco bootstrap reanchor --commit 3f786850e387550fdab836ed7e6dc881de23001b",
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if commit == "" {
				return cli.Usagef("--commit is required")
			}
			hash, err := signing.ParseHash(strings.ToLower(commit))
			if err != nil {
				return cli.Usagef("invalid --commit %q: must be a full commit hash", commit)
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				result, err := client.Reanchor(cmd.Context(), hash)
				if err != nil {
					return err
				}
				cli.PrintLines(cmd, result.Lines)
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&commit, "commit", "", "full `hash` of the commit to trust")
	return cmd
}
