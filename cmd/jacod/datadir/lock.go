package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Lock creates the data directory if necessary and locks it exclusively.
func Lock(path string) (unlock func(), err error) {
	// Mode 0711 lets other users reach the embedded repository without listing the directory.
	if err := os.MkdirAll(path, 0o711); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("data directory %s is in use by another jacod: %w", path, err)
	}
	return func() {
		// A forked child shares the lock until it execs. Wait for forks in progress, so that
		// closing the file releases the lock.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		file.Close()
	}, nil
}
