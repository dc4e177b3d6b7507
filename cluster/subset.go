package cluster

// Subset returns a copy of the snapshot that has the records of only some deployments, and the slices of
// only some networks. All other tables are complete. Its cost depends on the size of the subset, plus the
// number of tag requests and backup results.
func (s *Snapshot) Subset(names, networks []string) *Snapshot {
	t := s.tables.begin()
	t.replicas, t.services, t.deployments, t.volumes, t.backups, t.meshSlices = rows{}, rows{}, rows{}, rows{}, rows{}, rows{}
	t.runRequests, t.backupResults, t.changes = rows{}, rows{}, nil
	for _, name := range names {
		replicas().copyTo(t, s.tables, indexed("deployment", name), nil)
		volumes().copyTo(t, s.tables, indexed("deployment", name), nil)
		services().copyTo(t, s.tables, keyPrefix(serviceKey(name, "")), nil)
		backups().copyTo(t, s.tables, keyPrefix(name+"/"), nil)
		deployments().copyTo(t, s.tables, keyPrefix(name), func(d *DeploymentStatus) bool { return d.Name == name })
		tagRequests().copyTo(t, s.tables, allRecords(), func(q *TagRequest) bool { return q.Deployment == name })
		backupResults().copyTo(t, s.tables, allRecords(), func(r *BackupResult) bool { return r.Deployment == name })
	}
	for _, network := range networks {
		meshSlices().copyTo(t, s.tables, indexed("network", network), nil)
	}
	return s.withTables(t)
}

// copyTo copies the selected records to a writable transaction. If wanted is not nil, it must accept a
// record too.
func (t table[T]) copyTo(to, from *tables, which selection, wanted func(*T) bool) {
	t.walk(from, func(record *T) bool {
		if wanted == nil || wanted(record) {
			_ = t.replace(to, t.key(record), record) // fails only for a read-only transaction or a record without a key
		}
		return true
	}, which)
}

// VolumesOf lists the volume records of a deployment.
func (s *Snapshot) VolumesOf(deployment string) []Volume {
	return volumes().list(s.tables, indexed("deployment", deployment))
}
