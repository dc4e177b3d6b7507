package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// Confirm prompts the user to type the given word, and returns an error for any other input.
func Confirm(cmd *cobra.Command, word string) error {
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "Type %q to continue: ", word)
	typed, err := ReadLine(cmd.Context(), bufio.NewReader(cmd.InOrStdin()))
	if typed == word {
		return nil
	}
	if err != nil {
		fmt.Fprintln(out)
	}
	return WithHint(errors.New("not confirmed, so nothing was changed"), "Use --yes to skip the confirmation.")
}

// ReadLine reads one line and trims the surrounding whitespace. It returns early if ctx is done.
func ReadLine(ctx context.Context, lines *bufio.Reader) (string, error) {
	type answer struct {
		line string
		err  error
	}
	read := make(chan answer, 1)
	go func() { // the read cannot be canceled; after Ctrl-C it blocks until the process exits
		line, err := lines.ReadString('\n')
		read <- answer{strings.TrimSpace(line), err}
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case got := <-read:
		return got.line, got.err
	}
}

// CheckCanConfirm returns an error unless --sign can get a confirmation, from a terminal or from --yes.
func CheckCanConfirm(cmd *cobra.Command, yes bool) error {
	if yes || terminal.IsTerminal(cmd.InOrStdin()) {
		return nil
	}
	return Usagef("--sign needs a terminal for its question; in a script, add --yes")
}
