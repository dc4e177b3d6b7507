//go:build unix

package scaffold

import (
	"os/exec"
	"syscall"
)

// runAs makes the command run with the given IDs, unless ids is nil.
func runAs(cmd *exec.Cmd, ids *userIDs) {
	if ids != nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ids.uid, Gid: ids.gid, Groups: ids.groups}}
	}
}
