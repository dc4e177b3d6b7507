package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

var _ engine.MountPreparer = (*Engine)(nil)

// PrepareMounts implements engine.MountPreparer.
func (e *Engine) PrepareMounts(ctx context.Context, spec *engine.ContainerSpec, folders map[string]engine.DataFolder) error {
	spec.Container.Mounts = slices.Clone(spec.Container.Mounts)
	user := sync.OnceValues(func() (owner, error) { return e.lookupUser(ctx, spec.Container.Image, spec.Container.User) })
	for i := range spec.Container.Mounts {
		if err := e.prepareMount(ctx, spec, &spec.Container.Mounts[i], folders, user); err != nil {
			return fmt.Errorf("%s: %w", spec.Container.Mounts[i].Target, err)
		}
	}
	return nil
}

// prepareMount prepares one of the spec's mounts. The callback returns the container's user.
func (e *Engine) prepareMount(ctx context.Context, spec *engine.ContainerSpec, m *desired.Mount,
	folders map[string]engine.DataFolder, user func() (owner, error)) error {
	remapped := e.security().remapsUsers // the container's IDs are then not the node's IDs
	folder, isFolder := folders[m.Volume]
	switch {
	case m.Kind == desired.FilesMount && m.ReadOnly:
		return makeMountPoints(spec.Files[m.Target], nestedMounts(spec, m.Target))
	case m.Kind == desired.FilesMount && !remapped:
		return ownCopy(spec.Files[m.Target], user)
	case !isFolder:
		return nil
	}
	res, err := e.api().VolumeInspect(ctx, spec.Volumes[m.Volume], client.VolumeInspectOptions{})
	if err != nil {
		return translate(err)
	}
	if _, err := os.Stat(res.Volume.Mountpoint); err != nil || !isPlainDirectory(res.Volume) {
		return nil //nolint:nilerr // jacod cannot access the volume's files
	}
	if isEmpty(res.Volume) && !remapped {
		noCopy, err := ownEmptyFolder(res.Volume.Mountpoint, spec, m.Volume, folder, user)
		if err != nil {
			return err
		}
		// The engine would copy the image's directory into the empty volume, including its owner.
		m.NoCopy = m.NoCopy || noCopy
	}
	if !m.ReadOnly {
		return nil
	}
	return makeMountPoints(res.Volume.Mountpoint, nestedMounts(spec, m.Target))
}

// The modes of a data folder that one user writes to, and that several users write to. Only root
// and the containers that mount the folder can reach it.
const (
	privateFolderMode = 0o755
	sharedFolderMode  = 0o777
)

// ownEmptyFolder makes the empty directory of a data folder writable for all services that write to
// it. It must also provide for the other services, because the folder may no longer be empty when
// they start. It reports whether a copy of the image's directory would undo that.
func ownEmptyFolder(directory string, spec *engine.ContainerSpec, volume string, folder engine.DataFolder, user func() (owner, error)) (bool, error) {
	var to owner
	writes := slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool { return m.Volume == volume && !m.ReadOnly })
	if writes {
		var err error
		if to, err = user(); err != nil {
			return false, err
		}
	}
	if to.uid == 0 && !slices.ContainsFunc(folder.OtherUsers, func(other string) bool { return other != "" }) {
		// The image of another writer may set a USER, which owns the folder or gets it later.
		return len(folder.OtherUsers) > 0 && (!writes || !isOwnedByRoot(directory)), nil
	}
	mode := fs.FileMode(privateFolderMode)
	if slices.ContainsFunc(folder.OtherUsers, func(other string) bool { return !writes || other == "" || other != spec.Container.User }) {
		mode = sharedFolderMode
	}
	if to.uid != 0 {
		if err := os.Chown(directory, to.uid, to.gid); err != nil {
			return false, err
		}
	}
	return true, os.Chmod(directory, mode)
}

// isOwnedByRoot reports whether a path exists and belongs to root.
func isOwnedByRoot(path string) bool {
	var stat syscall.Stat_t
	return syscall.Stat(path, &stat) == nil && stat.Uid == 0
}

// ownCopy gives a replica's new, writable copy of repository files to the container's user.
func ownCopy(path string, user func() (owner, error)) error {
	to, err := user()
	if err != nil || to.uid == 0 {
		return err
	}
	if info, err := os.Lstat(path); err != nil || !info.IsDir() {
		return errors.Join(err, os.Lchown(path, to.uid, to.gid))
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	return errors.Join(fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return root.Lchown(name, to.uid, to.gid)
	}), root.Close())
}
