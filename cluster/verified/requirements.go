package verified

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Requirement is something that must exist on a node before a service can start there.
type Requirement struct {
	cluster.ServiceKey
	Kind RequirementKind
	Name string // the path, the network's name on the engine, or the image reference
}

// RequirementKind is the type of a Requirement. The values are sent between nodes.
type RequirementKind string

// The kinds of Requirement.
const (
	RequiresMount   RequirementKind = "mount"   // the source of a bind mount exists
	RequiresContent RequirementKind = "content" // a host path has content
	RequiresDevice  RequirementKind = "device"
	RequiresNetwork RequirementKind = "network" // an external network that the mesh does not create
	RequiresImage   RequirementKind = "image"
)

// Presence is the result of checking a Requirement on a node. The values are sent between nodes.
type Presence string

// The results of checking a Requirement.
const (
	PresenceUnknown Presence = ""
	Present         Presence = "present"
	Absent          Presence = "absent"
)

// Subject names the required object, such as "device /dev/ttyUSB0".
func (r Requirement) Subject() string {
	switch r.Kind {
	case RequiresMount, RequiresContent:
		return "host path " + r.Name
	case RequiresNetwork:
		return "external network " + r.Name
	default:
		return string(r.Kind) + " " + r.Name
	}
}

// Problem explains that a node lacks the required object, and how to provide it.
func (r Requirement) Problem(node string) string {
	var remedy string
	switch r.Kind {
	case RequiresMount, RequiresContent:
		remedy = fmt.Sprintf("copy it to %s.new on that node and then rename the copy, or remove the mount", r.Name)
	case RequiresDevice:
		remedy = "attach the device, or remove it from the service"
	case RequiresNetwork:
		remedy = "create it on that node, or add `networks: {" + r.Name + ": {}}` to cluster.yaml"
	case RequiresImage:
		remedy = "load or build the image on that node"
	}
	return fmt.Sprintf("service %s needs %s, which does not exist on node %s; %s", r.Service, r.Subject(), node, remedy)
}

// MovingService is a service that moves to another node together with a volume.
type MovingService struct {
	Accepted *Accepted
	Spec     *desired.Service
}

// Key returns the service's key.
func (m MovingService) Key() cluster.ServiceKey {
	return cluster.ServiceKey{Deployment: m.Accepted.Name, Service: m.Spec.Name}
}

// MovingServices returns the services that will run on a node once a volume has moved there, in a fixed order. These
// are the services of any deployment that mount the volume, and the services that share a network namespace with them.
func (v *View) MovingServices(dockerName, node string) (moving []MovingService) {
	for _, name := range slices.Sorted(maps.Keys(v.Deployments)) {
		a := v.Deployments[name]
		if a.Desired == nil {
			continue
		}
		namespaces := map[string]bool{}
		for i := range a.Desired.Services {
			s := &a.Desired.Services[i]
			follows := func(u VolumeUse) bool { return u.DockerName == dockerName && (u.Home == "" || u.Home == node) }
			if isPlaced(s) && slices.ContainsFunc(VolumesOf(a.Desired, s), follows) {
				namespaces[namespaceOwner(s)] = true
			}
		}
		for i := range a.Desired.Services {
			if s := &a.Desired.Services[i]; isPlaced(s) && namespaces[namespaceOwner(s)] {
				moving = append(moving, MovingService{a, s})
			}
		}
	}
	return moving
}

// isPlaced reports whether the scheduler chooses a node for replicas of s.
func isPlaced(s *desired.Service) bool {
	return s.Mode != desired.Global && (s.Replicas > 0 || s.Triggered())
}

// namespaceOwner returns the service whose network namespace s uses, which is usually s itself.
func namespaceOwner(s *desired.Service) string {
	if owner := s.Container.Isolation.Network.Service(); owner != "" {
		return owner
	}
	return s.Name
}

// Requirements lists the bind sources, devices and external networks that a service needs on its new node.
//
// The engine would create most missing bind sources as empty directories. That is acceptable only for a path that the
// service writes its data to. If such a path has content on the old node, the DataGate delays the move.
func (v *View) Requirements(m MovingService) (all []Requirement) {
	add := func(kind RequirementKind, name string) { all = append(all, Requirement{m.Key(), kind, name}) }
	for _, mount := range m.Spec.Container.Mounts {
		mayBeCreated := !mount.MustExist && !mount.ReadOnly && v.Cluster.MayHoldData(mount.Source)
		if mount.Kind == desired.BindMount && !mayBeCreated {
			add(RequiresMount, mount.Source)
		}
	}
	for _, device := range m.Spec.Container.Isolation.Devices {
		add(RequiresDevice, device.Source)
	}
	d := m.Accepted.Desired
	for _, n := range d.Networks {
		if !n.External || !usesNetwork(m.Spec, n.Name) {
			continue
		}
		if _, inMesh := v.Networks()[d.EngineNetwork(n.Name)]; !inMesh {
			add(RequiresNetwork, d.EngineNetwork(n.Name))
		}
	}
	return all
}
