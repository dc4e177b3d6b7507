package docker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// This file confines a bind mount to an allowed host directory, called its root. The engine follows
// symbolic links in the source of a bind mount, but does not follow links out of a volume when it
// resolves a subpath. Each root is therefore declared as a volume (a root volume), and the mount's
// source becomes a subpath of that volume.

// rootOptions are the mount options of a root volume, which exposes a host directory. The engine
// unmounts the volume recursively when its last container stops. Without rslave, that unmount would
// propagate to the host, and unmount every file system below the directory.
const rootOptions = "rbind,rslave"

// rootVolume returns the name of the volume that exposes a host directory. The engine never changes
// the options of an existing volume, so the name must change whenever rootOptions changes.
func rootVolume(root string) string { return "jaco-root-" + pathHash(root) }

// pathHash returns a short hash of a path. Do not change it: the names of volumes and files on
// existing nodes contain this hash.
func pathHash(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:8])
}

// rootOf returns the host directory that a bind mount must stay inside, or "" if the mount is not
// confined. A mount with a propagation mode cannot be expressed as a volume subpath. It is
// therefore never confined, and needs a privilege for its exact path.
func rootOf(m desired.Mount, spec engine.ContainerSpec) string {
	if m.Kind != desired.BindMount || m.Propagation != "" {
		return ""
	}
	return spec.HostRoots[m.Source]
}

// requiredRoots returns spec.HostRoots without the bind sources that have a privilege for their
// exact path. It is for engines without volume subpaths. Those sources are safe to mount directly
// there: such an engine refuses all mounts allowed only by a pattern, so no container can use them
// to plant symbolic links.
func requiredRoots(spec engine.ContainerSpec) map[string]string {
	roots := maps.Clone(spec.HostRoots)
	maps.DeleteFunc(roots, func(source, _ string) bool { return slices.Contains(spec.Privileges, "bind:"+source) })
	return roots
}

// belowRoot returns path relative to root.
func belowRoot(path, root string) string {
	relative, err := filepath.Rel(root, path)
	if err != nil || !filepath.IsLocal(relative) {
		return "." // package guard then refuses to mount the whole directory
	}
	return relative
}

func rootedMount(m desired.Mount, root string) mount.Mount {
	return mount.Mount{
		Type: mount.TypeVolume, Source: rootVolume(root), Target: m.Target, ReadOnly: m.ReadOnly,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Subpath: belowRoot(m.Source, root)},
	}
}

// prepareRoots creates the volumes that expose a container's allowed host directories. It also
// creates missing bind sources in those directories, as the engine does for a plain bind mount. A
// failure to create a source is ignored, because jacod's sandbox hides parts of the host. The
// engine reports a missing source when the container starts.
func (e *Engine) prepareRoots(ctx context.Context, spec engine.ContainerSpec) error {
	for _, m := range spec.Container.Mounts {
		root := rootOf(m, spec)
		if root == "" {
			continue
		}
		if e.apiMinorVersion() < subpathMinorVersion {
			return fmt.Errorf("mounting %s through the pattern for %s needs Docker 26, but this engine has API version %s: "+
				"upgrade Docker, or add bind:%s to `allow` in trust.yaml",
				m.Source, root, e.api().ClientVersion(), m.Source)
		}
		_, err := e.api().VolumeCreate(ctx, client.VolumeCreateOptions{
			Name: rootVolume(root), DriverOpts: map[string]string{"type": "none", "o": rootOptions, "device": root},
		})
		if err != nil {
			return translate(err)
		}
		if !m.MustExist {
			_ = mkdirInRoot(root, belowRoot(m.Source, root))
		}
	}
	return nil
}

// mkdirInRoot creates a directory below root. It does not follow symbolic links out of root.
func mkdirInRoot(root, path string) error {
	folder, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer func() { _ = folder.Close() }() // closing a directory cannot lose data
	if _, err := folder.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return folder.MkdirAll(path, 0o755)
}
