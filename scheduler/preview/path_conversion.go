package preview

import (
	"fmt"
	"path"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// keepsPathData reports whether a mount of the revision is shows the same files as a mount of the revision was.
// That is so if both lead to one host path, or if the new volume is a copy of the old mount's path.
func keepsPathData(was *desired.Deployment, from *desired.Mount, is *desired.Deployment, to *desired.Mount) bool {
	source := was.HostSource(from)
	if v := is.Volume(to.Volume); v != nil && v.CopiesPath() {
		return source == path.Join(v.FromPath(), to.Subpath)
	}
	return source != "" && source == is.HostSource(to)
}

// conversionAdvice returns the advice for a named volume of d that replaces a host path, or "" for other mounts.
func conversionAdvice(d *desired.Deployment, from, to *desired.Mount, volumes []cluster.Volume) string {
	switch v := d.Volume(to.Volume); {
	case v == nil || from.Kind != desired.BindMount || d.BoundPath(v.Name) != "":
		return ""
	case v.Restores():
		return "the volume gets a backup instead, and the path stays unchanged"
	case v.Engine != "" || v.Driver != "" || len(v.Options) > 0 || cluster.LiveCopy(volumes, v.EngineName(d.Name)) != nil:
		return fmt.Sprintf("to keep it, mount a new volume with `x-jaco-from: %s`", from.Source)
	default:
		return fmt.Sprintf("to copy it into the volume, write `x-jaco-from: %s` %s", from.Source, d.VolumePlace(v.Name))
	}
}
