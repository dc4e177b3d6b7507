package docker

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// FindVolume implements engine.Engine.
func (e *Engine) FindVolume(ctx context.Context, name string) error {
	_, err := e.api().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	return translate(err)
}

// EnsureVolume implements engine.Engine.
func (e *Engine) EnsureVolume(ctx context.Context, v engine.Volume) error {
	if v.External {
		return e.FindVolume(ctx, v.Name)
	}
	options := client.VolumeCreateOptions{Name: v.Name, Driver: v.Driver, DriverOpts: driverOptions(v), Labels: v.Labels}
	if err := (&guard.Grant{Privileges: v.Privileges}).CheckVolume(options); err != nil {
		return err
	}
	_, err := e.api().VolumeCreate(ctx, options)
	return translate(err)
}

// driverOptions returns the driver options for creating a volume. It adds rslave to a recursive
// bind (rbind) that specifies no propagation mode. Otherwise unmounting the volume would also
// unmount the host's disks; see rootOptions.
func driverOptions(v engine.Volume) map[string]string {
	isLocal := v.Driver == "" || v.Driver == "local"
	if isLocal && len(v.Options) == 0 {
		return engine.PruneProofOptions()
	}
	options := strings.Split(v.Options["o"], ",")
	namesPropagation := slices.ContainsFunc(options, func(option string) bool {
		return slices.Contains([]string{"shared", "slave", "private", "unbindable"}, strings.TrimPrefix(option, "r"))
	})
	if !isLocal || !slices.Contains(options, "rbind") || namesPropagation {
		return v.Options
	}
	out := maps.Clone(v.Options)
	out["o"] += ",rslave"
	return out
}

// ListVolumes implements engine.Engine.
func (e *Engine) ListVolumes(ctx context.Context) ([]engine.Volume, error) {
	res, err := e.api().VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, translate(err)
	}
	out := make([]engine.Volume, 0, len(res.Items))
	for _, v := range res.Items {
		isForeign := v.Labels[engine.LabelCluster] != e.cluster // the agent checks its own volumes when it measures them
		out = append(out, engine.Volume{Name: v.Name, Driver: v.Driver, Options: engine.DeclaredOptions(v.Options),
			Labels: v.Labels, Empty: isForeign && hasNoData(v), Mark: markOf(v)})
	}
	return out, nil
}

// IsVolumeEmpty implements engine.VolumeChecker.
func (e *Engine) IsVolumeEmpty(ctx context.Context, name string) (bool, error) {
	res, err := e.api().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err != nil {
		return false, translate(err)
	}
	return hasNoData(res.Volume), nil
}

// isPlainDirectory reports whether a volume's files are in Docker's own directory.
func isPlainDirectory(v volume.Volume) bool {
	return v.Driver == "local" && len(engine.DeclaredOptions(v.Options)) == 0
}

// isEmpty reports whether a volume is an empty local directory. It returns false for a volume with
// driver options, such as a network file system, because such a volume is mounted only while it is
// in use.
func isEmpty(v volume.Volume) bool {
	if !isPlainDirectory(v) || v.Mountpoint == "" {
		return false
	}
	directory, err := os.Open(v.Mountpoint)
	if err != nil {
		return false
	}
	defer directory.Close()
	_, err = directory.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// hasNoData is like isEmpty, but ignores the directory lost+found of a new file system.
func hasNoData(v volume.Volume) bool {
	if !isPlainDirectory(v) {
		return false
	}
	_, err := os.Stat(v.Mountpoint) // jacod may not see Docker's directory
	return err == nil && localContent(v.Mountpoint) == cluster.PathEmpty
}

// RemoveVolume implements engine.Engine.
func (e *Engine) RemoveVolume(ctx context.Context, name string) error {
	_, err := e.api().VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return translate(err)
}

// blockSize is the unit of Stat_t.Blocks, regardless of the file system's block size.
const blockSize = 512

// VolumeSize implements engine.Engine. It walks the directory of a local volume, because the
// engine's API can only measure all volumes at once.
func (e *Engine) VolumeSize(ctx context.Context, name string) (int64, error) {
	res, err := e.api().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err != nil {
		return 0, translate(err)
	}
	if res.Volume.Driver != "local" || res.Volume.Mountpoint == "" {
		return 0, nil
	}
	var size int64
	err = filepath.WalkDir(res.Volume.Mountpoint, func(_ string, entry fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return nil //nolint:nilerr // a running container may delete files during the walk
		}
		if info, err := entry.Info(); err == nil {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				size += stat.Blocks * blockSize
			}
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // the engine is remote, or its directory is hidden from this process
	}
	return size, err
}

// ListAll implements engine.Engine.
func (e *Engine) ListAll(ctx context.Context) ([]engine.Container, error) {
	return e.listSummaries(ctx, nil)
}

// ListUsers implements engine.Engine.
func (e *Engine) ListUsers(ctx context.Context, volumes []string) ([]engine.Container, error) {
	return e.listSummaries(ctx, client.Filters{}.Add("volume", volumes...))
}

func (e *Engine) listSummaries(ctx context.Context, filters client.Filters) ([]engine.Container, error) {
	res, err := e.api().ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
	if err != nil {
		return nil, translate(err)
	}
	out := make([]engine.Container, len(res.Items))
	for i, item := range res.Items {
		out[i] = containerFromSummary(item)
	}
	return out, nil
}

// mountsOf converts a container's volume and bind mounts.
func mountsOf(points []container.MountPoint) []engine.Mount {
	var out []engine.Mount
	for _, p := range points {
		m := engine.Mount{Source: p.Source, Target: p.Destination, Writable: p.RW}
		switch p.Type {
		case mount.TypeVolume:
			m.Volume = p.Name
		case mount.TypeBind:
		default:
			continue
		}
		out = append(out, m)
	}
	return out
}
