package backupstore

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/desired"
)

// mountCheckTimeout bounds the wait for a file server that does not answer.
const mountCheckTimeout = time.Minute

// checkMount runs a check of a path target's file system. Its error matches backup.ErrTargetUnavailable.
func checkMount(ctx context.Context, t *desired.BackupTarget, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, mountCheckTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- check() }() // a system call on a dead file server cannot be interrupted
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = fmt.Errorf("check the mounts above %s: %w", t.Path, ctx.Err())
	}
	if err != nil {
		return markedError{fmt.Errorf("target %s: %w", t.Name, err), backup.ErrTargetUnavailable}
	}
	return nil
}

// checkSeparate refuses to write to a path target that would be lost with this node's disk. Such a target shares a file
// system with the root directory, with jacod's data, or with the source of the backup, which may be "".
func (a *Store) checkSeparate(ctx context.Context, t *desired.BackupTarget, source string) error {
	if t.Path == "" || t.Local {
		return nil
	}
	return checkMount(ctx, t, func() error {
		target := deviceOf(t.Path)
		for _, directory := range []string{"/", a.Directory, source} {
			if directory != "" && deviceOf(directory) == target {
				return fmt.Errorf("%s is on a disk of node %s itself, and would be lost with its data; "+
					"mount the target's file system there, or, to accept that, "+
					"set backup.targets.%s.local to true in %s",
					t.Path, a.Node, t.Name, desired.ClusterFile)
			}
		}
		return nil
	})
}

// deviceOf returns the device of the file system that has a path, or that would have it once it is created.
func deviceOf(path string) uint64 {
	var stat unix.Stat_t
	for unix.Stat(path, &stat) == unix.ENOENT && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return stat.Dev
}
