package show

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// renderKeys prints the cluster's own keys, and the files that need re-encrypting.
func renderKeys(out io.Writer, st *status.Status, wide bool) error {
	keys := &st.Keys
	if keys.CA.Generation == 0 {
		_, err := fmt.Fprintln(out, "This node does not report the cluster's keys: your token is limited, or its jacod is too old, or has not loaded the cluster's state yet.")
		return err
	}
	t := terminal.NewTable(out, "KEY", "GENERATION", "STATE", "REASON")
	t.MayOmit(wide, terminal.ReasonColumn)
	for _, key := range []struct {
		name string
		status.Key
	}{{"ca", keys.CA.Key}, {"secret", keys.Secret.Key}} {
		state := terminal.Cell{Text: "current", Colour: terminal.Green}
		if key.Rotating {
			state = terminal.Cell{Text: "rotating", Colour: terminal.Yellow}
		}
		t.Add(
			terminal.TextCell(key.name),
			terminal.TextCell(strconv.FormatUint(uint64(key.Generation), 10)),
			state,
			t.Reason(key.name, key.Reason),
		)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nCA hash: %s\n", keys.CA.Hash)
	if keys.ClustersEntry != "" {
		fmt.Fprintf(out, "\nTo give this cluster environments, or to let it sign receipts, add it to trust.yaml:\nclusters:\n  %s\n", terminal.Sanitize(keys.ClustersEntry))
	}
	if keys.Secret.StaleCount == 0 {
		return nil
	}
	fmt.Fprint(out, "\nRun these commands in the repository, replace the old recipients in any .sops.yaml, and commit:\n")
	for _, file := range keys.Secret.StaleFiles {
		if file.Field != "" {
			fmt.Fprintf(out, "  # Set SECRET to the plaintext of %s in %s, and paste the output there:\n  %s\n",
				terminal.Sanitize(file.Field), terminal.Sanitize(file.Path), terminal.Sanitize(file.Command))
		} else {
			fmt.Fprintf(out, "  %s\n", terminal.Sanitize(file.Command))
		}
	}
	if more := keys.Secret.StaleCount - len(keys.Secret.StaleFiles); more > 0 {
		fmt.Fprintf(out, "%d more will be listed when these are committed.\n", more)
	}
	return nil
}

func newRecipient(global *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use:               "recipient DEPLOYMENT|cluster|cluster/backup",
		ValidArgsFunction: cli.CompleteDeployment(global, nil, "cluster", "cluster/backup"),
		Short:             "Print the age recipient for encrypting secrets",
		Long: `Print the age recipient (public key) for the secrets of a deployment, or of
cluster.yaml or its section "backup". The deployment need not exist yet. You need
the recipient only for sops and age, and not for "jaco bootstrap secret".

Each deployment has its own recipient, and cannot decrypt secrets that were
encrypted for another deployment. For one environment of a deployment, write
DEPLOYMENT@ENVIRONMENT, and ask the cluster that runs the environment.`,
		Example: "  jaco status recipient shop\n  jaco status recipient shop@staging",
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.CheckUnitArgument(args[0]); err != nil && args[0] != identity.BackupUnit {
				return cli.Usagef("%v", err)
			}
			return cli.WithDeployment(cmd.Context(), global, &args[0], func(client *rpc.Client) error {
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
