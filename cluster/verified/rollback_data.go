package verified

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// ChangesData reports whether returning a service from the newer revision to the base revision
// would endanger its data. That is the case if, in the newer revision, the service writes to a
// different volume or host path, or writes to any volume or host path with a different image. A nil base means that the
// older revision is unknown. The result is always false for a job. The parameter unnamed lists the
// service's unnamed volumes.
func ChangesData(base, newer *Accepted, name string, unnamed []cluster.Volume) bool {
	spec := newer.Desired.Service(name)
	if spec == nil || spec.Job {
		return false
	}
	if base != nil && slices.ContainsFunc(predecessors(base, newer, spec), func(old *desired.Service) bool {
		return switchesStorage(base.Desired, old, newer.Desired, spec)
	}) {
		return true
	}
	if newer.CountsHostPaths() && changesHostPathData(base, newer.Desired, spec) {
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
	return MayChangeImage(old, spec) || slices.ContainsFunc(written, func(u VolumeUse) bool {
		return !slices.ContainsFunc(had, func(o VolumeUse) bool { return o.DockerName == u.DockerName })
	})
}

// changesHostPathData is the part of ChangesData for the host paths of spec, a service of the newer revision d.
func changesHostPathData(base *Accepted, d *desired.Deployment, spec *desired.Service) bool {
	return slices.ContainsFunc(DataMounts(d, spec), func(m DataMount) bool {
		if m.HostPath == "" || base == nil {
			return m.HostPath != ""
		}
		if old := base.Desired.Service(spec.Name); old != nil {
			hadPath := slices.ContainsFunc(old.Container.Mounts, func(o desired.Mount) bool {
				source := base.Desired.HostSource(&o)
				return source != "" && desired.PathWithin(m.HostPath, source)
			})
			return MayChangeImage(old, spec) || !hadPath
		}
		// A new or renamed service matters only if it took over data from the base revision.
		return slices.ContainsFunc(base.Desired.Services, func(other desired.Service) bool {
			return slices.ContainsFunc(DataMounts(base.Desired, &other), m.overlaps)
		})
	})
}

// overlaps reports whether two mounts reach some of the same files in a named volume or a host path.
func (m DataMount) overlaps(other DataMount) bool {
	a := m.Location()
	b := other.Location()
	return a != "" && b != "" && desired.PathsOverlap(a, b)
}

// ChangesImageOnHostPath reports whether a service of the newer revision writes to a host path with another image than
// in the base revision. It serves only the revisions that release 0.7 or 0.8 accepted, whose host paths ChangesData
// ignores. A nil base means that the older revision is unknown. The result is always false for a job.
func ChangesImageOnHostPath(base, newer *Accepted, name string) bool {
	spec := newer.Desired.Service(name)
	hasHostPath := slices.ContainsFunc(DataMounts(newer.Desired, spec), func(m DataMount) bool { return m.HostPath != "" })
	hasOtherRules := newer.keepsServicesByMount() || newer.CountsHostPaths()
	if !hasHostPath || spec.Job || hasOtherRules {
		return false
	}
	hadOtherImage := func(old *desired.Service) bool { return MayChangeImage(old, spec) }
	return base == nil || slices.ContainsFunc(predecessors(base, newer, spec), hadOtherImage)
}

// predecessors returns the services of the base revision whose data a service of the newer revision may have.
func predecessors(base, newer *Accepted, spec *desired.Service) (found []*desired.Service) {
	was, is := base.Desired, newer.Desired
	if old := was.Service(spec.Name); old != nil {
		return []*desired.Service{old}
	}
	if !newer.keepsServicesByMount() {
		for _, m := range localMatches(was, is) {
			if m.next.Service == spec.Name && len(m.old.mounts) > 0 && len(m.next.mounts) > 0 {
				found = append(found, m.old.spec)
			}
		}
		return found
	}
	for _, old := range removedServices(was, is) {
		if anyPlace(dataMounts(old.spec), dataMounts(spec), func(_, _ desired.Mount) bool { return true }) {
			found = append(found, old.spec)
		}
	}
	return found
}

// switchesStorage reports whether spec, a service of the revision is, writes to a volume or host path at a place where the
// service old had other storage.
func switchesStorage(was *desired.Deployment, old *desired.Service, is *desired.Deployment, spec *desired.Service) bool {
	storage := func(d *desired.Deployment, m desired.Mount) string {
		if m.Volume != "" {
			return d.EngineVolume(m.Volume)
		}
		return m.Source
	}
	return anyPlace(old.Container.Mounts, dataMounts(spec), func(o, m desired.Mount) bool {
		stays := slices.ContainsFunc(spec.Container.Mounts, func(n desired.Mount) bool { return n.Target == o.Target && storage(is, n) == storage(was, o) })
		isNew := !slices.ContainsFunc(old.Container.Mounts, func(n desired.Mount) bool { return n.Target == m.Target && storage(was, n) == storage(is, m) })
		return isNew && !stays && storage(was, o) != storage(is, m)
	})
}

// dataMounts returns the mounts through which a service writes to a volume, or to a host path that may hold data.
func dataMounts(spec *desired.Service) []desired.Mount {
	return slices.DeleteFunc(slices.Clone(spec.Container.Mounts), func(m desired.Mount) bool {
		return m.ReadOnly || m.Kind != desired.VolumeMount && (m.Kind != desired.BindMount || !new(desired.Cluster).MayHoldData(m.Source))
	})
}

// anyPlace reports whether two mounts match whose targets are equal, or lie within each other.
func anyPlace(as, bs []desired.Mount, match func(a, b desired.Mount) bool) bool {
	return slices.ContainsFunc(as, func(a desired.Mount) bool {
		return slices.ContainsFunc(bs, func(b desired.Mount) bool { return desired.PathsOverlap(a.Target, b.Target) && match(a, b) })
	})
}

// MayChangeImage reports whether the update from one spec to another may start a different image.
// An update that always pulls its tag may do so without naming another image.
func MayChangeImage(from, to *desired.Service) bool {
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
