package cluster

// SchedulingVersion is the version of all records that the scheduler reads. It stays the same across
// entries that only add git objects, claims, events, certificates or tokens.
type SchedulingVersion [13]Version

// AppendServices appends the result of Services to a list, so that the caller can reuse its memory.
func (s *Snapshot) AppendServices(list []Service) []Service {
	services().walk(s.tables, func(service *Service) bool {
		list = append(list, *service)
		return true
	}, allRecords())
	return list
}

// SchedulingVersion returns the version of the records in scheduler.Input.
func (s *Snapshot) SchedulingVersion() SchedulingVersion {
	return SchedulingVersion{
		metas().version(s.tables, allRecords()), s.NodesVersion(), s.ReplicasVersion(), s.ServicesVersion(),
		s.DeploymentStatusesVersion(), s.MeshNodesVersion(), s.SlicesVersion(), volumes().version(s.tables, allRecords()),
		inventories().version(s.tables, allRecords()), tagRequests().version(s.tables, allRecords()), backups().version(s.tables, allRecords()),
		backupResults().version(s.tables, allRecords()), s.HostPathsVersion(),
	}
}
