//go:build !unix

package scaffold

import "os/exec"

// runAs does nothing, because CurrentAccount switches users only on Unix.
func runAs(*exec.Cmd, *userIDs) {}
