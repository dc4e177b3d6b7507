package rig

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// mountDisk mounts a tmpfs of the given size at path, or resizes the tmpfs that is already mounted
// there. The path must be outside the node's directory, because PowerOff unmounts everything below
// that directory.
func mountDisk(path string, size int64) error {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return fmt.Errorf("create disk: %w", err)
	}
	flags := uintptr(0)
	mounts, err := mountsUnder(filepath.Dir(path))
	if err != nil {
		return err
	}
	if slices.Contains(mounts, path) {
		flags = unix.MS_REMOUNT
	}
	if err := unix.Mount("none", path, "tmpfs", flags, fmt.Sprintf("size=%d,mode=0755", size)); err != nil {
		return fmt.Errorf("create disk %s: %w", path, err)
	}
	return nil
}

// ballast is the name of the file that FillDisk writes.
const ballast = "ballast"

var errNoDisk = errors.New("the daemon has no dedicated disk; set DataSize")

// FillDisk uses up all free space on the data directory's file system. It requires
// DaemonConfig.DataSize.
func (d *Daemon) FillDisk(ctx context.Context) error {
	if d.disk == "" {
		return fmt.Errorf("fill disk: %w", errNoDisk)
	}
	file, err := os.OpenFile(filepath.Join(d.disk, ballast), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil && errors.Is(err, unix.ENOSPC) {
		return nil
	} else if err != nil {
		return fmt.Errorf("fill disk: %w", err)
	}
	defer file.Close()
	for _, size := range []int{1 << 20, 4096, 1} {
		block := make([]byte, size)
		for err = nil; err == nil; {
			if ctx.Err() != nil {
				return fmt.Errorf("fill disk: %w", ctx.Err())
			}
			_, err = file.Write(block)
		}
		if !errors.Is(err, unix.ENOSPC) {
			return fmt.Errorf("fill disk: %w", err)
		}
	}
	return nil
}

// FreeDisk releases the space that FillDisk used.
func (d *Daemon) FreeDisk(context.Context) error {
	if d.disk == "" {
		return fmt.Errorf("free disk: %w", errNoDisk)
	}
	if err := os.Remove(filepath.Join(d.disk, ballast)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("free disk: %w", err)
	}
	return nil
}

// Wipe empties the data directory, including the embedded repository, to simulate a replaced disk.
// jacod must not be running. Wipe kills the edge first, because the edge also stores its state
// there.
func (d *Daemon) Wipe(ctx context.Context) error {
	if d.Running() {
		return errors.New("wipe data directory: jacod is running")
	}
	if err := d.KillEdge(ctx); err != nil {
		return err
	}
	entries, err := os.ReadDir(d.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("wipe data directory: %w", err)
	}
	for _, entry := range entries {
		if err := os.RemoveAll(filepath.Join(d.DataDir, entry.Name())); err != nil {
			return fmt.Errorf("wipe data directory: %w", err)
		}
	}
	return nil
}

// MountedDir returns a temporary directory that is not on the disk of any node, as if a file server were mounted there.
// Its files are in memory. It needs no root.
func MountedDir(t TB) string {
	t.Helper()
	directory := Must[string](t)(os.MkdirTemp("/dev/shm", "jaco-test-"))
	t.Cleanup(func() { _ = os.RemoveAll(directory) })
	return directory
}
