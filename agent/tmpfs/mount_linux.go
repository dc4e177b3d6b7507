package tmpfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// inMemory reports whether path is on a tmpfs or ramfs.
func inMemory(path string) (bool, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return false, err
	}
	return stat.Type == unix.TMPFS_MAGIC || stat.Type == unix.RAMFS_MAGIC, nil
}

// mount mounts a tmpfs at path. It disables swapping if the kernel supports that (Linux 6.4 and
// later).
func mount(path string) error {
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	err := unix.Mount("jaco-secrets", path, "tmpfs", flags, "mode=0700,noswap")
	if errors.Is(err, unix.EINVAL) {
		err = unix.Mount("jaco-secrets", path, "tmpfs", flags, "mode=0700")
	}
	return err
}
