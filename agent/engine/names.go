package engine

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
)

// JACO sets these labels on the engine objects that it creates. Never rename them, because they
// identify containers after a restart. Add each label that is read from containers to
// containerLabels.
const (
	LabelCluster    = "sh.jaco.cluster"    // the cluster's ID
	LabelDeployment = "sh.jaco.deployment" // set on containers, networks and volumes
	LabelService    = "sh.jaco.service"
	LabelSlot       = "sh.jaco.slot"
	LabelReplica    = "sh.jaco.replica"
	LabelRevision   = "sh.jaco.revision" // the accepted revision in which this node found the spec
	LabelSpec       = "sh.jaco.spec"     // Service.SpecHash
	LabelJoins      = "sh.jaco.joins"    // ID of the container whose network this container shares
	LabelPreStop    = "sh.jaco.pre-stop" // the pre_stop commands, as JSON
	LabelVolume     = "sh.jaco.volume"   // volumes only: the name in the deployment
	LabelTarget     = "sh.jaco.target"   // volumes only: the mount path of an unnamed volume
)

// LabelScratch marks the temporary containers and volumes of a restore. Its value is the node's
// name.
const LabelScratch = "sh.jaco.scratch"

// ContainerName returns the name of a replica's container. Names are unique in an engine, which
// keeps a replica from having two containers.
func ContainerName(r cluster.Replica) string {
	return fmt.Sprintf("jaco_%s_%s_%d_%s", r.Deployment, r.Service, r.Slot, r.ID)
}
