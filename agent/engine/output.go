package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
)

// maxLoggedOutput limits how much of a command's output is logged, in bytes.
const maxLoggedOutput = 1000

// ErrorWithOutput logs the output of a failed command or container, and returns an error that
// refers to that log. The output must not be part of the error: errors reach status, the audit
// log, notifications and the dashboard pages that need no login.
func ErrorWithOutput(log *slog.Logger, node, problem, output string) error {
	logged := display.Cut(Sanitize(strings.TrimSpace(output)), maxLoggedOutput)
	if logged == "" {
		return errors.New(problem)
	}
	log.Warn("a command in a container failed", "problem", problem, "output", logged)
	return OutputError{fmt.Errorf("%s (for its output, run `journalctl -u jacod` on node %s)", problem, node), output}
}

// OutputError carries the output of a failed command outside of its text.
type OutputError struct {
	error
	Output string
}
