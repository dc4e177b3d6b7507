package verified

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// ChangesData reports whether returning a service from the newer revision to the base revision
// would endanger its data. That is the case if, in the newer revision, the service writes to a
// different volume or host path, or writes to any volume with a different image. A nil base means that the older
// revision is unknown. The result is always false for a job. The parameter unnamed lists the
// service's unnamed volumes.
func ChangesData(base, newer *Accepted, name string, unnamed []cluster.Volume) bool {
	spec := newer.Desired.Service(name)
	if spec == nil || spec.Job {
		return false
	}
	if base != nil && switchesToHostPath(base.Desired.Service(name), spec) {
		return true
	}
	written := WrittenVolumes(newer.Desired, spec)
	hasData := len(written) > 0 || slices.ContainsFunc(unnamed, func(d cluster.Volume) bool { return !d.CoveredBy(spec) }) ||
		slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.VolumeMount && m.Volume == "" })
	if !hasData || base == nil {
		return hasData
	}
	old := base.Desired.Service(name)
	if old == nil { // a new or renamed service matters only if it took over data from the base revision
		return slices.ContainsFunc(base.Desired.Services, func(other desired.Service) bool {
			return AnyPair(VolumesOf(base.Desired, &other), written,
				func(a, b VolumeUse) bool { return a.Name == b.Name || a.DockerName == b.DockerName })
		})
	}
	had := VolumesOf(base.Desired, old)
	return mayChangeImage(old, spec) || slices.ContainsFunc(written, func(u VolumeUse) bool {
		return !slices.ContainsFunc(had, func(o VolumeUse) bool { return o.DockerName == u.DockerName })
	})
}

// switchesToHostPath reports whether a service writes to a host path at a place where it had a volume or another host
// path. The old spec may be nil.
func switchesToHostPath(old, spec *desired.Service) bool {
	return old != nil && slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool {
		return m.Kind == desired.BindMount && !m.ReadOnly && new(desired.Cluster).MayHoldData(m.Source) &&
			slices.ContainsFunc(old.Container.Mounts, func(o desired.Mount) bool { return o.Target == m.Target && o.Source != m.Source })
	})
}

// mayChangeImage reports whether the update from one spec to another may start a different image.
// An update that always pulls its tag may do so without naming another image.
func mayChangeImage(from, to *desired.Service) bool {
	pulls := to.Container.PullPolicy == desired.PullAlways && !strings.Contains(to.Container.Image, "@")
	return from.Container.Image != to.Container.Image || pulls && from.SpecHash != to.SpecHash
}

// WrittenVolumes lists the named volumes that a service mounts for writing.
func WrittenVolumes(d *desired.Deployment, spec *desired.Service) []VolumeUse {
	return slices.DeleteFunc(VolumesOf(d, spec), func(u VolumeUse) bool { return u.ReadOnly })
}

// AnyPair reports whether a volume of the first list matches a volume of the second list.
func AnyPair(as, bs []VolumeUse, match func(a, b VolumeUse) bool) bool {
	return slices.ContainsFunc(as, func(a VolumeUse) bool {
		return slices.ContainsFunc(bs, func(b VolumeUse) bool { return match(a, b) })
	})
}
