package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// The runtime cannot create a mount point inside a read-only mount. In a developer's checkout the
// mount point usually exists, as an empty directory or an ignored file, but git stores neither.
// This file creates those mount points.

// nestedMounts returns the mounts that lie directly inside the mount at parent. It maps each path,
// relative to parent, to the mode of its mount point.
func nestedMounts(spec *engine.ContainerSpec, parent string) map[string]fs.FileMode {
	modes := map[string]fs.FileMode{}
	for _, secret := range spec.Secrets {
		modes[secret.Target] = filePointMode
	}
	for _, m := range spec.Container.Mounts {
		modes[m.Target] = mountPointMode(spec, &m)
	}
	nested := map[string]fs.FileMode{}
	for target, mode := range modes {
		above := path.Dir(target)
		for modes[above] == 0 && above != path.Dir(above) {
			above = path.Dir(above)
		}
		if above == parent {
			nested[strings.TrimPrefix(target, parent+"/")] = mode
		}
	}
	return nested
}

// The modes of mount points. The runtime gives a tmpfs the mode of an existing mount point, so that
// mount point needs the default mode of a tmpfs.
const (
	filePointMode      = 0o644
	directoryPointMode = fs.ModeDir | 0o755
	tmpfsPointMode     = fs.ModeDir | fs.ModeSticky | 0o777
)

// stickyBit is fs.ModeSticky in Unix mode bits.
const stickyBit = 0o1000

func mountPointMode(spec *engine.ContainerSpec, m *desired.Mount) fs.FileMode {
	source := m.Source
	switch {
	case m.Kind == desired.FilesMount:
		source = spec.Files[m.Target]
	case m.Kind != desired.TmpfsMount:
	case m.FileMode == 0:
		return tmpfsPointMode
	case m.FileMode&stickyBit != 0:
		return fs.ModeDir | fs.ModeSticky | fs.FileMode(m.FileMode).Perm()
	default:
		return fs.ModeDir | fs.FileMode(m.FileMode).Perm()
	}
	if info, err := os.Stat(source); err == nil && !info.IsDir() {
		return filePointMode
	}
	return directoryPointMode // the engine creates a missing source as a directory
}

// makeMountPoints creates the missing mount points in a directory. The parameter nested is a result
// of nestedMounts.
func makeMountPoints(directory string, nested map[string]fs.FileMode) error {
	if len(nested) == 0 {
		return nil
	}
	root, err := os.OpenRoot(directory)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // closing a directory cannot lose data
	for name, mode := range nested {
		// Leave an existing path to the engine, and also a path that leads out of the directory
		// through a symbolic link.
		if _, err := root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := makeMountPoint(root, name, mode); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("create the mount point %s: %w", name, err)
		}
	}
	return nil
}

func makeMountPoint(root *os.Root, name string, mode fs.FileMode) error {
	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	if mode.IsDir() {
		if err := root.Mkdir(name, 0o700); err != nil {
			return err
		}
		return root.Chmod(name, mode)
	}
	f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	return f.Close()
}
