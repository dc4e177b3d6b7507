package main

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jacod/extract"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
)

// newExtractCommand returns the hidden "jacod extract" command, which "jaco bootstrap restore files" runs.
func newExtractCommand() *cobra.Command {
	var r extract.Request
	command := &cobra.Command{
		Use:    "extract [PATH...]",
		Short:  "List or extract backups; jaco sends the target file on standard input",
		Hidden: true,
		RunE: func(cmd *cobra.Command, paths []string) error {
			target, err := io.ReadAll(cmd.InOrStdin())
			if err != nil {
				return fmt.Errorf("read the target file: %w", err)
			}
			r.Paths = paths
			return extract.Run(cmd.Context(), cmd.OutOrStdout(), target, &r)
		},
	}
	flags := command.Flags()
	flags.StringVar(&r.Folder, "folder", "", "the deployment's folder")
	flags.StringVar(&r.Environment, "environment", "", "the deployment's environment")
	flags.StringVar(&r.FirstIn, "first-in", "", "the cluster whose first environment is --environment")
	flags.StringVar(&r.Volume, "volume", "", "the volume's name")
	flags.StringVar(&r.Cluster, "cluster", "", "the ID of the cluster that made the backup")
	flags.TimeVar(&r.Time, "time", time.Time{}, []string{time.RFC3339Nano}, "use the newest backup up to this minute")
	flags.BoolVar(&r.Exact, "exact", false, "use only the backup that started at --time")
	flags.BoolVar(&r.List, "list", false, "list the backup's files")
	flags.StringVar(&r.Directory, "to", "", "extract into this directory")
	return command
}

// newRecoveryFilesCommand returns the hidden "jacod recovery-files" command, which jaco runs for --recovery-key.
func newRecoveryFilesCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "recovery-files",
		Short:  "Print a target's encrypted recovery files; jaco sends the target file on standard input",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			target, err := io.ReadAll(cmd.InOrStdin())
			if err != nil {
				return fmt.Errorf("read the target file: %w", err)
			}
			files, err := backupstore.ReadRecoveryFiles(cmd.Context(), target)
			if err != nil {
				return err
			}
			return json.NewEncoder(cmd.OutOrStdout()).Encode(files)
		},
	}
}
