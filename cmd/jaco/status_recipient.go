package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

func newRecipient(global *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "recipient DEPLOYMENT|cluster",
		Short: "Print the age recipient for encrypting secrets",
		Long: `Print the age recipient (public key) for the secrets of a deployment, or of
cluster.yaml. The deployment need not exist yet.

Each deployment has its own recipient, and cannot decrypt secrets that were
encrypted for another deployment. For one environment of a deployment, write
DEPLOYMENT@ENVIRONMENT, and ask the cluster that runs the environment.`,
		Example: "  sops encrypt --in-place --age \"$(jaco status recipient shop)\" deployments/shop/db.sops.env",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkUnitArgument(args[0]); err != nil {
				return usagef("%v", err)
			}
			return withDeployment(cmd.Context(), global, &args[0], func(client *rpc.Client) error {
				recipient, err := client.Recipient(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), recipient)
				return err
			})
		},
	}
}
