package desired

import (
	"path"
	"slices"
	"strings"
)

// MaxHostPath is the length of the longest path that Linux can mount.
const MaxHostPath = 4096

// HostPath is a path on a node that a service mounts, and that may hold data.
type HostPath struct {
	Path     string
	ReadOnly bool // all of the service's mounts of the path are read-only
}

// systemTrees belong to the node, together with all paths inside them.
var systemTrees = []string{
	"/dev", "/proc", "/sys", "/run", "/var/run", "/lib/modules", "/usr/lib/modules", "/usr/share/zoneinfo",
	"/etc/ssl/certs", "/var/log/journal", "/var/lib/docker/containers", "/tmp/.X11-unix",
}

// systemPaths belong to the node, but a path inside them may hold a service's data.
var systemPaths = []string{
	"/", "/etc", "/tmp", "/usr", "/var", "/var/log", "/var/lib/docker", "/var/lib/docker/volumes",
	"/etc/localtime", "/etc/timezone", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/etc/machine-id", "/etc/os-release", "/etc/passwd", "/etc/group",
}

// removableDisks is the directory in /run under which udisks mounts disks.
const removableDisks = "/run/media"

// HostPaths lists the host paths that a service of d mounts, directly or through a local volume with
// the option bind. It omits system paths, sockets and the shared_paths of c. A global service has none,
// because it is meant to use the paths of every node.
func (d *Deployment) HostPaths(s *Service, c *Cluster) []HostPath {
	if d == nil || s == nil || s.Mode == Global {
		return nil
	}
	var paths []HostPath
	for i := range s.Container.Mounts {
		m := &s.Container.Mounts[i]
		source := d.HostSource(m)
		if source == "" || !c.MayHoldData(source) {
			continue
		}
		if at := slices.IndexFunc(paths, func(p HostPath) bool { return p.Path == source }); at >= 0 {
			paths[at].ReadOnly = paths[at].ReadOnly && m.ReadOnly
		} else {
			paths = append(paths, HostPath{Path: source, ReadOnly: m.ReadOnly})
		}
	}
	return paths
}

// HostSource returns the host path behind a mount, or "".
func (d *Deployment) HostSource(m *Mount) string {
	if m.Kind == BindMount {
		return m.Source
	}
	if device := d.BoundPath(m.Volume); device != "" {
		return path.Join(device, m.Subpath)
	}
	return ""
}

// BoundPath returns the host path that a local volume binds with its driver_opts, or "".
func (d *Deployment) BoundPath(volume string) string {
	v := d.Volume(volume)
	if v == nil {
		return ""
	}
	return BoundDevice(v.Driver, v.Options)
}

// BoundDevice returns the host path that a volume with the given driver and options binds, or "".
func BoundDevice(driver string, options map[string]string) string {
	if driver != "" && driver != "local" || !path.IsAbs(options["device"]) {
		return ""
	}
	if flags := strings.Split(options["o"], ","); !slices.Contains(flags, "bind") && !slices.Contains(flags, "rbind") {
		return ""
	}
	return options["device"]
}

// WritesPath reports whether a service of d has write access to a host path, to a path inside it, or to a
// parent that may hold data.
func (d *Deployment) WritesPath(s *Service, hostPath string) bool {
	return s != nil && slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool {
		source := d.HostSource(&m)
		return !m.ReadOnly && source != "" && PathsOverlap(source, hostPath) && new(Cluster).MayHoldData(source)
	})
}

// MayHoldData reports whether a host path can hold data that exists on only one node.
func (c *Cluster) MayHoldData(hostPath string) bool {
	contains := func(dir string) bool { return PathWithin(hostPath, dir) }
	system := slices.Contains(systemPaths, hostPath) || slices.ContainsFunc(systemTrees, contains) && !contains(removableDisks)
	socket := strings.HasSuffix(hostPath, ".sock") || strings.HasSuffix(hostPath, ".socket")
	return len(hostPath) <= MaxHostPath && !system && !socket && !slices.ContainsFunc(c.SharedPaths, contains)
}

// PathsOverlap reports whether two clean, absolute paths are equal, or one is inside the other.
func PathsOverlap(a, b string) bool { return PathWithin(a, b) || PathWithin(b, a) }

// PathWithin reports whether a path is equal to dir or inside it.
func PathWithin(p, dir string) bool {
	return strings.HasPrefix(p, dir) && (len(p) == len(dir) || dir == "/" || p[len(dir)] == '/')
}

// readSharedPaths reads shared_paths of cluster.yaml.
func readSharedPaths(v *value, name string, rep *report) []string {
	if !rep.texts(v, name) {
		return nil
	}
	var paths []string
	for _, item := range v.items {
		text, ok := rep.text(item, name)
		if ok && (!cleanAbsolute(text) || strings.Contains(text, "*")) {
			rep.addf(item.line, name, "%s is not a clean absolute path such as /mnt/shared; an entry includes all paths inside it", quoted(text))
		} else if ok {
			paths = append(paths, text)
		}
	}
	return paths
}

// isLocalPath reports whether a slash-separated path is relative and stays inside its directory.
// Unlike filepath.IsLocal, it has the same result on Windows, where jaco also compiles deployments.
func isLocalPath(name string) bool {
	return name != "" && !path.IsAbs(name) && !strings.HasPrefix(path.Clean(name)+"/", "../")
}
