package main

import (
	"bufio"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// recoverWord is the word that the user must type to confirm a recovery.
const recoverWord = "recover"

func newRecover(global *globals) *cobra.Command {
	var yes, resume bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Go on with the local node alone, when most voters are lost for good",
		Long: "Recover makes the local node, which has to be a voter, the only one: it leads, with its own log, and the voters\n" +
			"that do not answer are cut off for good. Nodes that answer stay members, and containers run on everywhere.\n" +
			"It shows first what is lost, and asks. It changes nothing while a majority of the voters answers, or while\n" +
			"another one that answers has a longer log. Run it on one node, once.\n\n" +
			"With --resume it does the opposite: the local node, which another voter has cut off, takes part in its cluster again.",
		Example: "  jaco bootstrap recover",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withLocal(global, func(client *rpc.Client) error {
				out := cmd.OutOrStdout()
				plan, err := client.Recover(cmd.Context(), &rpc.RecoverRequest{Resume: resume})
				if err != nil {
					return err
				}
				for _, line := range plan.Lines {
					fmt.Fprintln(out, line)
				}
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
				for _, line := range done.Lines {
					fmt.Fprintln(out, line)
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmd.Flags().BoolVar(&resume, "resume", false, "take back a cut-off of the local node")
	return cmd
}

// confirm prompts the user to type word, and returns an error for any other answer.
func confirm(cmd *cobra.Command, word string) error {
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "Type %s to go on: ", word)
	typed, err := readLine(cmd.Context(), bufio.NewReader(cmd.InOrStdin()))
	if typed == word {
		return nil
	}
	if err != nil {
		fmt.Fprintln(out)
	}
	return fmt.Errorf("nothing was changed: the answer was not %s; --yes goes on without one", word)
}
