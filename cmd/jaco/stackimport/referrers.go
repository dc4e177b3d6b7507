package stackimport

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// referrer is a container, or a service of a compose file, that may refer to a container that the cutover removes.
type referrer struct {
	description string // such as "container backup"
	owner       *stack // nil unless it is a service of an imported stack
	service     string // set together with owner
	// stopped is set for a container that does not run, and belongs to none of the stacks that were found.
	stopped    bool
	needs      []containerNeed
	networks   []string            // by their names on the engine
	texts      map[string][]string // the values that may contain a container's name, by a description of their field
	usesDocker bool                // it mounts the Docker socket
}

// containerNeed is a field that works only while the named container exists.
type containerNeed struct{ field, container string }

// parseNeed returns the container that a value of a service's field names. It returns nil for any other value.
func parseNeed(field, value string) []containerNeed {
	name, namesContainer := strings.CutPrefix(value, types.ContainerPrefix)
	if field != "external_links" && (!namesContainer || !slices.Contains([]string{"network_mode", "pid", "ipc", "volumes_from"}, field)) {
		return nil
	}
	name, _, _ = strings.Cut(name, ":") // an alias or an access mode may follow
	return []containerNeed{{field, strings.TrimPrefix(name, "/")}}
}

// remainingContainers returns the containers that the cutover does not remove, including those that are stopped.
func (f *importedFleet) remainingContainers() []Container {
	if f.Host == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.Host.Containers), func(c Container) bool {
		return slices.ContainsFunc(f.deployments, func(d *deployment) bool { return slices.Contains(d.projects(), c.Project) })
	})
}

// remainingReferrers returns the containers that the cutover does not remove, and the services of the stacks that are left out.
func (f *importedFleet) remainingReferrers() (all []referrer) {
	var leftOut projectList
	for _, s := range f.leftOut {
		leftOut = append(leftOut, s.projects()...)
		if s.isImportedAlready(f.Fleet) {
			continue
		}
		if s.sources != nil { // these are known even if the stack could not be loaded
			all = append(all, referrer{description: "stack " + s.name, needs: s.sources.needs})
		}
		if s.model != nil && len(s.containers) == 0 {
			for _, name := range s.model.ServiceNames() {
				all = append(all, s.serviceReferrer(name))
			}
		}
	}
	for _, c := range f.remainingContainers() {
		r := containerReferrer(&c)
		r.stopped = !c.Running && (c.Project == "" || !slices.Contains(leftOut, c.Project))
		all = append(all, r)
	}
	return all
}

func (s *stack) serviceReferrer(name string) referrer {
	service := s.model.Services[name]
	r := referrer{description: "service " + name + " of stack " + s.name, texts: map[string][]string{}}
	for key := range s.model.Services[s.namespaceOwner(name)].Networks {
		r.networks = append(r.networks, s.model.Networks[key].Name)
	}
	r.texts["its command"] = slices.Concat(service.Entrypoint, service.Command)
	if service.HealthCheck != nil {
		r.texts["its healthcheck"] = service.HealthCheck.Test
	}
	for variable, value := range service.Environment {
		if value != nil {
			r.texts["variable "+variable] = []string{*value}
		}
	}
	r.addLabels(service.Labels)
	r.usesDocker = slices.ContainsFunc(service.Volumes, func(v types.ServiceVolumeConfig) bool { return isDockerSocket(v.Target) })
	return r
}

func containerReferrer(c *Container) referrer {
	r := referrer{description: "container " + c.Name, networks: c.Networks, texts: map[string][]string{}}
	if host := c.Inspect.HostConfig; host != nil {
		r.needs = slices.Concat(parseNeed("network_mode", string(host.NetworkMode)), parseNeed("pid", string(host.PidMode)), parseNeed("ipc", string(host.IpcMode)))
		for _, from := range host.VolumesFrom {
			r.needs = append(r.needs, parseNeed("volumes_from", types.ContainerPrefix+from)...)
		}
		for _, link := range host.Links {
			r.needs = append(r.needs, parseNeed("external_links", link)...)
		}
	}
	if settings := c.Inspect.NetworkSettings; settings != nil {
		for _, name := range slices.Sorted(maps.Keys(settings.Networks)) {
			for _, link := range settings.Networks[name].Links {
				r.needs = append(r.needs, parseNeed("external_links", link)...)
			}
		}
	}
	if config := c.Inspect.Config; config != nil {
		r.texts["its command"] = slices.Concat(config.Entrypoint, config.Cmd)
		if config.Healthcheck != nil {
			r.texts["its healthcheck"] = config.Healthcheck.Test
		}
	}
	for variable, value := range c.Environment {
		r.texts["variable "+variable] = []string{value}
	}
	r.addLabels(c.Labels)
	r.usesDocker = slices.ContainsFunc(slices.Collect(maps.Keys(c.Mounts)), isDockerSocket)
	return r
}

// addLabels adds the labels, except those of Docker and of images, and the names of a proxy's routers and middlewares.
func (r *referrer) addLabels(labels map[string]string) {
	for key, value := range labels {
		isMetadata := strings.HasPrefix(key, "com.docker.") || strings.HasPrefix(key, "org.")
		if !isMetadata && (!proxyimport.IsLabel(key) || strings.Contains(value, "://")) {
			r.texts["label "+key] = []string{value}
		}
	}
}

func isDockerSocket(target string) bool { return strings.HasSuffix(target, "/docker.sock") }
