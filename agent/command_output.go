package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/display"
)

// maxLoggedOutput limits how much of a command's output is logged, in bytes.
const maxLoggedOutput = 1000

// errorWithOutput logs the output of a failed command or container, and returns an error that
// refers to that log. The output must not be part of the error: errors reach status, the audit
// log, notifications and the dashboard pages that need no login.
func errorWithOutput(log *slog.Logger, node, problem, output string) error {
	if output = display.Cut(engine.Sanitize(strings.TrimSpace(output)), maxLoggedOutput); output == "" {
		return errors.New(problem)
	}
	log.Warn("a command in a container failed", "problem", problem, "output", output)
	return fmt.Errorf("%s (for its output, run `journalctl -u jacod` on node %s)", problem, node)
}
