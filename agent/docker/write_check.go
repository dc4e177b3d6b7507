package docker

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/engine"
)

// writeTimeout is how long a disk may take to create a file.
const writeTimeout = 10 * time.Second

// writeChecker checks that file systems accept writes. A write to a hung disk cannot be cancelled, so at most one
// write per directory is in progress. The zero value is ready to use.
type writeChecker struct {
	writes singleflight.Group
}

// fault returns the value of engine.Disk.Fault for a directory. The function create makes the write.
func (c *writeChecker) fault(ctx context.Context, dir string, create func(dir string) error) string {
	timer := time.NewTimer(writeTimeout)
	defer timer.Stop()
	select {
	case result := <-c.writes.DoChan(dir, func() (any, error) { return nil, create(dir) }):
		switch {
		case errors.Is(result.Err, unix.ENOSPC), errors.Is(result.Err, unix.EDQUOT):
			return engine.DiskFull
		case errors.Is(result.Err, unix.EROFS):
			return "is read-only"
		case errors.Is(result.Err, unix.EIO):
			return "has input/output errors"
		}
	case <-timer.C:
		return "does not respond"
	case <-ctx.Done():
	}
	return ""
}

// checkBytes is the size of the check's file. It is enough to create a container.
const checkBytes = 1 << 20

// createUnnamedFile allocates and drops a file that has no name, so nothing is left behind after a crash. Unlike
// the counters of statfs, the result reflects quotas and the blocks that a file system reserves for itself.
func createUnnamedFile(dir string) error {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(fd, 0, 0, checkBytes), unix.Close(fd))
}
