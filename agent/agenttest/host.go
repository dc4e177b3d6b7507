package agenttest

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// diskSize is the size of a Host's disk.
const diskSize = 100 << 30

// Host is a machine with an empty disk, on which every host path is a mounted, empty directory.
type Host struct{}

// CheckSources implements engine.HostPaths.
func (Host) CheckSources(context.Context, engine.ContainerSpec) error { return nil }

// FindPath implements engine.HostPaths.
func (Host) FindPath(context.Context, string) error { return nil }

// InspectPath implements engine.HostPaths.
func (Host) InspectPath(context.Context, string) cluster.PathContent { return cluster.PathEmpty }

// OpenDirectory implements engine.DirectoryOpener.
func (Host) OpenDirectory(context.Context, engine.HostDirectory) (string, func(), error) {
	return "", nil, errors.ErrUnsupported
}

// DiskSpace implements engine.Inspector.
func (Host) DiskSpace(string) (free, total int64, err error) { return diskSize, diskSize, nil }

// Memory implements engine.Inspector.
func (Host) Memory() (available, total int64, err error) { return 0, 0, errors.ErrUnsupported }

// ScanFiles implements engine.Inspector.
func (Host) ScanFiles(context.Context, string, time.Time) (engine.FileScan, error) {
	return engine.FileScan{}, nil
}

// LayerWrites implements engine.Inspector.
func (Host) LayerWrites(context.Context, string) (int64, []string, error) { return 0, nil, nil }

// Initializing implements engine.Inspector.
func (Host) Initializing(context.Context, string) (bool, error) { return false, nil }

// Idle implements engine.Inspector.
func (Host) Idle(context.Context, string) bool { return false }

// Images implements engine.Images.
func (Host) Images(context.Context) ([]engine.StoredImage, error) { return nil, nil }

// RemoveImage implements engine.Images.
func (Host) RemoveImage(context.Context, string) error { return nil }

// Disk implements engine.Images.
func (Host) Disk(context.Context) (engine.Disk, error) { return engine.Disk{Path: "/"}, nil }

// DiskUsage implements engine.Images.
func (Host) DiskUsage() (engine.Disk, error) { return engine.Disk{Path: "/"}, nil }

// RemoteDigest implements engine.Digests.
func (Host) RemoteDigest(context.Context, string, *engine.Account) (string, error) {
	return "", errUnreachable
}
