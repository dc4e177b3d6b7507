//go:build !windows

package terminal

// The devices of the user's terminal.
const consoleInput, consoleOutput = "/dev/tty", "/dev/tty"

// EnableEscapeSequences does nothing, because Unix terminals always interpret escape sequences.
func EnableEscapeSequences() {}
