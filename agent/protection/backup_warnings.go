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
	writers, err := k.runningWriters(ctx, r)
	if err != nil || len(writers) == 0 {
		return nil
	}
	scan := engine.FileScan{Bytes: saved.Size}
	if !r.Volume.Backup.Pause {
		directory, release, err := k.openSource(ctx, r)
		if err != nil {
			return nil
		}
		defer release()
		if scan, err = k.Inspector.ScanFiles(ctx, directory, saved.At); err != nil {
			return nil
		}
	}
	var warnings []cluster.BackupWarning
	switch {
	case saved.Stream:
	case scan.Database != "":
		warnings = append(warnings, cluster.BackupWarning{
			Kind: cluster.BackupLiveDatabase, Path: scan.DatabaseFile,
			Message: fmt.Sprintf("the files of a running %s database (%s) were copied, so the backup may be corrupt", scan.Database, scan.DatabaseFile),
			Remedy:  "add dump or pause: true to x-jaco-backup",
		})
	case scan.Changed > 0:
		warnings = append(warnings, cluster.BackupWarning{
			Kind: cluster.BackupFilesChanged, Path: scan.ChangedFile,
			Message: fmt.Sprintf("files changed during the backup (%d, such as %s), so they may be inconsistent", scan.Changed, scan.ChangedFile),
			Remedy:  "add pause: true to x-jaco-backup",
		})
	}
	for i := range writers {
		if where, kind := k.missedPath(ctx, r, &writers[i], scan.Bytes); where != "" {
			warnings = append(warnings, cluster.BackupWarning{
				Kind: cluster.BackupMissesPath, Path: where,
				Message: fmt.Sprintf("service %s writes to %s, which is in %s and is not part of this backup", writers[i].Labels[engine.LabelService], where, kind),
				Remedy:  "mount a named volume with x-jaco-backup at that path; first copy any files out of the writable layer, because an update discards them",
			})
			break
		}
	}
	for i := range warnings { // file names come from containers
		w := &warnings[i]
		w.Path, w.Message = engine.Reason(w.Path), engine.Reason(w.Message)
	}
	return warnings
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
