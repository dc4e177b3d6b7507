package cluster

// Version identifies a set of records without reading them. If the same call returns equal versions
// for two snapshots, both have the same records in that set. Different versions do not prove a change:
// a record may have been replaced by an equal record. The zero value equals no version of any snapshot.
type Version struct {
	valid   bool
	written *stamp // may be nil if the set is empty
}

// version returns the version of the selected records.
func (t table[T]) version(tx *tables, which selection) Version {
	return Version{valid: true, written: t.set(tx, which).written}
}

// NodesVersion returns the version of the result of Nodes.
func (s *Snapshot) NodesVersion() Version { return nodes().version(s.tables, allRecords()) }

// MeshNodesVersion returns the version of the result of MeshNodes.
func (s *Snapshot) MeshNodesVersion() Version { return meshNodes().version(s.tables, allRecords()) }

// VolumesVersion returns the version of the result of Volumes.
func (s *Snapshot) VolumesVersion() Version { return volumes().version(s.tables, allRecords()) }

// SlicesVersion returns the version of the result of Slices.
func (s *Snapshot) SlicesVersion() Version { return meshSlices().version(s.tables, allRecords()) }

// SlicesOfVersion returns the version of the result of SlicesOf.
func (s *Snapshot) SlicesOfVersion(network string) Version {
	return meshSlices().version(s.tables, indexed("network", network))
}

// ReplicasVersion returns the version of the result of Replicas.
func (s *Snapshot) ReplicasVersion() Version { return replicas().version(s.tables, allRecords()) }

// ServicesVersion returns the version of the result of Services.
func (s *Snapshot) ServicesVersion() Version { return services().version(s.tables, allRecords()) }

// CertificatesVersion returns the version of all values in the certificate storage.
func (s *Snapshot) CertificatesVersion() Version {
	return certificates().version(s.tables, allRecords())
}

// TokensVersion returns the version of the result of Tokens.
func (s *Snapshot) TokensVersion() Version { return tokens().version(s.tables, allRecords()) }

// DeploymentStatusesVersion returns the version of the result of DeploymentStatuses.
func (s *Snapshot) DeploymentStatusesVersion() Version {
	return deployments().version(s.tables, allRecords())
}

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

// AppendReplicas is like AppendServices, for Replicas.
func (s *Snapshot) AppendReplicas(list []Replica) []Replica {
	replicas().walk(s.tables, func(r *Replica) bool {
		list = append(list, *r)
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
