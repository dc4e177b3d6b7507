//go:build unix

package diskstore

import (
	"os"
	"syscall"
)

// unlock releases the lock on a file. Closing the file is not enough, because a child process that
// is being started holds a copy of the descriptor, and with it the lock.
func unlock(file *os.File) { _ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) }
