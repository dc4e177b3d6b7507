package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
)

const (
	// snapshotterDriver is the driver type of an engine that stores its images in containerd.
	// containerdRoot is containerd's default data directory.
	snapshotterDriver = "io.containerd.snapshotter.v1"
	containerdRoot    = "/var/lib/containerd"
)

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
	e.dataRoots.Store(&roots)
	for _, root := range roots {
		fault := e.disks.fault(ctx, root, createUnnamedFile)
		if fault == engine.DiskFull {
			counters, _ := diskOf(root) // the counters only explain the fault
			return engine.Disk{Path: root, Fault: fault, NoInodes: counters.NoInodes}, nil
		}
		if fault != "" {
			return engine.Disk{Path: root, Fault: fault}, nil
		}
	}
	return e.DiskUsage()
}

// DiskUsage implements engine.Images.
func (e *Engine) DiskUsage() (engine.Disk, error) {
	roots := e.dataRoots.Load()
	if roots == nil {
		return engine.Disk{}, fmt.Errorf("the engine's directory: %w", engine.ErrNotFound)
	}
	var fullest engine.Disk
	for _, root := range *roots {
		disk, err := diskOf(root)
		if disk.Fault != "" {
			return disk, nil
		}
		if err == nil && (fullest.Path == "" || disk.Used > fullest.Used) {
			fullest = disk
		}
	}
	if fullest.Path == "" {
		return fullest, fmt.Errorf("the engine's directory %s: %w", (*roots)[0], engine.ErrNotFound)
	}
	return fullest, nil
}

// diskOf returns the usage of the file system at path. Like df, it excludes the space that is reserved for root.
// The disk is full if only that space is left, because many containers run as another user.
func diskOf(path string) (engine.Disk, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(path, &stat); err != nil {
		return engine.Disk{}, fmt.Errorf("check the disk of %s: %w", path, err)
	}
	disk := engine.Disk{Path: path}
	if used := float64(stat.Blocks - stat.Bfree); used > 0 {
		disk.Used = used / (used + float64(stat.Bavail))
	}
	// A file system that does not limit its blocks or inodes reports a total of 0.
	hasNoSpace := stat.Blocks > 0 && float64(stat.Bavail)*float64(stat.Frsize) < checkBytes
	disk.NoInodes = stat.Files > 0 && stat.Ffree == 0 && !hasNoSpace
	if hasNoSpace || disk.NoInodes {
		disk.Fault = engine.DiskFull
	}
	return disk, nil
}
