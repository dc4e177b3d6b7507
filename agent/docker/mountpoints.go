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
// relative to parent, to whether a single file is mounted there.
func nestedMounts(spec *engine.ContainerSpec, parent string) map[string]bool {
	isFile := map[string]bool{}
	for _, secret := range spec.Secrets {
		isFile[secret.Target] = true
	}
	for _, m := range spec.Container.Mounts {
		source := m.Source
		if m.Kind == desired.FilesMount {
			source = spec.Files[m.Target]
		}
		info, err := os.Stat(source) // the engine creates a missing source as a directory
		isFile[m.Target] = err == nil && !info.IsDir()
	}
	nested := map[string]bool{}
	for target := range isFile {
		above := path.Dir(target)
		for _, mounted := isFile[above]; !mounted && above != path.Dir(above); _, mounted = isFile[above] {
			above = path.Dir(above)
		}
		if above == parent {
			nested[strings.TrimPrefix(target, parent+"/")] = isFile[target]
		}
	}
	return nested
}

// makeMountPoints creates the missing mount points in a directory. The parameter nested is a result
// of nestedMounts.
func makeMountPoints(directory string, nested map[string]bool) error {
	if len(nested) == 0 {
		return nil
	}
	root, err := os.OpenRoot(directory)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // closing a directory cannot lose data
	for name, isFile := range nested {
		// Leave an existing path to the engine, and also a path that leads out of the directory
		// through a symbolic link.
		if _, err := root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := makeMountPoint(root, name, isFile); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("create the mount point %s: %w", name, err)
		}
	}
	return nil
}

func makeMountPoint(root *os.Root, name string, isFile bool) error {
	if !isFile {
		return root.MkdirAll(name, 0o755)
	}
	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return f.Close()
}
