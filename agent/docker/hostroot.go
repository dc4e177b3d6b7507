package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
)

// This file confines a bind mount to an allowed host directory, called its root. The engine follows
// symbolic links in the source of a bind mount, but does not follow links out of a volume when it
// resolves a subpath. Each root is therefore declared as a volume (a root volume), and the mount's
// source becomes a subpath of that volume.

// rootOptions are the mount options of a root volume, which exposes a host directory. The engine
// unmounts the volume recursively when its last container stops. Without rslave, that unmount would
// propagate to the host, and unmount every file system below the directory.
const rootOptions = "rbind,rslave"

// requiredRoots returns spec.HostRoots without the bind sources that have a privilege for their
// exact path. It is for engines without volume subpaths. Those sources are safe to mount directly
// there: such an engine refuses all mounts allowed only by a pattern, so no container can use them
// to plant symbolic links.
func requiredRoots(spec engine.ContainerSpec) map[string]string {
	roots := maps.Clone(spec.HostRoots)
	maps.DeleteFunc(roots, func(source, _ string) bool { return slices.Contains(spec.Privileges, "bind:"+source) })
	return roots
}

// prepareRoots creates the volumes that expose a container's allowed host directories. It also
// creates missing bind sources in those directories, as the engine does for a plain bind mount. A
// failure to create a source is ignored, because jacod's sandbox hides parts of the host. The
// engine reports a missing source when the container starts.
func (e *Engine) prepareRoots(ctx context.Context, spec engine.ContainerSpec) error {
	for _, m := range spec.Container.Mounts {
		root := request.RootOf(m, spec)
		if root == "" {
			continue
		}
		if e.apiMinorVersion() < subpathMinorVersion {
			return fmt.Errorf("mounting %s through the pattern for %s needs Docker 26, but this engine has API version %s: "+
				"upgrade Docker, or add bind:%s to `allow` in trust.yaml",
				m.Source, root, e.api().ClientVersion(), m.Source)
		}
		_, err := e.api().VolumeCreate(ctx, client.VolumeCreateOptions{
			Name: request.RootVolume(root), DriverOpts: map[string]string{"type": "none", "o": rootOptions, "device": root},
		})
		if err != nil {
			return translate(err)
		}
		if !m.MustExist {
			_ = mkdirInRoot(root, request.BelowRoot(m.Source, root))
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
