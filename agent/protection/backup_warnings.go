package protection

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// A volume with fewer than nearlyEmptyBytes is suspected of being mounted at the wrong path.
	nearlyEmptyBytes = 16 << 10
	// minLayerBytes is the size below which a container's writable layer causes no warning. Most
	// programs write a few small files there.
	minLayerBytes = 8 << 10
	// sourceCheckTimeout bounds the search for warnings after a backup.
	sourceCheckTimeout = 2 * time.Minute
)

// transientPaths are directories that do not hold a service's data.
var transientPaths = []string{"/tmp", "/var/tmp", "/run", "/var/run", "/var/log", "/var/cache", "/dev", "/etc", "/usr/sbin", "/sbin"}

// inspectSource returns warnings about the volume that was just saved and the containers that write
// to it. A check that cannot run gives no warning.
func (k *backupKeeper) inspectSource(ctx context.Context, r *backup.Run, saved *backup.Info) []cluster.BackupWarning {
	if r.IsStateBackup() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sourceCheckTimeout)
	defer cancel()
	writers, err := k.liveWriters(ctx, r)
	if err != nil || len(writers) == 0 {
		return nil
	}
	size := saved.Size
	if saved.Stream {
		if size, err = k.sourceSize(ctx, r); err != nil {
			return nil
		}
	}
	for i := range writers {
		where, kind := k.missedPath(ctx, r, &writers[i], size)
		if where == "" {
			continue
		}
		service := writers[i].Labels[engine.LabelService]
		message := fmt.Sprintf("service %s writes to %s, which is in %s and is not part of this backup",
			service, where, kind)
		return []cluster.BackupWarning{{
			// File names come from containers.
			Kind: cluster.BackupMissesPath, Path: engine.Reason(where), Message: engine.Reason(message),
			Remedy: "mount a named volume at that path; " +
				"first copy any files out of the writable layer, because an update discards them",
		}}
	}
	return nil
}

// sourceSize returns the size of the files in the volume or host path that a run backs up.
func (k *backupKeeper) sourceSize(ctx context.Context, r *backup.Run) (int64, error) {
	var source backup.Contents
	release, err := k.openSource(ctx, r, &source)
	if err != nil {
		return 0, err
	}
	defer release()
	scan, err := k.Inspector.ScanFiles(ctx, source.Directory, time.Now())
	return scan.Bytes, err
}

func (k *backupKeeper) scanVolume(ctx context.Context, volume string, since time.Time) (engine.FileScan, error) {
	directory, err := k.Data.VolumePath(ctx, volume)
	if err != nil {
		return engine.FileScan{}, err
	}
	return k.Inspector.ScanFiles(ctx, directory, since)
}

// missedPath looks for data that a container appears to store outside its named volumes, where the
// backup misses it. It returns the path and the kind of storage there, or empty strings.
// volumeBytes is the size of the volume that was saved.
func (k *backupKeeper) missedPath(ctx context.Context, r *backup.Run, c *engine.Container, volumeBytes int64) (where, kind string) {
	service := r.Accepted.Desired.Service(c.Labels[engine.LabelService])
	if service == nil || c.Labels[engine.LabelDeployment] != r.Name.Deployment {
		return "", ""
	}
	for _, m := range c.Mounts {
		declared := slices.ContainsFunc(service.Container.Mounts, func(d desired.Mount) bool {
			return d.Target == m.Target && (d.Kind != desired.VolumeMount || d.Volume != "")
		})
		if declared || m.Volume == "" || !m.Writable || IsTransient(m.Target) {
			continue
		}
		scan, err := k.scanVolume(ctx, m.Volume, time.Now())
		if err == nil && (scan.Database != "" || volumeBytes < nearlyEmptyBytes && scan.Bytes > volumeBytes) {
			return m.Target, "an unnamed volume"
		}
	}
	if volumeBytes >= nearlyEmptyBytes {
		return "", ""
	}
	size, added, err := k.Inspector.LayerWrites(ctx, c.ID)
	if err != nil || size < minLayerBytes || size <= volumeBytes {
		return "", ""
	}
	slices.Sort(added)
	for i, name := range added {
		// The engine adds mount points, and the directories above them, to the layer.
		mountPoint := slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return isBelow(m.Target, name) }) ||
			slices.ContainsFunc(service.Container.Mounts, func(m desired.Mount) bool { return isBelow(m.Target, name) })
		next, _ := slices.BinarySearch(added[i:], name+"/")
		parent := i+next < len(added) && isBelow(added[i+next], name)
		if !mountPoint && !parent && !IsTransient(name) {
			return name, "the container's writable layer"
		}
	}
	return "", ""
}

// IsTransient reports whether a path in a container holds temporary files, logs or caches.
func IsTransient(name string) bool {
	return slices.ContainsFunc(transientPaths, func(directory string) bool { return isBelow(name, directory) }) ||
		strings.Contains(name, "/__pycache__") || strings.Contains(name, "/.cache") || slices.Contains([]string{".log", ".pid", ".sock", ".lock"}, path.Ext(name))
}

// isBelow reports whether a path is equal to the given directory or lies inside it.
func isBelow(name, directory string) bool {
	return name == directory || strings.HasPrefix(name, directory+"/")
}
