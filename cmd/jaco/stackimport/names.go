package stackimport

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// attachment adds a service to a network, or adds aliases to it there.
type attachment struct {
	Aliases []string `yaml:"aliases,omitempty,flow"`
}

// addConnectedNetworks adds the networks from docker network connect to s.model, as external networks. They are
// then shared or kept like the networks that the files declare.
func (s *stack) addConnectedNetworks() {
	for name, service := range s.model.Services {
		c := s.containerOf(name)
		if !c.Running || service.NetworkMode != "" || len(service.Networks) == 0 {
			continue
		}
		for _, network := range c.Networks {
			if slices.Contains([]string{"bridge", "host", "none"}, network) || strings.HasPrefix(network, "jaco_") {
				continue // a deployment cannot join these, so the comparison reports them
			}
			key := s.networkKey(network)
			if _, joined := service.Networks[key]; !joined {
				service.Networks[key] = nil
			}
		}
	}
}

// networkKey returns the key of an engine's network in s.model. It declares the network if necessary.
func (s *stack) networkKey(network string) string {
	for _, key := range slices.Sorted(maps.Keys(s.model.Networks)) {
		if s.model.Networks[key].Name == network {
			return key
		}
	}
	key := network
	if _, taken := s.model.Networks[key]; taken {
		key += "-connected"
	}
	s.model.Networks[key] = types.NetworkConfig{Name: network, External: true}
	return key
}

// keepNames keeps a service on the networks of its old containers, under the names that they have there.
func (d *deployment) keepNames(service *types.ServiceConfig) {
	if service.NetworkMode != "" {
		return
	}
	names := d.containerNames(service)
	if len(names) == 1 && service.ContainerName == "" && isSingle(service) {
		// Unlike aliases, this field leaves the list of networks to the compose files.
		d.override.service(service.Name).ContainerName, names = names[0], nil
	}
	declared, networks := d.written.Services[service.Name].Networks, map[string]attachment{}
	for key := range service.Networks {
		_, isDeclared := declared[key]
		if aliases := d.missingAliases(service, key, names); len(aliases) > 0 || !isDeclared {
			networks[key] = attachment{aliases}
		}
		if _, exists := d.written.Networks[key]; !exists {
			d.override.Networks[key] = replace[existing]{existing{External: true, Name: d.model.Networks[key].Name}}
		}
	}
	if len(networks) == 0 {
		return
	}
	if _, onDefault := declared["default"]; onDefault && len(declared) == 1 { // any listed network replaces the implicit default
		networks["default"] = attachment{networks["default"].Aliases}
	}
	d.override.service(service.Name).Networks = networks
}

// containerNames returns the names of a service's containers. Without containers, it returns the name that
// Compose would choose, if the stack's files or variables contain it.
func (d *deployment) containerNames(service *types.ServiceConfig) (names []string) {
	for _, c := range d.containers {
		if c.Service == service.Name && c.Labels[labelOneOff] != "True" && c.Name != service.ContainerName {
			names = append(names, c.Name)
		}
	}
	if len(d.containers) > 0 || service.ContainerName != "" {
		return names
	}
	name := d.projectOf(service.Name) + "-" + service.Name + "-1"
	isUsed := slices.ContainsFunc(slices.Collect(maps.Values(d.sources.compose)), func(data []byte) bool { return bytes.Contains(data, []byte(name)) })
	for _, client := range d.model.Services {
		for _, value := range client.Environment {
			isUsed = isUsed || value != nil && strings.Contains(*value, name)
		}
	}
	if isUsed {
		return []string{name}
	}
	return nil
}

// missingAliases returns the given names, and the old container's aliases on a network that the files lack.
func (d *deployment) missingAliases(service *types.ServiceConfig, key string, names []string) []string {
	var aliases []string
	c := d.containerOf(service.Name)
	known := []string{service.Name, service.ContainerName, service.Hostname, c.Name}
	if declared := service.Networks[key]; declared != nil {
		known = append(known, declared.Aliases...)
	}
	if settings := c.Inspect.NetworkSettings; settings != nil {
		if at := settings.Networks[d.model.Networks[key].Name]; at != nil {
			aliases = append(aliases, at.Aliases...)
		}
	}
	aliases = slices.DeleteFunc(aliases, func(alias string) bool { return slices.Contains(known, alias) || generatedHostname.MatchString(alias) })
	return slices.Compact(slices.Sorted(slices.Values(append(aliases, names...))))
}

// reportContainerNames reports the names that were chosen for containers, which scripts often pass to Docker.
func (f *importedFleet) reportContainerNames() {
	var names []string
	for _, d := range f.deployments {
		for _, service := range d.services() {
			if service.ContainerName != "" {
				names = append(names, service.ContainerName)
			}
		}
	}
	if len(names) > 0 {
		f.losses = append(f.losses, Loss{Text: "scripts and cron jobs no longer find a container by its container_name, as in docker exec " + names[0] +
			"; use $(docker ps -q -f label=sh.jaco.deployment=NAME -f label=sh.jaco.service=NAME)"})
	}
}
