package engine

import (
	"fmt"
	"maps"
	"strings"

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

// The engine copies an image's labels to a container unless the create request sets the same
// keys. The functions below keep an image from choosing the labels that JACO acts on.

// containerLabels are all labels that JACO reads from containers.
var containerLabels = []string{
	LabelCluster, LabelDeployment, LabelService, LabelSlot, LabelReplica, LabelRevision, LabelSpec, LabelJoins, LabelPreStop, LabelScratch,
}

// MaskImageLabels prevents a container from inheriting JACO's labels from its image. It adds an
// empty value for each such label that is missing from the map, and returns the same map.
func MaskImageLabels(labels map[string]string) map[string]string {
	for _, key := range containerLabels {
		if _, set := labels[key]; !set {
			labels[key] = ""
		}
	}
	return labels
}

// The name of a temporary container begins with one of these prefixes.
const (
	VerifyPrefix  = "jaco-scratch_"
	RestorePrefix = "jaco-restore_"
)

// TrustedLabels returns a container's labels, without any JACO label that must have been inherited
// from the image. Earlier releases did not mask image labels, and their containers may still run.
// The decision is based on the container's name and network mode, which an image cannot choose.
//
// An Engine applies TrustedLabels to every container that it reports. An inherited LabelPreStop is
// not detected here, but where that label is used.
func TrustedLabels(name, networkMode string, labels map[string]string) map[string]string {
	temporary := strings.HasPrefix(name, VerifyPrefix) || strings.HasPrefix(name, RestorePrefix)
	trusted := maps.Clone(labels)
	for _, key := range containerLabels {
		if temporary != (key == LabelScratch) || key == LabelJoins && networkMode != "container:"+labels[key] {
			delete(trusted, key)
		}
	}
	return trusted
}
