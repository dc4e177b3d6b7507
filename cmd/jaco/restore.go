package main

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

const (
	// restoreWord is the word that the user must type to confirm a restore.
	restoreWord = "restore"
	// maxTargetFile limits the size of the --target file. It is far larger than any backup target
	// with its keys.
	maxTargetFile = 64 << 10
)

func newRestore(global *globals) *cobra.Command {
	var target, before string
	var yes bool
	request := &rpc.RestoreRequest{}
	cmd := &cobra.Command{
		Use:   "restore --target FILE",
		Short: "Bring a cluster back of which no node is left, from a backup of its own state",
		Long: "Restore makes the local node, which belongs to no cluster, the first one of a cluster that was lost. Its name in\n" +
			"jacod.yaml is that of one of the old nodes; the machine and its address may be others. FILE holds an entry of\n" +
			"backup.targets in cluster.yaml, with its secrets in clear and the password that `jaco bootstrap backup key` printed.\n" +
			"It shows first what it found, and asks.",
		Example: "  jaco bootstrap restore --target main.yaml",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if request.Target, err = readTarget(target, cmd.InOrStdin()); err != nil {
				return err
			}
			if before != "" {
				if request.Before, err = parseBefore(before); err != nil {
					return usagef("--before %s: want a time in UTC, such as 2026-12-19T03:15", before)
				}
			}
			return withLocal(global, func(client *rpc.Client) error {
				found, err := client.Restore(cmd.Context(), request)
				if err != nil {
					return err
				}
				printLines(cmd, found.Lines)
				if !yes {
					if err := confirm(cmd, restoreWord); err != nil {
						return err
					}
				}
				request.Confirmed, request.Backup = true, found.Backup
				done, err := client.Restore(cmd.Context(), request)
				if err != nil {
					return err
				}
				printLines(cmd, done.Lines)
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&target, "target", "", "the file that says where the backup is; - reads it from standard input")
	cmd.Flags().StringVar(&before, "before", "", "take the newest backup of this minute or second, or before, in UTC, such as 2026-12-19T03:15; the default is the newest")
	cmd.Flags().StringVar(&request.Cluster, "cluster", "", "the id of the cluster, where several have backups there")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

func printLines(cmd *cobra.Command, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(cmd.OutOrStdout(), line)
	}
}

// readTarget reads a backup target's definition from a file, or from stdin if path is "-". The
// definition contains secrets, so it must not appear on the command line.
func readTarget(path string, stdin io.Reader) ([]byte, error) {
	if path == "" {
		return nil, usagef("say where the backup is: --target FILE, with an entry of backup.targets and its secrets in clear (docs/disaster.md)")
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
		err = errors.New("it is too large to be an entry of backup.targets")
	}
	if err != nil {
		return nil, fmt.Errorf("--target %s: %w", path, err)
	}
	return data, nil
}
