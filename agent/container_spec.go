package agent

import (
	"cmp"
	"fmt"
	"runtime"
	"strconv"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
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
	if !cluster.IsExecService(r.Service) {
		spec.Expose = s.Expose
		addComposeLabels(&spec, s.Name)
	}
	if a.Desired.IsPreview() {
		spec.Container.Resources = previewResources(s.Container.Resources)
	}
	spec.Container.Healthcheck = s.DeclaredHealthcheck()
	if s.Container.NodeCheck != nil {
		spec.Container.Healthcheck = &desired.Healthcheck{Disable: true}
		spec.Container.SecretFields.Healthcheck = desired.SecretCommand{}
	}
	for _, m := range s.Container.Mounts {
		if m.Kind == desired.VolumeMount && m.Volume != "" {
			spec.Volumes[m.Volume] = a.Desired.EngineVolume(m.Volume)
		}
	}
	return spec
}

// expandTemplates expands Swarm's templates in the spec's host name and environment. Call it before
// secrets are added, because a secret is never a template.
//
// The leader must not be able to put text into a container (guarantee G1). All names therefore come
// from the verified revision and from this node's configuration, and the replica's ID is computed
// again instead of being read from the assignment. The leader chooses only the slot and the serial,
// which are numbers.
func (x *executor) expandTemplates(a *action, spec *engine.ContainerSpec) error {
	task := desired.Task{Deployment: a.accepted.Desired.Name, Node: x.cfg.Node, Architecture: architecture()}
	task.Slot = max(a.replica.Slot, 1) // a temporary container has no slot
	task.ID = cluster.ReplicaID(x.cluster, task.Deployment, a.service.Name, task.Slot, a.replica.Serial)
	hostname, environment, err := a.service.Expand(task)
	if err != nil {
		return &retry.FinalError{Err: fmt.Errorf("cannot expand the templates of service %s: %w", a.service.Name, err)}
	}
	spec.Container.Hostname, spec.Container.Environment = cmp.Or(hostname, a.hostname), environment
	return nil
}

// architecture returns this node's architecture as the engine and uname print it.
func architecture() string {
	switch runtime.GOARCH {
	case "amd64":
		return "x86_64"
	case "arm64":
		return "aarch64"
	}
	return runtime.GOARCH
}
