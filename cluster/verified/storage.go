package verified

import (
	"cmp"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Storage is the location behind a path in a container. The zero value keeps no data: it stands for the container's own
// file system, a tmpfs, or files from the repository.
type Storage struct {
	Volume  string // a Docker name
	Subpath string
	// HostPath is also set for a volume that binds a host path. Volume is then "".
	HostPath string
	// UnnamedOf is the service to which an unnamed volume belongs.
	UnnamedOf cluster.ServiceKey
}

// String names the storage for a message.
func (s Storage) String() string {
	switch {
	case s.HostPath != "":
		return "host path " + s.HostPath
	case s.Volume != "":
		return "volume " + path.Join(s.Volume, s.Subpath)
	case s.UnnamedOf != (cluster.ServiceKey{}):
		return "an unnamed volume of " + s.UnnamedOf.Service
	}
	return "the container"
}

// Location returns the host path, or the Docker volume with its subpath. It is "" for other storage.
func (s Storage) Location() string { return path.Join(s.HostPath, s.Volume, s.Subpath) }

// storageOf returns the storage behind a mount of the service s of d.
func storageOf(d *desired.Deployment, s *desired.Service, m *desired.Mount) Storage {
	switch source := d.HostSource(m); {
	case source != "" && new(desired.Cluster).MayHoldData(source):
		return Storage{HostPath: source}
	case source != "" || m.Kind != desired.VolumeMount:
		return Storage{}
	case m.Volume == "":
		return Storage{UnnamedOf: cluster.ServiceKey{Deployment: d.Name, Service: s.Name}}
	}
	return Storage{Volume: d.EngineVolume(m.Volume), Subpath: m.Subpath}
}

// DataMount is a path at which a service writes data, with the storage behind that path.
type DataMount struct {
	cluster.ServiceKey
	cluster.Writer
	Storage
}

// DataMounts lists the writable volumes and host paths of a service of d, which may be nil. It does not know the volumes
// that only the image declares.
func DataMounts(d *desired.Deployment, s *desired.Service) (mounts []DataMount) {
	for i := 0; s != nil && i < len(s.Container.Mounts); i++ {
		m := &s.Container.Mounts[i]
		if storage := storageOf(d, s, m); !m.ReadOnly && storage != (Storage{}) {
			mounts = append(mounts, newDataMount(d, s, m.Target, storage))
		}
	}
	return mounts
}

func newDataMount(d *desired.Deployment, s *desired.Service, target string, storage Storage) DataMount {
	return DataMount{
		ServiceKey: cluster.ServiceKey{Deployment: d.Name, Service: s.Name},
		Writer:     cluster.Writer{Image: desired.ImageRepository(s.Container.Image), Target: target},
		Storage:    storage,
	}
}

// mountAt returns the mount of a service that has exactly the given target, or nil. The mount of a parent does not count,
// because a VOLUME of the image would cover it.
func mountAt(s *desired.Service, target string) *desired.Mount {
	if i := slices.IndexFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Target == target }); i >= 0 {
		return &s.Container.Mounts[i]
	}
	return nil
}

// Switch is a change after which a service no longer writes to the data that it had at a path. The gate, the plan and the
// review all find such changes with Switches.
type Switch struct {
	From DataMount
	// Service continues the service of From, and Mount is its mount at From.Target, or nil.
	Service *desired.Service
	Mount   *desired.Mount
	// To equals From.Storage if the mount only becomes read-only.
	To Storage
	// Covers is set if Mount is new, and hides a directory inside From.Storage.
	Covers bool
	// MovedTo is the other path at which the service now mounts From.Storage, or "".
	MovedTo string

	match match
}

// Switches compares two revisions of a deployment. Both may be nil.
func Switches(was, is *desired.Deployment) (all []Switch) {
	if was == nil || is == nil {
		return nil
	}
	for _, m := range localMatches(was, is) {
		all = append(all, m.switches(is)...)
	}
	return all
}

// switches compares the two services of a match. The new service is in revision d. If it may be another application, it
// need not mount each path of the removed service.
func (m match) switches(d *desired.Deployment) (found []Switch) {
	s := d.Service(m.next.Service)
	hasName := m.old.spec != nil && m.old.Service == s.Name // a volume's record may name a reader
	mayBeOther := m.evidence == similar || m.old.image != m.next.image && !hasName
	for _, from := range m.old.mounts {
		change, differs := m.switchAt(from, d)
		isReplaced := change.To != Storage{} && !change.Mount.ReadOnly
		if change.Mount == nil && m.old.isImageVolume(from) {
			change.To, differs = Storage{UnnamedOf: m.next.ServiceKey}, from.UnnamedOf != m.next.ServiceKey
		}
		isAffected := !mayBeOther || isReplaced || change.MovedTo != "" || m.changesKind(from)
		if differs && isAffected {
			found = append(found, change)
		}
	}
	if m.old.spec == nil {
		return found
	}
	return append(found, m.coveredPaths(s)...)
}

// changesKind reports whether the new service has new storage, but only volumes where the mount had a host path, or the
// reverse. New storage of the same kind has its own verdict.
func (m match) changesKind(from DataMount) bool {
	had := m.old.locations()
	added := slices.DeleteFunc(m.next.locations(), func(location string) bool { return slices.Contains(had, location) })
	isSameKind := func(location string) bool { return path.IsAbs(location) == (from.HostPath != "") }
	return len(added) > 0 && !slices.ContainsFunc(added, isSameKind)
}

// isImageVolume reports whether only the image may have declared one of the service's mounts.
func (old *formerService) isImageVolume(m DataMount) bool {
	return m.Location() == "" && (old.spec == nil || mountAt(old.spec, m.Target) == nil)
}

// coveredPaths returns a switch for each new mount of s inside a mount of the earlier service.
func (m match) coveredPaths(s *desired.Service) (found []Switch) {
	written, old := m.old.mounts, m.old.spec
	for _, added := range m.next.mounts {
		var parent *DataMount // the mounts are sorted, so the last match is the innermost
		for i := range written {
			if desired.PathWithin(added.Target, written[i].Target) {
				parent = &written[i]
			}
		}
		if parent == nil || mountAt(old, added.Target) != nil || parent.below(added.Target) == added.Storage {
			continue
		}
		// A mount that only moves inwards is reported at its old target.
		if mountAt(s, parent.Target) != nil {
			from := *parent
			from.Target = added.Target
			found = append(found, Switch{From: from, Service: s, Mount: mountAt(s, added.Target), To: added.Storage, Covers: true, match: m})
		}
	}
	return found
}

// below returns the storage behind a path inside the mount.
func (m *DataMount) below(target string) Storage {
	storage, rest := m.Storage, target[len(m.Target):]
	if storage.HostPath != "" {
		storage.HostPath += rest
	} else {
		storage.Subpath = path.Join(cmp.Or(storage.Subpath, "."), rest)
	}
	return storage
}

// switchAt compares an earlier mount with the same path in the new service, which is in revision d.
func (m match) switchAt(from DataMount, d *desired.Deployment) (change Switch, differs bool) {
	s := d.Service(m.next.Service)
	change = Switch{From: from, Service: s, Mount: mountAt(s, from.Target), match: m}
	for _, o := range m.next.mounts {
		if o.Storage == from.Storage && o.Location() != "" && o.Target != from.Target {
			change.MovedTo = o.Target
		}
	}
	if change.Mount == nil {
		return change, true
	}
	change.To = storageOf(d, s, change.Mount)
	return change, change.To != from.Storage || change.Mount.ReadOnly
}

// OnlyReadOnly reports whether the service still sees its data.
func (s *Switch) OnlyReadOnly() bool { return s.To == s.From.Storage }

// Copies reports whether a volume of the new revision d starts with a copy of the host path that the service leaves.
func (s *Switch) Copies(d *desired.Deployment) bool {
	if s.Mount == nil || s.From.HostPath == "" {
		return false
	}
	v := d.Volume(s.Mount.Volume)
	return v != nil && v.CopiesPath() && s.From.HostPath == path.Join(v.FromPath(), s.Mount.Subpath)
}

// writesVolume reports whether a revision, which may be nil, has a service that writes to a volume.
func writesVolume(d *desired.Deployment, v *cluster.Volume) bool {
	return writerOf(d, v) != (cluster.Writer{})
}

// writerOf returns the container of a revision that writes to a volume, or the zero value. Of several services, it prefers
// one that is no job, and then the volume's last user.
func writerOf(d *desired.Deployment, v *cluster.Volume) (writer cluster.Writer) {
	if !v.DeclaredBy(d) {
		return writer
	}
	best := -1
	for i := range d.Services {
		s, target := &d.Services[i], ""
		if v.Unnamed() && v.Deployment == d.Name && v.Service == s.Name && !v.CoveredBy(s) {
			target = v.Target
		}
		for _, m := range s.Container.Mounts {
			if m.Volume != "" && !m.ReadOnly && d.EngineVolume(m.Volume) == v.DockerName {
				target = cmp.Or(target, m.Target)
			}
		}
		if rank := rankOf(!s.Job, s.Name == v.Service); target != "" && rank > best {
			best = rank
			writer = cluster.Writer{Image: desired.ImageRepository(s.Container.Image), Target: target}
		}
	}
	return writer
}
