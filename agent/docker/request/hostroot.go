package request

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"

	"github.com/moby/moby/api/types/mount"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// RootVolume returns the name of the volume that exposes a host directory. The engine never changes
// the options of an existing volume, so the name must change whenever rootOptions of package docker changes.
func RootVolume(root string) string { return "jaco-root-" + PathHash(root) }

// PathHash returns a short hash of a path. Do not change it: the names of volumes and files on
// existing nodes contain this hash.
func PathHash(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:8])
}

// RootOf returns the host directory that a bind mount must stay inside, or "" if the mount is not
// confined. A mount with a propagation mode cannot be expressed as a volume subpath. It is
// therefore never confined, and needs a privilege for its exact path.
func RootOf(m desired.Mount, spec engine.ContainerSpec) string {
	if m.Kind != desired.BindMount || m.Propagation != "" {
		return ""
	}
	return spec.HostRoots[m.Source]
}

// BelowRoot returns path relative to root.
func BelowRoot(path, root string) string {
	relative, err := filepath.Rel(root, path)
	if err != nil || !filepath.IsLocal(relative) {
		return "." // package guard then refuses to mount the whole directory
	}
	return relative
}

func rootedMount(m desired.Mount, root string) mount.Mount {
	return mount.Mount{
		Type: mount.TypeVolume, Source: RootVolume(root), Target: m.Target, ReadOnly: m.ReadOnly,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Subpath: BelowRoot(m.Source, root)},
	}
}
