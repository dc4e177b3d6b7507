//go:build !windows

package terminal

// EnableEscapeSequences does nothing, because Unix terminals always interpret escape sequences.
func EnableEscapeSequences() {}
