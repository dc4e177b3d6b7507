package agent

import (
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// MemoryDeps is agenttest.Deps. TestMain sets it.
var MemoryDeps func() Deps

// EngineRequests returns the containers and volumes that the agent asks the engine to create for
// a service: the replica, and a container that verifies a backup of each of its volumes.
func EngineRequests(clusterID string, accepted *verified.Accepted, service *desired.Service) ([]engine.ContainerSpec, []engine.Volume) {
	a := action{replica: cluster.Replica{ID: "a", Deployment: accepted.Name, Service: service.Name, Slot: 1}, service: service, accepted: accepted}
	image := engine.Image{Volumes: []string{"/declared-by-the-image"}}
	unnamed := a.unnamedVolumes(clusterID, image)
	replica := containerSpec(clusterID, a.replica, service, accepted)
	mountUnnamed(&replica, unnamed)
	for _, at := range attachmentsOf(nil, accepted.Desired, service) {
		replica.Networks = append(replica.Networks, desired.Attachment{Network: at.network})
	}
	specs := []engine.ContainerSpec{replica}
	for i := range accepted.Desired.Volumes {
		volume := &accepted.Desired.Volumes[i]
		name := engine.VerifyPrefix + accepted.Name + "_" + volume.Name
		specs = append(specs, temporarySpec(Config{Cluster: clusterID}, &protection.TemporaryContainer{Volume: volume, Into: name, Name: name}, &a, image))
	}
	var volumes []engine.Volume
	for _, v := range append(protection.NamedVolumes(clusterID, a.replica, accepted, service), unnamed...) {
		volumes = append(volumes, v.Volume)
	}
	return specs, volumes
}
