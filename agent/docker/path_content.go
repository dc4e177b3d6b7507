package docker

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// networkFileSystems are the types of file system that several machines mount at once.
var networkFileSystems = []string{
	"nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "beegfs", "gfs2", "ocfs2", "afs", "gpfs",
	"fuse.glusterfs", "fuse.ceph", "fuse.ceph-fuse", "fuse.sshfs", "fuse.s3fs", "fuse.juicefs", "fuse.seaweedfs", "fuse.mfs",
}

// InspectPath implements engine.PathInspector.
func (s *Sources) InspectPath(ctx context.Context, path string) cluster.PathContent {
	host, err := s.inspectHost(ctx, []string{path})
	if err != nil {
		return cluster.PathUnreadable
	}
	remembered, err := s.remembered()
	unmounted := func(point string) bool { return host.dependsOn(path, point) && !host.mounts.has(point) }
	if err != nil || slices.ContainsFunc(host.fstab, unmounted) || slices.ContainsFunc(remembered, unmounted) {
		return cluster.PathUnreadable
	}
	if host.mounts.onNetwork(host.resolved(path)) {
		return cluster.PathNetwork
	}
	inspect := func() (cluster.PathContent, error) { return localContent(path), nil }
	content, err := inEngineNamespace(ctx, s.engine, inspect)
	if errors.Is(err, errNamespace) {
		content, err = onNewThread(ctx, inspect)
	}
	if err != nil {
		return cluster.PathUnreadable
	}
	return content
}

// FindPath implements engine.PathFinder.
func (s *Sources) FindPath(ctx context.Context, path string) error {
	stat := func() (fs.FileInfo, error) { return os.Stat(path) }
	_, err := inEngineNamespace(ctx, s.engine, stat)
	if errors.Is(err, errNamespace) {
		_, err = onNewThread(ctx, stat)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return engine.ErrNotFound
	}
	return err
}

// localContent classifies a path on a local file system. It ignores the directory lost+found, which a
// new file system has.
func localContent(path string) cluster.PathContent {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR), err == nil && info.Mode().IsRegular() && info.Size() == 0:
		return cluster.PathEmpty
	case err != nil:
		return cluster.PathUnreadable
	case info.Mode().IsRegular():
		return cluster.PathFile
	case !info.IsDir():
		return cluster.PathSpecial
	}
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return cluster.PathUnreadable
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return cluster.PathUnreadable
	case slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" }):
		return cluster.PathFilled
	}
	return cluster.PathEmpty
}
