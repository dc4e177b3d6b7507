package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/agent/archive"
)

// newArchiveCommand returns the hidden "jacod archive" command, a subprocess that performs one
// backup operation.
func newArchiveCommand() *cobra.Command {
	return &cobra.Command{
		Use:    archive.Command,
		Short:  "Back up or restore a volume's data; jacod sends the request on standard input",
		Args:   cobra.NoArgs,
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return archive.Serve(cmd.Context(), os.Stdin, os.Stdout)
		},
	}
}
