package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
)

const (
	// noTag is the tag that old engines list for an untagged image.
	noTag = "<none>:<none>"
	// snapshotterDriver is the driver type of an engine that stores its images in containerd.
	// containerdRoot is containerd's default data directory.
	snapshotterDriver = "io.containerd.snapshotter.v1"
	containerdRoot    = "/var/lib/containerd"
)

var (
	_ engine.Images  = (*Engine)(nil)
	_ engine.Digests = (*Engine)(nil)
)

// Images implements engine.Images.
func (e *Engine) Images(ctx context.Context) ([]engine.StoredImage, error) {
	// List the containers second, so that a container created between the two calls still marks its
	// image as used.
	images, err := e.api().ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return nil, translate(err)
	}
	containers, err := e.api().ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, translate(err)
	}
	used := map[string]bool{}
	for i := range containers.Items {
		c := &containers.Items[i]
		used[c.ImageID], used[c.Image] = true, true
		if c.ImageManifestDescriptor != nil {
			used[c.ImageManifestDescriptor.Digest.String()] = true
		}
	}
	out := make([]engine.StoredImage, len(images.Items))
	for i := range images.Items {
		image := &images.Items[i]
		tags := slices.DeleteFunc(image.RepoTags, func(tag string) bool { return tag == noTag })
		isUsed := func(name string) bool { return used[name] }
		out[i] = engine.StoredImage{ID: image.ID, Tags: tags, Used: used[image.ID] || slices.ContainsFunc(tags, isUsed)}
	}
	return out, nil
}

// RemoveImage implements engine.Images. It does not force the removal, so the engine keeps an image
// that a container uses.
func (e *Engine) RemoveImage(ctx context.Context, nameOrID string) error {
	_, err := e.api().ImageRemove(ctx, nameOrID, client.ImageRemoveOptions{PruneChildren: true})
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return translate(err)
}

// Disk implements engine.Images.
func (e *Engine) Disk(ctx context.Context) (engine.Disk, error) {
	if !strings.HasPrefix(e.api().DaemonHost(), "unix:") {
		return engine.Disk{}, fmt.Errorf("the disk of %s: %w", e.api().DaemonHost(), engine.ErrNotFound)
	}
	res, err := e.api().Info(ctx, client.InfoOptions{})
	if err != nil {
		return engine.Disk{}, translate(err)
	}
	roots := []string{res.Info.DockerRootDir}
	if slices.ContainsFunc(res.Info.DriverStatus, func(s [2]string) bool { return s[1] == snapshotterDriver }) {
		roots = append(roots, containerdRoot)
	}
	var fullest engine.Disk
	for _, root := range roots {
		if fault := e.disks.fault(ctx, root, createUnnamedFile); fault != "" {
			return engine.Disk{Path: root, Fault: fault}, nil
		}
		if disk, err := diskOf(root); err == nil && (fullest.Path == "" || disk.Used > fullest.Used) {
			fullest = disk
		}
	}
	if fullest.Path == "" {
		return fullest, fmt.Errorf("the engine's directory %s: %w", res.Info.DockerRootDir, engine.ErrNotFound)
	}
	return fullest, nil
}

// diskOf returns the usage of the file system at path. Like df, it excludes the space that is reserved
// for root from the used fraction.
func diskOf(path string) (engine.Disk, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(path, &stat); err != nil {
		return engine.Disk{}, fmt.Errorf("check the disk of %s: %w", path, err)
	}
	disk := engine.Disk{Path: path}
	if used := float64(stat.Blocks - stat.Bfree); used > 0 {
		disk.Used = used / (used + float64(stat.Bavail))
	}
	return disk, nil
}
