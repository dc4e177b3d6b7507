package cluster

// change is an element of the list of deployments whose replicas, services, volumes, faults or status were
// written, newest first. Snapshots share the older part of the list. It is not stored.
type change struct {
	deployment string
	earlier    *change
	length     int // of the list that starts here
}

// maxChanges limits the memory of the list. A full list is dropped, and a new list begins.
const maxChanges = 4096

// recordChange notes that a writable txn has written a record of a deployment.
func (t *tables) recordChange(deployment string) {
	next := &change{deployment: deployment, length: 1}
	if t.changes != nil && t.changes.length < maxChanges {
		next.earlier, next.length = t.changes, t.changes.length+1
	}
	t.changes = next
}

// ChangedDeployments returns the deployments whose replicas, services, volumes, faults or status may have changed
// since an earlier snapshot. Its cost depends only on the number of changes. It returns nil if that is not
// known, for example because the other snapshot is too old or is not earlier.
func (s *Snapshot) ChangedDeployments(earlier *Snapshot) map[string]bool {
	changed := map[string]bool{}
	for c := s.tables.changes; c != earlier.tables.changes; c = c.earlier {
		if c == nil || c.earlier == nil {
			return nil
		}
		changed[c.deployment] = true
	}
	return changed
}

// SameSharedRecords reports whether two snapshots have the same records among those that can affect the
// status of many deployments, such as nodes. Like a Version, it may miss that they are the same.
func (s *Snapshot) SameSharedRecords(other *Snapshot) bool {
	versions := func(s *Snapshot) [8]Version {
		return [...]Version{
			metas().version(s.tables, allRecords()), s.NodesVersion(), s.MeshNodesVersion(), s.CertificatesVersion(), s.HostPathsVersion(),
			tagRequests().version(s.tables, allRecords()), backups().version(s.tables, allRecords()), backupResults().version(s.tables, allRecords()),
		}
	}
	return versions(s) == versions(other)
}
