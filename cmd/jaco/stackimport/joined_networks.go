package stackimport

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// networkOverride holds the settings that keep a service's network namespace and published ports.
type networkOverride struct {
	NetworkMode *yaml.Node         `yaml:"network_mode,omitempty"`
	Ports       *replace[[]string] `yaml:"ports,omitempty"`
}

// resetValue returns the value that removes a field of an earlier compose file.
func resetValue() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!reset", Value: "null"} }

// serviceOfContainer returns the service whose container has the given name or ID, or "".
func (s *stack) serviceOfContainer(name string) string {
	for _, c := range s.containers {
		if c.Name == name || len(name) >= shortIDLength && strings.HasPrefix(c.ID, name) {
			return c.Service
		}
	}
	for _, service := range s.model.ServiceNames() {
		if slices.Contains(s.oldContainerNames(service), name) {
			return service
		}
	}
	return ""
}

// oldContainerNames returns the names of a service's containers. If it has none, it returns the name that Compose would choose.
func (s *stack) oldContainerNames(service string) (names []string) {
	for _, c := range s.containers {
		if c.Service == service {
			names = append(names, c.Name)
		}
	}
	if len(names) > 0 {
		return names
	}
	return []string{cmp.Or(s.model.Services[service].ContainerName, s.projectOf(service)+"-"+service+"-1")}
}

// groupByNetworkNamespace puts each stack into one group with the stacks whose containers it names in network_mode. A group
// starts with a stack that others join, such as the stack of a VPN container.
func groupByNetworkNamespace(stacks []*stack) (groups [][]*stack) {
	usable := slices.DeleteFunc(slices.Clone(stacks), func(s *stack) bool { return len(s.problems) > 0 || s.swarm != nil })
	first := map[*stack]*stack{} // the first stack of each stack's group
	for _, s := range stacks {
		first[s] = s
	}
	for _, s := range usable {
		for _, service := range s.model.ServiceNames() {
			name, joins := strings.CutPrefix(s.model.Services[service].NetworkMode, types.ContainerPrefix)
			if !joins || s.serviceOfContainer(name) != "" {
				continue
			}
			owners := slices.DeleteFunc(slices.Clone(usable), func(other *stack) bool { return other.serviceOfContainer(name) == "" })
			if len(owners) != 1 {
				continue
			}
			from, to := first[s], first[owners[0]]
			for member := range first {
				if first[member] == from {
					first[member] = to
				}
			}
		}
	}
	for _, s := range stacks {
		if first[s] == s {
			others := slices.DeleteFunc(slices.Clone(stacks), func(other *stack) bool { return other == s || first[other] != s })
			groups = append(groups, append([]*stack{s}, others...))
		}
	}
	return groups
}

// resolveJoinedContainers changes network_mode: container:NAME to service:NAME in the model. JACO needs the service that
// owns the namespace, so it follows a chain of such settings to its end.
func (s *stack) resolveJoinedContainers() {
	for _, name := range s.model.ServiceNames() {
		service := s.model.Services[name]
		container, joins := strings.CutPrefix(service.NetworkMode, types.ContainerPrefix)
		if !joins {
			continue
		}
		owner := s.namespaceOwner(name)
		if owner == name {
			s.failf("service %s uses the network of container %s, which is not imported; import both in one run, as Compose stacks", name, container)
			continue
		}
		dependencies := types.DependsOnConfig{owner: {Condition: types.ServiceConditionStarted, Required: true}}
		maps.Copy(dependencies, service.DependsOn)
		service.NetworkMode, service.DependsOn = types.ServicePrefix+owner, dependencies
		s.model.Services[name] = service
	}
}

// namespaceOwner returns the service of the stack whose network namespace a service uses, which may be the service itself.
func (s *stack) namespaceOwner(service string) string {
	for range len(s.model.Services) { // the settings may form a cycle
		mode := s.model.Services[service].NetworkMode
		next, found := strings.CutPrefix(mode, types.ServicePrefix)
		if container, joins := strings.CutPrefix(mode, types.ContainerPrefix); joins {
			next, found = s.serviceOfContainer(container), true
		}
		if !found || next == "" {
			break
		}
		service = next
	}
	return service
}

// keepNetworkMode writes the result of resolveJoinedContainers, unless JACO finds the owner by a container_name of the same stack.
func (d *deployment) keepNetworkMode(service *types.ServiceConfig) {
	container, joins := strings.CutPrefix(d.written.Services[service.Name].NetworkMode, types.ContainerPrefix)
	owner := d.model.Services[strings.TrimPrefix(service.NetworkMode, types.ServicePrefix)]
	if joins && (len(d.members) > 1 || owner.ContainerName != container) {
		d.override.service(service.Name).NetworkMode = &yaml.Node{Kind: yaml.ScalarNode, Value: service.NetworkMode}
	}
}
