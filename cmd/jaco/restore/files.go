package restore

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

func newRestoreFiles(global *cli.Flags) *cobra.Command {
	var backup backupFlags
	var target, directory, recoveryKey string
	var list bool
	cmd := &cobra.Command{
		Use:               "files DEPLOYMENT[/VOLUME] [PATH...] --target FILE",
		ValidArgsFunction: cli.CompleteDeployment(global, cli.Volumes),
		Short:             "Extract a dump or files from a backup into a directory",
		Long: `Extract a dump, or files, from a backup into a directory. This changes neither
production nor the backups, and overwrites no file. Run it on a node, or on any
machine that has jacod and can reach the target. No cluster has to be running.

Without --list and --to, the command lists the backups. The default backup is the
newest good one. Name a host path as DEPLOYMENT:/PATH.

FILE has the target's credentials and password. The first example writes it, on a
node, for the target nas. With --recovery-key, FILE has no password.`,
		Example: `  (umask 077; jaco bootstrap backup key nas --target-from cluster.yaml > ~/nas.yaml)
  jaco bootstrap restore files shop/data --target ~/nas.yaml --to ~/out
  jaco bootstrap restore files shop/uploads --target ~/nas.yaml --list
  jaco bootstrap restore files shop/uploads photos/cat.jpg --target ~/nas.yaml --to ~/cat`,
		Args: cli.UsageArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := parseDataArgument(args[0])
			if err != nil {
				return err
			}
			wanted, err := backup.selector()
			switch opensBackup := list || directory != ""; {
			case err != nil:
				return err
			case list && directory != "":
				return cli.Usagef("--list cannot be combined with --to")
			case opensBackup && data.volume == "":
				return cli.Usagef("--list and --to need a volume, such as %s/data", data.deployment)
			case !opensBackup && (len(args) > 1 || backup.time != ""):
				return cli.Usagef("add --to DIR to extract the backup, or --list to list its files")
			case target == "":
				return cli.WithHint(cli.Usagef("--target is required"),
					"To write that file, run this on a node:\n  jaco bootstrap backup key TARGET --target-from cluster.yaml")
			}
			file, err := readTarget(target, cmd.InOrStdin())
			if err != nil {
				return err
			}
			if recoveryKey != "" {
				if file, _, err = recoverPasswords(cmd, file, recoveryKey, backup.cluster); err != nil {
					return err
				}
			}
			folder, environment := signing.SplitQualifiedName(data.deployment)
			arguments := []string{
				"extract", "--folder=" + folder, "--environment=" + environment, "--volume=" + data.volume, "--cluster=" + backup.cluster,
				"--time=" + cmp.Or(wanted.Started, wanted.At).Format(time.RFC3339Nano), "--exact=" + strconv.FormatBool(wanted.Exact),
				"--list=" + strconv.FormatBool(list), "--to=" + directory,
			}
			if id := clusterWithFirst(cmd.Context(), global, environment); id != "" {
				arguments = append(arguments, "--first-in="+id)
			}
			return cli.RunJacod(cmd, bytes.NewReader(file), slices.Concat(arguments, []string{"--"}, args[1:]))
		},
	}
	backup.register(cmd)
	cmd.Flags().StringVar(&target, "target", "", "`file` that defines the backup target, or - for stdin")
	cmd.Flags().StringVar(&recoveryKey, "recovery-key", "", recoveryKeyUsage)
	cmd.Flags().StringVar(&directory, "to", "", "extract into this new or empty `directory`")
	cmd.Flags().BoolVar(&list, "list", false, "list the files in the backup")
	return cmd
}

// clusterWithFirst returns the ID of the selected cluster if a node answers, and the environment is its first. Otherwise it
// returns "".
func clusterWithFirst(ctx context.Context, global *cli.Flags, environment string) string {
	if environment == "" {
		return ""
	}
	node, _ := cli.NodePosition(ctx, global) // a backup stays readable beside a node of any version
	if node == nil || slices.Index(node.Environments, environment) != 0 {
		return ""
	}
	return node.ClusterID
}
