package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

// Exit codes, as documented in the help of the root command.
const (
	ExitError        = 1
	ExitUsage        = 2
	ExitNotConverged = 3
	ExitVerification = 4
	ExitRevoked      = 5
)

// ExitCodeError is an error with a specific exit code.
type ExitCodeError struct {
	Code int
	Err  error
}

func (e *ExitCodeError) Error() string { return e.Err.Error() }
func (e *ExitCodeError) Unwrap() error { return e.Err }

// UsageArgs wraps an argument validator so that its errors exit with ExitUsage.
func UsageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return &ExitCodeError{ExitUsage, WithHelpHint(cmd, err)}
		}
		return nil
	}
}

// Usagef returns an error for an invalid flag or argument, with exit code ExitUsage.
func Usagef(format string, args ...any) error {
	return &ExitCodeError{ExitUsage, fmt.Errorf(format, args...)}
}

// WithHint adds a line to err's message that tells the user what to do.
func WithHint(err error, hint string) error {
	return fmt.Errorf("%w\n%s", err, hint)
}

// WithHelpHint adds a line to err's message that refers to the help of cmd.
func WithHelpHint(cmd *cobra.Command, err error) error {
	return WithHint(err, "Run `"+cmd.CommandPath()+" --help` for usage.")
}

// ErrAlreadyPrinted means that the error was already printed, so the caller only sets the
// exit code.
var ErrAlreadyPrinted = errors.New("")
