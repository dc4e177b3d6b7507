package backupstore

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/jaco-sh/jaco/agent/archive"
)

// TestMain lets the test binary act as the backup child process, as jacod does.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == archive.Command {
		if err := archive.ServeAtOnce(context.Background(), os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}
