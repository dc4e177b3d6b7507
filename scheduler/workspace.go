package scheduler

import "github.com/jaco-sh/jaco/cluster"

// workspace holds the memory and the index that consecutive passes share, because building them
// takes most of a pass over a large, idle cluster. It does not affect the plan. Only one pass may
// use it at a time.
type workspace struct {
	networks networkIndex
	// Input.Services and Input.Deployments, with the versions from which they were read.
	records                         []cluster.Service
	statuses                        []cluster.DeploymentStatus
	recordsVersion, statusesVersion cluster.Version

	replicas []cluster.Replica // the storage for Input.Replicas
	services []service         // the storage for serviceSet.all
	byKey    map[cluster.ServiceKey]*service
	// readImages is set by every pass that reads an entry of Input.Images.
	readImages bool
}

// read updates w.replicas, w.records and w.statuses from a snapshot.
func (w *workspace) read(snap *cluster.Snapshot) {
	w.replicas = snap.AppendReplicas(w.replicas[:0])
	if version := snap.ServicesVersion(); version != w.recordsVersion {
		w.records, w.recordsVersion = snap.AppendServices(w.records[:0]), version
	}
	if version := snap.DeploymentStatusesVersion(); version != w.statusesVersion {
		w.statuses, w.statusesVersion = snap.DeploymentStatuses(), version
	}
}

// reset prepares the workspace for a pass over the given service records. If the last pass had
// exactly these services in this order, reset keeps byKey and returns true. The first calls of
// newService then return the services that byKey lists for the records.
func (w *workspace) reset(records []cluster.Service) (indexed bool) {
	n := len(records)
	if w.byKey == nil || cap(w.services) < n {
		w.services, w.byKey = make([]service, 0, n+n/8), make(map[cluster.ServiceKey]*service, n)
		return false
	}
	indexed = len(w.services) == n && len(w.byKey) == n
	for i := range w.services {
		indexed = indexed && w.services[i].key == cluster.ServiceKey{Deployment: records[i].Deployment, Service: records[i].Name}
	}
	if !indexed {
		clear(w.byKey)
	}
	clear(w.services)
	w.services = w.services[:0]
	return indexed
}

// newService returns a zero service.
func (w *workspace) newService() *service {
	n := len(w.services)
	if n == cap(w.services) {
		return new(service)
	}
	w.services = w.services[:n+1]
	return &w.services[n]
}
