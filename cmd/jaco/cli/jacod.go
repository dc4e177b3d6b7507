package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"
)

// RunJacod runs a subcommand of jacod, which prints its own output and errors.
func RunJacod(cmd *cobra.Command, stdin io.Reader, args []string) error {
	return RunJacodTo(cmd, cmd.OutOrStdout(), stdin, args)
}

// RunJacodTo is like RunJacod, but writes jacod's output to stdout.
func RunJacodTo(cmd *cobra.Command, stdout io.Writer, stdin io.Reader, args []string) error {
	program, err := findJacod()
	if err != nil {
		return err
	}
	jacod := exec.CommandContext(cmd.Context(), program, args...)
	jacod.Stdin, jacod.Stdout, jacod.Stderr = stdin, stdout, cmd.ErrOrStderr()
	jacod.Cancel = func() error { return jacod.Process.Signal(os.Interrupt) } // lets jacod remove incomplete files
	if err := jacod.Run(); err != nil {
		if _, exited := errors.AsType[*exec.ExitError](err); exited {
			return &ExitCodeError{ExitError, ErrAlreadyPrinted}
		}
		return fmt.Errorf("run %s: %w", program, err)
	}
	return nil
}

// findJacod returns the path of the jacod binary. It searches the
// directory of this executable first, then PATH.
func findJacod() (string, error) {
	if executable, err := os.Executable(); err == nil {
		sibling := filepath.Join(filepath.Dir(executable), "jacod")
		if info, err := os.Stat(sibling); err == nil && info.Mode().IsRegular() {
			return sibling, nil
		}
	}
	program, err := exec.LookPath("jacod")
	if err != nil {
		return "", WithHint(fmt.Errorf("cannot find jacod, which runs this command: %w", err), "Install jacod in the same directory as jaco, or in $PATH.")
	}
	return program, nil
}
