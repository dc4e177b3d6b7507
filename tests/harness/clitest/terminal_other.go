//go:build !linux

package clitest

import (
	"os"
	"testing"
)

// OpenTerminal skips the test, because the harness opens pseudo-terminals only on Linux.
func OpenTerminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	t.Skip("the test needs a Linux pseudo-terminal")
	return nil, nil
}
