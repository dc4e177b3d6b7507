package agent

import (
	"strconv"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// containerSpec returns the spec of r's container, without its networks. The revision label and the
// privileges come from the revision that this node verified itself, not from the leader's
// assignment.
func containerSpec(clusterID string, r cluster.Replica, s *desired.Service, a *verified.Accepted) engine.ContainerSpec {
	spec := engine.ContainerSpec{
		Name: engine.ContainerName(r),
		Labels: engine.MaskImageLabels(map[string]string{
			engine.LabelCluster:    clusterID,
			engine.LabelDeployment: r.Deployment,
			engine.LabelService:    r.Service,
			engine.LabelSlot:       strconv.Itoa(r.Slot),
			engine.LabelReplica:    r.ID,
			engine.LabelRevision:   a.Revision.String(),
			engine.LabelSpec:       s.SpecHash,
		}),
		Deployment: a.Desired.Name,
		Privileges: a.Privileges,
		Container:  s.Container,
		HostRoots:  a.HostRoots,
		Volumes:    map[string]string{},
		Relabel:    s.Relabel,
	}
	spec.Container.Healthcheck = s.DeclaredHealthcheck()
	for _, m := range s.Container.Mounts {
		if m.Kind == desired.VolumeMount && m.Volume != "" {
			spec.Volumes[m.Volume] = a.Desired.EngineVolume(m.Volume)
		}
	}
	return spec
}
