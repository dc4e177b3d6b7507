package gitsync

import "errors"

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
