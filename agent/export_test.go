package agent

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// EngineRequests returns the containers and volumes that the agent asks the engine to create for
// a service: the replica, and a container that verifies a backup of each of its volumes.
func EngineRequests(clusterID string, accepted *cluster.Accepted, service *desired.Service) ([]ContainerSpec, []Volume) {
	a := action{replica: cluster.Replica{ID: "a", Deployment: accepted.Name, Service: service.Name, Slot: 1}, service: service, accepted: accepted}
	image := Image{Volumes: []string{"/declared-by-the-image"}}
	unnamed := a.unnamedVolumes(clusterID, image)
	replica := containerSpec(clusterID, a.replica, service, accepted)
	replica.mountUnnamed(unnamed)
	for _, at := range attachmentsOf(nil, accepted.Desired, service) {
		replica.Networks = append(replica.Networks, desired.Attachment{Network: at.network})
	}
	specs := []ContainerSpec{replica}
	s := &scratch{executor: &executor{cluster: clusterID}}
	for i := range accepted.Desired.Volumes {
		volume := &accepted.Desired.Volumes[i]
		name := verifyPrefix + accepted.Name + "_" + volume.Name
		specs = append(specs, s.spec(&restoration{volume: volume, into: name, container: name}, &a, image))
	}
	return specs, append(volumesOf(clusterID, a.replica, accepted, service), unnamed...)
}
