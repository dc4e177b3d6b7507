package gitsync

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// Errors returned by this package. Errors that wrap ErrUnreachable may be temporary. Most of the
// others require action by an operator.
var (
	// ErrUnreachable is returned when the server does not respond, or does not respond like a git
	// server.
	ErrUnreachable = errors.New("repository unreachable")
	// ErrDenied is returned, together with ErrUnreachable, when the server rejects the credentials.
	ErrDenied = errors.New("access denied")
	// ErrHostKey is returned, together with ErrUnreachable, when the SSH host key does not match
	// the pinned key, or no key is pinned.
	ErrHostKey = errors.New("ssh host key not trusted")
	// ErrGone is returned, together with ErrUnreachable, when the repository does not exist or is
	// not visible with these credentials.
	ErrGone = errors.New("repository not found")

	// ErrEmpty is returned when the repository has no commits yet.
	ErrEmpty = errors.New("repository is empty")
	// ErrNoBranch is returned when the repository has branches, but not the configured branch.
	ErrNoBranch = errors.New("no such branch")
	// ErrTooLarge is returned when a fetch exceeds one of the Limits.
	ErrTooLarge = errors.New("repository exceeds a limit")
	// ErrObjectTooLarge is returned when an object exceeds Limits.ObjectBytes. Other objects remain
	// readable.
	ErrObjectTooLarge = errors.New("git object exceeds the limit")
	// ErrFormat is returned for an unsupported repository format, such as SHA-256 ids or reftable.
	ErrFormat = errors.New("repository format not supported")

	// ErrCorrupt is returned when a stored object is unreadable or does not match its id. The next
	// Fetch rebuilds a mirror. A local repository must be repaired manually.
	ErrCorrupt = errors.New("repository data is corrupt")
	// ErrNotRunning is returned by Refresh after Run has returned.
	ErrNotRunning = errors.New("sync is not running on this node")
)

// isDiskError reports whether err comes from a local file operation. It checks the error's type,
// because network operations can also fail with "permission denied".
func isDiskError(err error) bool {
	_, isStore := errors.AsType[storeError](err)
	_, isPath := errors.AsType[*fs.PathError](err)
	_, isLink := errors.AsType[*os.LinkError](err)
	return isStore || isPath || isLink
}

// OwnDisk reports whether a sync round failed because of this node's disk. In that case another
// node may succeed.
func OwnDisk(err error) bool { return isDiskError(err) && !errors.Is(err, ErrUnreachable) }

// adviseDisk adds advice for the operator to an error that concerns a file in dir. Call it only
// once per error, at the point where the error leaves this package.
func adviseDisk(dir string, err error) error {
	if !isDiskError(err) {
		return err
	}
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: free space on the file system of %s", err, dir)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: mount the file system of %s writable", err, dir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: jacod must own %s: run it as root, or chown -R the directory to its user", err, dir)
	}
	return err
}
