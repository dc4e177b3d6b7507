// Package restore implements "jaco bootstrap restore" and "jaco bootstrap backup". It restores a lost cluster,
// extracts files from a backup, and edits the user's clone so that a commit restores volumes.
package restore

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
)

const (
	// restoreWord is the word that the user must type to confirm a restore.
	restoreWord = "restore"
	// maxTargetFile limits the size of the --target file. It is far larger than any backup target
	// with its keys.
	maxTargetFile = 64 << 10
)

// Command returns the command "bootstrap restore".
func Command(global *cli.Flags, signer worktree.Signer) *cobra.Command {
	var target, before, recoveryKey string
	var yes bool
	request := &rpc.RestoreRequest{}
	cmd := &cobra.Command{
		Use:   "restore --target FILE",
		Short: "Restore a volume, some files or a lost cluster from a backup",
		Long: `To get data back, use a subcommand: "volume" restores a volume in production, and
"files" extracts a dump or files into a directory.

Without a subcommand, restore a cluster whose nodes are all lost, with this node
as its first member. This node must not belong to a cluster, and its name in
jacod.yaml must be the name of an old node. The machine and its address may differ.

FILE contains one entry of backup.targets from cluster.yaml, with its secrets in
plaintext. Pass --recovery-key, or add the password that "jaco bootstrap backup
key" printed.

The command shows the backup that it found, and asks for confirmation. Afterwards,
restore the data with "jaco bootstrap restore volumes".`,
		Example: "  jaco bootstrap restore volume shop/data\n  jaco bootstrap restore --target main.yaml --recovery-key ~/.ssh/id_ed25519",
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if recoveryKey != "" && (yes || target == "-") {
				return cli.Usagef("--recovery-key cannot be combined with --yes or --target -, because you must confirm the backup's anchor")
			}
			if request.Target, err = readTarget(target, cmd.InOrStdin()); err != nil {
				return err
			}
			if before != "" {
				if request.Before, err = cli.ParseBefore(before); err != nil {
					return cli.Usagef("invalid --before %q: must be a time in UTC, such as 2026-12-19T03:15", before)
				}
			}
			if recoveryKey != "" {
				if request.Target, request.Cluster, err = recoverPasswords(cmd, request.Target, recoveryKey, request.Cluster); err != nil {
					return err
				}
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				found, err := client.Restore(cmd.Context(), request)
				if err != nil {
					return err
				}
				cli.PrintLines(cmd, found.Lines)
				if recoveryKey != "" {
					cli.PrintLines(cmd, []string{forgeryNotice})
					if cli.Confirm(cmd, restoreWord) != nil { // its error advises --yes
						return errors.New("not confirmed, so nothing was changed")
					}
				} else if !yes {
					if err := cli.Confirm(cmd, restoreWord); err != nil {
						return err
					}
				}
				request.Confirmed, request.Backup = true, found.Backup
				done, err := client.Restore(cmd.Context(), request)
				if err != nil {
					return err
				}
				cli.PrintLines(cmd, done.Lines)
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&target, "target", "", "`file` that defines the backup target, or - for stdin")
	cmd.Flags().StringVar(&recoveryKey, "recovery-key", "", recoveryKeyUsage)
	cmd.Flags().StringVar(&before, "before", "", "use the newest backup up to this UTC `time`, such as 2026-12-19T03:15")
	cmd.Flags().StringVar(&request.Cluster, "cluster", "", "cluster `ID`, if the target has backups of several clusters")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.AddCommand(newRestoreVolume(global, signer), newRestoreVolumes(global), newRestoreFiles(global))
	return cmd
}

// readTarget reads a backup target's definition from a file, or from stdin if path is "-". The
// definition contains secrets, so it must not appear on the command line.
func readTarget(path string, stdin io.Reader) ([]byte, error) {
	if path == "" {
		return nil, cli.WithHint(cli.Usagef("--target is required"),
			"To restore one volume, run: jaco bootstrap restore volume DEPLOYMENT/VOLUME\n"+
				"To restore a lost cluster, pass a file with one entry of backup.targets, with its secrets\nin plaintext (docs/operate/disaster-recovery.md).")
	}
	in := stdin
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("--target: %w", err)
		}
		defer file.Close()
		in = file
	}
	data, err := io.ReadAll(io.LimitReader(in, maxTargetFile+1))
	if err == nil && len(data) > maxTargetFile {
		err = errors.New("the file is too large to be an entry of backup.targets")
	}
	if err != nil {
		return nil, fmt.Errorf("--target %s: %w", path, err)
	}
	return data, nil
}
