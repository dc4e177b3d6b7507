package cluster

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// LivePath returns the record of the node on which a deployment writes to a backed-up host path, or nil. It
// prefers the writes of the service that has x-jaco-backup, and then the most recent arrival.
func LivePath(records []HostPath, deployment string, p *desired.BackedUpPath) *HostPath {
	var live *HostPath
	var best PathWriter
	for i := range records {
		for _, w := range records[i].Writers {
			if records[i].Path != p.Path || w.Deployment != deployment {
				continue
			}
			if own := w.Service == p.Service; live == nil || own && best.Service != p.Service || own == (best.Service == p.Service) && w.Since > best.Since {
				live, best = &records[i], w
			}
		}
	}
	return live
}

// BackupSource returns the copy from which a volume or host path is backed up, or nil if no node has its
// data. For a host path, only Node, DockerName, State and HasData are set.
func BackupSource(all []Volume, paths []HostPath, deployment string, v *desired.Volume) *Volume {
	engine := v.EngineName(deployment)
	switch {
	case v.HostPath == nil:
		return LiveCopy(CopiesOf(all, v), engine)
	case v.Copy != nil:
		return &Volume{Node: v.Copy.Node, DockerName: engine, State: VolumePresent, HasData: true}
	}
	h := LivePath(paths, deployment, v.HostPath)
	if h == nil || !h.HadData() || h.Claim == 0 {
		return nil
	}
	return &Volume{Node: h.Node, DockerName: engine, State: VolumePresent, HasData: true}
}

// CopiesOf returns the records among which the backup v finds its source. For the backup of one node's copy, those are
// that node's records.
func CopiesOf(all []Volume, v *desired.Volume) []Volume {
	if v.Copy == nil {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(c Volume) bool { return c.Node != v.Copy.Node })
}

// HasNothingToBackUp reports whether v is a host path that never had data: a socket, pipe or device, or an empty path
// without backups.
func HasNothingToBackUp(v *desired.Volume, deployment string, s *Snapshot) bool {
	if v.HostPath == nil || v.Copy != nil {
		return false
	}
	live := LivePath(s.HostPaths(), deployment, v.HostPath)
	if live == nil || live.Missing {
		return false
	}
	record, _ := s.Backup(deployment, v.Name)
	return len(record.Listed()) == 0 && (live.Content == PathSpecial || live.Content == PathEmpty)
}

// holdsPathOf reports whether a backup's name and Docker name belong to a host path to which the
// deployment writes on a node.
func (t *applier) holdsPathOf(node, engine string, name DataName) bool {
	if !t.rules().backsUpHostPaths || desired.VolumeFrom(engine) != name.String() {
		return false
	}
	return slices.ContainsFunc(hostPaths().list(t.tables, indexed("node", node)), func(h HostPath) bool {
		writes := slices.ContainsFunc(h.Writers, func(w PathWriter) bool { return w.Deployment == name.Deployment })
		return writes && desired.HostPathName(h.Path) == name.Volume
	})
}
