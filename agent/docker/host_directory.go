package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
)

var _ engine.DirectoryOpener = (*Engine)(nil)

// OpenDirectory implements engine.DirectoryOpener. It opens the directory in the engine's mount namespace,
// because the systemd unit of jacod hides /home. The result is the descriptor's path in /proc.
func (e *Engine) OpenDirectory(ctx context.Context, d engine.HostDirectory) (path string, release func(), err error) {
	if err := (&guard.Grant{Privileges: d.Privileges}).CheckRead(d.Path, d.Root); err != nil {
		return "", nil, err
	}
	self, err := os.Readlink("/proc/self")
	if err != nil {
		return "", nil, err
	}
	open := func() (*os.File, error) { return openConfined(d) }
	file, err := inEngineNamespace(ctx, e, open)
	if errors.Is(err, errNamespace) {
		file, err = onNewThread(ctx, open)
	}
	if errors.Is(err, syscall.ENOTDIR) {
		return "", nil, errors.New("not a directory: move the file into a directory, and mount that")
	}
	if err != nil {
		return "", nil, err
	}
	// The final slash makes lstat follow the link.
	return fmt.Sprintf("/proc/%s/fd/%d/", self, file.Fd()), func() { file.Close() }, nil
}

// openConfined opens a directory without following symbolic links out of its root.
func openConfined(d engine.HostDirectory) (*os.File, error) {
	const flags = os.O_RDONLY | syscall.O_DIRECTORY
	if d.Root == "" {
		return os.OpenFile(d.Path, flags, 0)
	}
	root, err := os.OpenRoot(d.Root)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // closing a directory cannot lose data
	return root.OpenFile(request.BelowRoot(d.Path, d.Root), flags, 0)
}
