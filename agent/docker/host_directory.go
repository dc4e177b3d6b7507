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
	path = fmt.Sprintf("/proc/%s/fd/%d", self, file.Fd())
	if info, err := file.Stat(); err == nil && info.IsDir() {
		path += "/" // makes lstat follow the link
	}
	return path, func() { file.Close() }, nil
}

// openConfined opens a directory or regular file without following symbolic links out of its root.
func openConfined(d engine.HostDirectory) (*os.File, error) {
	if d.Root == "" {
		return openData(os.Stat, os.OpenFile, d.Path, d.MayBeFile)
	}
	root, err := os.OpenRoot(d.Root)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // closing a directory cannot lose data
	return openData(root.Stat, root.OpenFile, request.BelowRoot(d.Path, d.Root), d.MayBeFile)
}

// openData opens a directory, or a regular file if mayBeFile is set. It returns ENOTDIR for any other file, because
// opening a device can have side effects.
func openData(
	stat func(string) (os.FileInfo, error), open func(string, int, os.FileMode) (*os.File, error),
	path string, mayBeFile bool,
) (*os.File, error) {
	if info, err := stat(path); mayBeFile && err == nil && info.Mode().IsRegular() {
		return open(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	}
	return open(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
}
