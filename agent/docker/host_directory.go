package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

var _ engine.DirectoryOpener = (*Engine)(nil)

// OpenDirectory implements engine.DirectoryOpener. It opens the directory in the engine's mount namespace,
// because the systemd unit of jacod hides /home. The result is the descriptor's path in /proc.
func (e *Engine) OpenDirectory(ctx context.Context, d engine.HostDirectory) (path string, release func(), err error) {
	if d.Volume != "" {
		return e.openMountedVolume(ctx, d.Volume)
	}
	if err := (&guard.Grant{Privileges: d.Privileges}).CheckRead(d.Path, d.Root); err != nil {
		return "", nil, err
	}
	return e.openOnHost(ctx, d)
}

// openMountedVolume opens the directory that a volume binds, or else the mount point of a volume with a driver or
// options. The descriptor keeps the files readable if the container stops.
func (e *Engine) openMountedVolume(ctx context.Context, name string) (path string, release func(), err error) {
	res, err := e.api().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err != nil {
		return "", nil, translate(err)
	}
	if device := desired.BoundDevice(res.Volume.Driver, res.Volume.Options); device != "" {
		return e.openOnHost(ctx, engine.HostDirectory{Path: device})
	}
	users, err := e.ListUsers(ctx, []string{name})
	if err != nil {
		return "", nil, err
	}
	isRunning := func(c engine.Container) bool {
		return c.Status == engine.StatusRunning || c.Status == engine.StatusPaused
	}
	if !slices.ContainsFunc(users, isRunning) {
		return "", nil, errors.New("its storage is mounted only while a container uses it, and no container does")
	}
	if res.Volume.Mountpoint == "" {
		return "", nil, fmt.Errorf("its driver %s does not expose its files: in x-jaco-backup, add a dump",
			res.Volume.Driver)
	}
	return e.openOnHost(ctx, engine.HostDirectory{Path: res.Volume.Mountpoint})
}

func (e *Engine) openOnHost(ctx context.Context, d engine.HostDirectory) (path string, release func(), err error) {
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
