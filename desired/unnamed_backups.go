package desired

import "slices"

// UnnamedVolume is a volume that an image's VOLUME, or a mount without a name, has created for a service. Only the
// cluster's state lists these volumes, because the compiler does not read images.
type UnnamedVolume struct {
	// Name is the Docker name without the deployment's prefix. A declared volume of that name is the same volume.
	Name    string
	Service string
	Slot    int
	Target  string // in the container
	Node    string // "" if no replica of this cluster has used the volume
}

// addToUnnamed adds the default backup of each unnamed volume that a replica still mounts.
func (b backupDefaults) addToUnnamed() {
	d := b.d
	for _, u := range b.Unnamed {
		s := d.Service(u.Service)
		if s == nil || s.Job {
			continue
		}
		isScaledDown := s.Mode != Global && u.Slot > max(s.Replicas, 1)
		covers := func(m Mount) bool { return m.Target == u.Target && (m.Kind != VolumeMount || m.Volume != "") }
		isDeclared := slices.ContainsFunc(d.Volumes, func(v Volume) bool {
			return BaseVolume(v.EngineName(d.Name)) == defaultVolumeName(d.Name, u.Name)
		})
		if isScaledDown || isDeclared || slices.ContainsFunc(s.Container.Mounts, covers) {
			continue
		}
		v := Volume{Name: u.Name, Unnamed: &u}
		b.set(&v)
		if v.hasCopyPerNode(d) {
			if u.Node == "" {
				continue
			}
			v = v.onNode(d.Name, u.Node)
		}
		if d.Volume(v.Name) == nil { // a volume is on two nodes while it moves
			d.FoundBackups = append(d.FoundBackups, v)
		}
	}
}

func (s *Service) hasSeveralReplicas() bool { return s.Mode == Global || s.Replicas > 1 }

// IsWrittenBy reports whether a service has write access to the volume, or to the host path that v stands for.
func (v *Volume) IsWrittenBy(s *Service) bool {
	if v.Unnamed != nil {
		return s.Name == v.Unnamed.Service
	}
	return slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool { return v.IsMountedBy(m) && !m.ReadOnly })
}
