package desired

import (
	"path"
	"slices"
	"strconv"
	"strings"
)

// FromPath returns the host path that x-jaco-from names, or "". The volume is created as a copy of that
// path, unless it also has x-jaco-restore.
func (v *Volume) FromPath() string {
	if !path.IsAbs(v.From) {
		return ""
	}
	return v.From
}

// CopiesPath reports whether the volume's first data is a copy of FromPath.
func (v *Volume) CopiesPath() bool { return v.FromPath() != "" && !v.Restores() }

// ReplacesPath reports whether a volume of the deployment continues the data of a host path, as a copy or
// from one of the path's backups.
func (v *Volume) ReplacesPath(deployment, hostPath string) bool {
	if !v.Restores() {
		return v.FromPath() == hostPath
	}
	name := HostPathName(hostPath)
	return v.Restore.Volume == "" && v.Name == name || v.Restore.Volume == deployment+"/"+name
}

// MayComeFromPath reports whether the volume's settings name a host path or the backups of a host path.
func (v *Volume) MayComeFromPath() bool {
	return v.FromPath() != "" || v.Restores() && (strings.HasPrefix(v.Name, hostPathPrefix) || strings.Contains(v.Restore.Volume, "/"+hostPathPrefix))
}

// volumeFromPath reads an x-jaco-from whose value is an absolute path.
func (b *builder) volumeFromPath(v *Volume, text string) {
	place, source := []string{"volumes", v.Name, "x-jaco-from"}, path.Clean(text)
	switch {
	case slices.Contains(strings.Split(text, "/"), "..") || !cleanAbsolute(source):
		b.failf(place, "%s is not a clean path: remove `..`", quoted(text))
	case !new(Cluster).MayHoldData(source):
		b.failf(place, "%s belongs to the node, and holds no data of a service; name the path that the service mounted", quoted(source))
	case v.Engine != "" || v.Driver != "" || len(v.Options) > 0:
		b.failf(place, "copies the path into a new volume on the node's own disk; remove the volume's name, external, driver and driver_opts")
	case v.Name == HostPathName(source) && b.extension(v.Name, "x-jaco-restore") == nil:
		b.failf(place, "the name %s is reserved for restoring the backups of %s; give the volume another name", v.Name, quoted(source))
	default:
		v.From = source
	}
}

// checkFromPath refuses a copy of a host path to which the deployment still writes, and records the privilege
// that the copy needs. It also checks a volume that no service mounts, because a later compose file may have
// replaced the volume's mount with the path.
func (b *builder) checkFromPath(d *Deployment, v *Volume, used bool) {
	source, place := v.FromPath(), []string{"volumes", v.Name, "x-jaco-from"}
	if source == "" {
		return
	}
	if used {
		b.needBind(source, true, place...)
	}
	for i := range d.Services {
		s := &d.Services[i]
		for _, m := range s.Container.Mounts {
			switch {
			case m.Kind == BindMount && m.Source == source && !m.ReadOnly:
				b.failf(b.mountPlace(s.Name, m.Target), "still writes to %s, which x-jaco-from copies into the volume %s; mount that volume here instead",
					quoted(source), v.Name)
			case m.Volume == v.Name && v.CopiesPath() && (s.Mode == Global || s.Replicas > 1 && !v.Shared):
				b.failf(place, "makes a single copy of the data, but each replica of service %s needs its own; "+
					singleCopyAdvice, quoted(s.Name))
			}
		}
	}
}

// mountPlace returns the position of a service's mount in the compose files.
func (b *builder) mountPlace(service, target string) []string {
	for i, v := range b.project.Services[service].Volumes {
		if path.Clean(v.Target) == target {
			return []string{"services", service, "volumes", strconv.Itoa(i)}
		}
	}
	return []string{"services", service, "volumes"}
}
