package protection

import (
	"log/slog"
	"strings"
	"testing"
)

func TestCommandOutputGoesToTheLogOnly(t *testing.T) {
	var logged strings.Builder
	err := commandError(slog.New(slog.NewTextHandler(&logged, nil)), "n1", "pg_dump", 2, "wrong password hunter2\n", nil)
	if text := err.Error(); strings.Contains(text, "hunter2") || !strings.Contains(text, "exit status 2") || !strings.Contains(text, "node n1") {
		t.Errorf("error %q: want the exit status and the node, without the output", text)
	}
	if !strings.Contains(logged.String(), "wrong password hunter2") {
		t.Errorf("the log lacks the output: %s", &logged)
	}
}
