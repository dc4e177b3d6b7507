package main

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// recoverWord is the word that the user must type to confirm a recovery.
const recoverWord = "recover"

func newRecover(global *globalFlags) *cobra.Command {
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
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withLocalClient(global, func(client *rpc.Client) error {
				plan, err := client.Recover(cmd.Context(), &rpc.RecoverRequest{Resume: resume})
				if err != nil {
					return err
				}
				printLines(cmd, plan.Lines)
				if resume {
					return nil
				}
				if !yes {
					if err := confirm(cmd, recoverWord); err != nil {
						return err
					}
				}
				done, err := client.Recover(cmd.Context(), &rpc.RecoverRequest{Confirmed: true, Lost: plan.Lost})
				if err != nil {
					return err
				}
				printLines(cmd, done.Lines)
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&resume, "resume", false, "undo a false cut-off of this node")
	return cmd
}

// confirm prompts the user to type the given word, and returns an error for any other input.
func confirm(cmd *cobra.Command, word string) error {
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "Type %q to continue: ", word)
	typed, err := readLine(cmd.Context(), bufio.NewReader(cmd.InOrStdin()))
	if typed == word {
		return nil
	}
	if err != nil {
		fmt.Fprintln(out)
	}
	return withHint(errors.New("not confirmed, so nothing was changed"), "Use --yes to skip the confirmation.")
}
