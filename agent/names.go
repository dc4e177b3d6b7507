package agent

import (
	"fmt"
	"strconv"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// The labels of everything that JACO makes on an engine. They are how a
// container is found again after a restart; never rename one. Add each label that is read from
// containers to containerLabels.
const (
	LabelCluster    = "sh.jaco.cluster"    // Meta.ID
	LabelDeployment = "sh.jaco.deployment" // containers, networks, volumes
	LabelService    = "sh.jaco.service"
	LabelSlot       = "sh.jaco.slot"
	LabelReplica    = "sh.jaco.replica"
	LabelRevision   = "sh.jaco.revision" // that this node accepted and found the spec in
	LabelSpec       = "sh.jaco.spec"     // Service.SpecHash
	LabelJoins      = "sh.jaco.joins"    // id of the container whose network it has
	LabelPreStop    = "sh.jaco.pre-stop" // the commands of pre_stop, as JSON
	LabelNetwork    = "sh.jaco.network"  // networks only: the name in the deployment
	LabelVolume     = "sh.jaco.volume"   // volumes only: the name in the deployment
	LabelTarget     = "sh.jaco.target"   // volumes only: where one is mounted that no file names
)

// ContainerName is the name of a replica's container. An engine holds a name
// once, which is what keeps a replica from having two containers.
func ContainerName(r cluster.Replica) string {
	return fmt.Sprintf("jaco_%s_%s_%d_%s", r.Deployment, r.Service, r.Slot, r.ID)
}

// NetworkName is the engine's name of a deployment's network that the file does
// not name otherwise.
func NetworkName(deployment, network string) string {
	return (&desired.Deployment{Name: deployment}).EngineNetwork(network)
}

// containerSpec returns the spec of r's container, without its networks. The revision in the
// labels and the privileges come from this node's own view, and not from the assignment.
func containerSpec(clusterID string, r cluster.Replica, s *desired.Service, a *cluster.Accepted) ContainerSpec {
	spec := ContainerSpec{
		Name: ContainerName(r),
		Labels: maskImageLabels(map[string]string{
			LabelCluster:    clusterID,
			LabelDeployment: r.Deployment,
			LabelService:    r.Service,
			LabelSlot:       strconv.Itoa(r.Slot),
			LabelReplica:    r.ID,
			LabelRevision:   a.Revision.String(),
			LabelSpec:       s.SpecHash,
		}),
		Deployment: a.Desired.Name,
		Privileges: a.Privileges,
		Container:  s.Container,
		HostRoots:  a.HostRoots,
		Volumes:    map[string]string{},
	}
	for _, m := range s.Container.Mounts {
		if m.Kind == desired.VolumeMount && m.Volume != "" {
			spec.Volumes[m.Volume] = a.Desired.EngineVolume(m.Volume)
		}
	}
	return spec
}
