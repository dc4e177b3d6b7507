package bootstrap

import (
	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// recoverWord is the word that the user must type to confirm a recovery.
const recoverWord = "recover"

func newRecover(global *cli.Flags) *cobra.Command {
	var yes, resume bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster that has permanently lost most of its voters",
		Long: `Make this voter the only voter and the leader of its cluster. Voters that do not
respond are removed permanently. Nodes that respond remain members, and
containers keep running. Run it once, on one node.

The command shows what will be lost, and asks for confirmation. It refuses if a
majority of the voters responds, or if a reachable voter has a longer raft log.

With --resume, it recovers nothing. Instead, this node returns to its cluster
after another voter has wrongly cut it off.`,
		Example: "  jaco bootstrap recover",
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				plan, err := client.Recover(cmd.Context(), &rpc.RecoverRequest{Resume: resume})
				if err != nil {
					return err
				}
				cli.PrintLines(cmd, plan.Lines)
				if resume {
					return nil
				}
				if !yes {
					if err := cli.Confirm(cmd, recoverWord); err != nil {
						return err
					}
				}
				done, err := client.Recover(cmd.Context(), &rpc.RecoverRequest{Confirmed: true, Lost: plan.Lost})
				if err != nil {
					return err
				}
				cli.PrintLines(cmd, done.Lines)
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&resume, "resume", false, "undo a false cut-off of this node")
	return cmd
}
