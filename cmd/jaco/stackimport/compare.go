package stackimport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// essentialFields decide what a container runs, and on which data. The engine cannot change them later, so
// a difference comes from an edit that was never applied, or from a variable that was set in the shell.
var essentialFields = []string{"Image", "Cmd", "Entrypoint", "User", "WorkingDir", "PortBindings", "Mounts", "NetworkMode"}

// compareWithRunning compares each running container with the container that JACO would create from the written
// files. A difference in an essential field leaves the stack out, and any other difference is a loss.
func (d *deployment) compareWithRunning() {
	if d.swarm != nil { // its compose file is generated from the running services
		return
	}
	for _, service := range d.services() {
		running, spec := d.runningContainers(service.Name), d.compiled.Service(service.Name)
		if spec == nil {
			continue
		}
		if spec.Mode == desired.Replicated && len(running) > spec.Replicas {
			d.lossf("service %s runs %d containers, but its files declare %d; to keep them, set its replicas in %s", service.Name, len(running), spec.Replicas, desired.OverlayFile)
		}
		reported := map[string]bool{} // the replicas of a service mostly share their differences
		for _, c := range running {
			if !c.isInspected() {
				continue
			}
			pair := comparison{old: &c, service: &service, spec: spec, planned: d.compiled, model: d.model, host: d.options.Host}
			edits, losses := pair.differences()
			isReported := func(text string) bool { return reported[text] }
			edits, losses = slices.DeleteFunc(edits, isReported), slices.DeleteFunc(losses, isReported)
			for _, text := range slices.Concat(edits, losses) {
				reported[text] = true
			}
			if len(edits) > 0 {
				d.failf("container %s differs from the compose files in %s; put the variables of your shell into .env, undo the edit, "+
					"or apply it with docker compose up -d --force-recreate %s", c.Name, strings.Join(edits, ", "), service.Name)
			}
			if len(losses) > 0 {
				d.lossf("the cutover changes these settings of container %s: %s; check with docker inspect whether service %s needs them",
					c.Name, strings.Join(losses, ", "), service.Name)
			}
			d.reportRandomPorts(&c)
			d.reportWrittenFiles(&c, spec)
		}
	}
}

// reportRandomPorts reports the host ports that the engine has chosen.
func (d *deployment) reportRandomPorts(c *Container) {
	if c.Inspect.NetworkSettings == nil {
		return
	}
	var ports []string
	for port, bindings := range c.Inspect.NetworkSettings.Ports {
		requested := c.Inspect.HostConfig.PortBindings[port]
		if len(bindings) > 0 && len(requested) == 1 && cmp.Or(requested[0].HostPort, "0") == "0" {
			ports = append(ports, bindings[0].HostPort+":"+port.String())
		}
	}
	if slices.Sort(ports); len(ports) > 0 {
		d.lossf("container %s has random host ports, which change: %s; if clients use them, write them into `ports`", c.Name, strings.Join(ports, ", "))
	}
}

// comparison holds a running container, and the service that replaces it.
type comparison struct {
	old     *Container
	service *types.ServiceConfig // as Compose reads it
	model   *types.Project
	spec    *desired.Service // as JACO compiles it
	planned *desired.Deployment
	host    *Host
}

// shownValue matches the values of top-level fields that a message may contain. Other values may be secret.
var shownValue = regexp.MustCompile(`^(-?\d*|true)$`)

// differences names the fields in which the files do not describe the container, and the other fields that change.
func (p *comparison) differences() (edits, losses []string) {
	before := describe(*p.old.Inspect.Config, *p.old.Inspect.HostConfig)
	before.addUnknown(p.old.response)
	after, err := p.describePlanned()
	if err != nil {
		return []string{err.Error()}, nil
	}
	p.addMounts(before, after)
	p.addNetworks(before, after)
	if !p.host.isSameImage(p.service.Image, p.old) {
		after["Image"] = p.service.Image
	}
	for _, key := range before.differences(after) {
		fromEngine := isAmong(key, []string{"Ulimits"}) || key == "Runtime" && before[key] == p.host.DefaultRuntime
		name := strings.TrimPrefix(key, "Env.")
		switch {
		case after[key] == "" && fromEngine: // the new container gets the same default
		case p.isEdit(key, before[key]):
			edits = append(edits, name)
		case key == "RestartPolicy.Name", !strings.Contains(key, ".") && shownValue.MatchString(before[key]) && shownValue.MatchString(after[key]):
			losses = append(losses, fmt.Sprintf("%s (from %s to %s)", name, cmp.Or(before[key], "none"), cmp.Or(after[key], "none")))
		default:
			losses = append(losses, key)
		}
	}
	return edits, losses
}

// isEdit reports whether a field differs because the compose files do not describe the container. The
// parameter old is the container's value.
func (p *comparison) isEdit(key, old string) bool {
	if name, isVariable := strings.CutPrefix(key, "Env."); isVariable {
		if value := p.service.Environment[name]; value != nil {
			return old != "="+*value
		}
		return old != ""
	}
	label, isLabel := strings.CutPrefix(key, "Labels.")
	return isAmong(key, essentialFields) || isLabel && proxyimport.IsLabel(label)
}

// describePlanned returns the fields of the container that a node would create.
func (p *comparison) describePlanned() (fields, error) {
	c := p.spec.Container
	c.Healthcheck = p.spec.DeclaredHealthcheck()
	var err error
	if c.Hostname, c.Environment, err = p.spec.Expand(desired.Task{Deployment: p.planned.Name, Slot: 1}); err != nil {
		return nil, err
	}
	p.addPlaintext(&c)
	options, err := request.Create(engine.ContainerSpec{Container: c})
	if err != nil {
		return nil, err
	}
	options.HostConfig.RestartPolicy = p.restartPolicy()
	// An image that the engine no longer has is assumed to supply whatever the files do not set.
	image := cmp.Or(p.host.Images[p.old.Inspect.Image].Config, p.old.Inspect.Config)
	return describe(withImage(*options.Config, image), *options.HostConfig), nil
}

// addPlaintext sets the fields that may contain encrypted variables to their values under Compose, because
// only a node can decrypt them. This also omits the labels that the import adds on purpose.
func (p *comparison) addPlaintext(c *desired.Container) {
	c.Command, c.Entrypoint, c.Labels = p.service.Command, p.service.Entrypoint, p.service.Labels
	if declared := p.service.HealthCheck; declared != nil && c.Healthcheck != nil {
		c.Healthcheck.Test = declared.Test
	}
	encrypted := slices.Collect(maps.Keys(c.SecretValues))
	for _, file := range c.SecretEnvironment {
		encrypted = append(encrypted, file.Names...)
	}
	environment := map[string]string{}
	maps.Copy(environment, c.Environment)
	for _, name := range encrypted {
		if value := p.service.Environment[name]; value != nil {
			environment[name] = *value
		} else if value, isSet := p.old.Environment[name]; isSet { // the import has copied it from the container
			environment[name] = value
		}
	}
	c.Environment = environment
}

// restartPolicy returns the engine's policy that corresponds to the scheduler's behaviour.
func (p *comparison) restartPolicy() container.RestartPolicy {
	old := p.old.Inspect.HostConfig.RestartPolicy
	switch restart := p.spec.Restart; {
	case p.spec.Job, old.IsNone() && p.service.Restart == "": // harmless: JACO restarts a service by default
		return old
	case restart.Condition == desired.RestartNone:
		return container.RestartPolicy{}
	case restart.Condition == desired.RestartOnFailure:
		return container.RestartPolicy{Name: container.RestartPolicyOnFailure, MaximumRetryCount: restart.MaxAttempts}
	}
	return container.RestartPolicy{Name: container.RestartPolicyAlways, MaximumRetryCount: old.MaximumRetryCount}
}

// anonymousVolume matches the name that the engine generates for a volume.
var anonymousVolume = regexp.MustCompile(`^[0-9a-f]{64}$`)

// addMounts adds the source and the access mode of each mount. The options of a tmpfs are not compared.
func (p *comparison) addMounts(before, after fields) {
	key := func(target string) string { return "Mounts." + path.Clean(target) }
	describeMount := func(source, subpath string, readOnly bool) string {
		return fmt.Sprint(path.Join(source, subpath), " ", readOnly)
	}
	subpaths := map[string]string{}
	for _, m := range p.old.Inspect.HostConfig.Mounts {
		if m.VolumeOptions != nil {
			subpaths[key(m.Target)] = m.VolumeOptions.Subpath
		}
	}
	for target := range p.old.Inspect.HostConfig.Tmpfs {
		before[key(target)] = "tmpfs"
	}
	for _, m := range p.old.Inspect.Mounts {
		before[key(m.Destination)] = describeMount(cmp.Or(m.Name, m.Source), subpaths[key(m.Destination)], !m.RW)
		if m.Type == mount.TypeTmpfs {
			before[key(m.Destination)] = "tmpfs"
		}
	}
	for _, m := range p.spec.Container.Mounts {
		old := p.old.Mounts[path.Clean(m.Target)]
		switch {
		case m.Kind == desired.TmpfsMount:
			after[key(m.Target)] = "tmpfs"
		case m.Kind == desired.BindMount && sameFile(old.HostPath, m.Source):
			after[key(m.Target)] = describeMount(old.HostPath, "", m.ReadOnly)
		case m.Kind == desired.BindMount:
			after[key(m.Target)] = describeMount(m.Source, "", m.ReadOnly)
		case m.Kind == desired.VolumeMount && m.Volume != "":
			after[key(m.Target)] = describeMount(p.planned.EngineVolume(m.Volume), m.Subpath, m.ReadOnly)
		case m.Kind == desired.FilesMount && old.Volume == "": // a copy replaces the mounted file
			delete(before, key(m.Target))
		case m.Kind == desired.FilesMount:
			after[key(m.Target)] = "files"
		}
	}
	for _, secret := range p.spec.Container.Secrets {
		delete(before, key(secret.Target))
	}
	for target, m := range p.old.Mounts {
		if anonymousVolume.MatchString(m.Volume) && after[key(target)] == "" { // keepMounts has reported it
			delete(before, key(target))
		}
	}
}

// addNetworks adds the networks of both containers, and the addresses and options that only the old container has.
func (p *comparison) addNetworks(before, after fields) {
	if p.service.MacAddress != "" {
		before["MacAddress"] = p.service.MacAddress
	}
	if after["NetworkMode"] != "" || p.old.Inspect.NetworkSettings == nil {
		return
	}
	if p.service.NetworkMode != "" { // the default bridge becomes the deployment's network
		after["Networks.bridge"] = "joined"
	} else {
		for _, at := range p.spec.Container.Networks {
			key := "Networks." + p.model.Networks[at.Network].Name
			after[key] = "joined"
			if declared := p.service.Networks[at.Network]; declared != nil && declared.MacAddress != "" {
				before[key+".MacAddress"] = declared.MacAddress
			}
		}
	}
	for name, at := range p.old.Inspect.NetworkSettings.Networks {
		before["Networks."+name] = "joined"
		if at == nil {
			continue
		}
		settings := *at
		kept := p.host.Networks[name].Driver != "bridge" || slices.ContainsFunc(p.planned.Networks, func(n desired.Network) bool { return n.Engine == name })
		if settings.GlobalIPv6Address.IsValid() && !kept {
			before["Networks."+name+".GlobalIPv6Address"] = settings.GlobalIPv6Address.String()
		}
		data, _ := json.Marshal(settings) // the type always encodes
		requested := fields{}
		requested.add("", data)
		for key, value := range requested {
			if !isAmong(key, assignedEndpointFields) {
				before["Networks."+name+"."+key] = value
			}
		}
	}
}

// assignedEndpointFields lists the fields of an endpoint that the engine assigns at each start, and the names, which keepNames keeps.
var assignedEndpointFields = []string{
	"NetworkID", "EndpointID", "Gateway", "IPAddress", "IPPrefixLen", "MacAddress", "IPv6Gateway", "GlobalIPv6Address", "GlobalIPv6PrefixLen",
	"Aliases", "DNSNames", "Links",
}
