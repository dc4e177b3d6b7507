//go:build !windows

package main

// enableEscapeSequences does nothing, because Unix terminals always interpret escape sequences.
func enableEscapeSequences() {}
