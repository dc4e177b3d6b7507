package agent

import (
	"fmt"
	"runtime"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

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
		return &finalError{fmt.Errorf("cannot expand the templates of service %s: %w", a.service.Name, err)}
	}
	spec.Container.Hostname, spec.Container.Environment = hostname, environment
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
