package restore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// BackupCommand returns the command group "bootstrap backup".
func BackupCommand(global *cli.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Show the passwords of backups",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newBackupKey(global))
	return cmd
}

type backupKeyFlags struct {
	deployment, passwordFile, targetFrom string
	all                                  bool
}

func (f *backupKeyFlags) check(args []string) error {
	switch {
	case f.targetFrom != "" && (f.deployment != "" || len(args) == 0):
		return errors.New("--target-from requires TARGET, and cannot be combined with --deployment")
	case f.targetFrom != "":
		return nil
	case f.passwordFile != "" && (f.deployment == "" || len(args) > 0):
		return errors.New("--password-file requires --deployment without TARGET, or --target-from")
	case f.deployment == "":
		return nil
	case f.passwordFile == "" && len(args) == 0:
		return errors.New("--deployment requires TARGET or --password-file")
	}
	if f.passwordFile != "" { // without a cluster, an environment cannot be resolved
		return rpc.CheckUnit(f.deployment)
	}
	return cli.CheckUnitArgument(f.deployment)
}

func newBackupKey(global *cli.Flags) *cobra.Command {
	var flags backupKeyFlags
	cmd := &cobra.Command{
		Use:   "key [TARGET]",
		Short: "Print the passwords of the backup targets",
		Long: `Print each backup target with its password, or only the password of TARGET. Run
it on a node. A node that lacks the passwords names the nodes that have them.
The backups of a lost cluster can be read only with these passwords, or with a
key in backup.recovery_keys.

With --target-from, print the --target file of "jaco bootstrap restore".

With --deployment, print the folder and the password of that deployment's backup
repository, for use with kopia's CLI.`,
		Example: "  jaco bootstrap backup key\n" +
			"  jaco bootstrap backup key nas --target-from cluster.yaml\n" +
			"  jaco bootstrap backup key nas --deployment shop\n" +
			"  jaco bootstrap backup key --password-file nas.password --deployment shop",
		Args: cli.UsageArgs(cobra.MatchAll(cobra.MaximumNArgs(1), func(_ *cobra.Command, args []string) error { return flags.check(args) })),
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.passwordFile != "" {
				data, err := os.ReadFile(flags.passwordFile)
				if err != nil {
					return fmt.Errorf("read --password-file: %w", err)
				}
				password := strings.TrimSuffix(string(data), "\n")
				if flags.targetFrom != "" {
					return printTargetFile(cmd.OutOrStdout(), cmd.ErrOrStderr(), flags.targetFrom, &rpc.BackupKey{Target: args[0], Password: password})
				}
				return printRepository(cmd.OutOrStdout(), password, flags.deployment)
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				keys, err := client.BackupKeys(cmd.Context())
				if err != nil {
					return err
				}
				if flags.deployment, err = cli.ResolveDeployment(cmd.Context(), client, flags.deployment); err != nil {
					return err
				}
				return printBackupKeys(cmd.OutOrStdout(), cmd.ErrOrStderr(), keys, args, &flags)
			})
		},
	}
	cmd.Flags().StringVar(&flags.deployment, "deployment", "", "print the backup repository of this `deployment`, or of \"cluster\"")
	cmd.Flags().StringVar(&flags.passwordFile, "password-file", "", "read the target's password from this `file` instead of the cluster")
	cmd.Flags().StringVar(&flags.targetFrom, "target-from", "", "print a target file, with the settings in this cluster.yaml `file`")
	cmd.Flags().BoolVar(&flags.all, "all", false, "also print earlier passwords")
	return cmd
}

func printBackupKeys(out, notes io.Writer, keys []rpc.BackupKey, args []string, flags *backupKeyFlags) error {
	if len(args) > 0 {
		if keys = slices.DeleteFunc(keys, func(k rpc.BackupKey) bool { return k.Target != args[0] }); len(keys) == 0 {
			return fmt.Errorf("cluster.yaml has no backup target named %s", args[0])
		}
	}
	if len(keys) == 0 {
		return errors.New("cluster.yaml has no backup.targets (docs/data/backups.md)")
	}
	var problems []error
	for _, k := range keys {
		if k.Problem != "" {
			problems = append(problems, fmt.Errorf("cannot print the password of target %s: %s", k.Target, k.Problem))
			continue
		}
		if flags.targetFrom != "" {
			return printTargetFile(out, notes, flags.targetFrom, &k)
		}
		passwords := []string{k.Password}
		if flags.all {
			passwords = append(passwords, k.Previous...)
		}
		for _, password := range passwords {
			switch {
			case flags.deployment != "":
				if err := printRepository(out, password, flags.deployment); err != nil {
					return err
				}
			case len(args) > 0:
				fmt.Fprintln(out, password)
			default:
				fmt.Fprintf(out, "%s\t%s\n", k.Target, password)
			}
		}
	}
	return errors.Join(problems...)
}

// printRepository prints the folder and the password of a deployment's repository.
func printRepository(out io.Writer, targetPassword, deployment string) error {
	key, err := cluster.NewBackupTargetKey(targetPassword)
	if err != nil {
		return err
	}
	password, err := key.Password(deployment)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s\t%s\n", cluster.BackupFolder(deployment, password), password)
	return nil
}
