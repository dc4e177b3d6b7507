package stackimport

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/desired/secretguess"
)

// swarmFile is the path under which a generated compose file is loaded.
var swarmFile = string(filepath.Separator) + "compose.yaml"

// swarmStack is a Swarm stack as a compose file. Swarm does not keep the original file, so it is generated from
// the services. Variables that may be secret, and the content of secrets and configs, become ${VAR} references.
type swarmStack struct {
	compose   []byte
	variables map[string]string
	problems  []string
	todo      []string
}

// swarmConverter builds a swarmStack.
type swarmConverter struct {
	swarmStack
	host     *Host
	project  types.Project
	name     string
	networks map[string]string // names by ID
	config   func(id string) ([]byte, error)
}

// readSwarm returns the stacks by name. It returns nil unless the engine is a Swarm manager.
func readSwarm(ctx context.Context, api *client.Client, host *Host, networks map[string]string) map[string]*swarmStack {
	services, err := api.ServiceList(ctx, client.ServiceListOptions{})
	if err != nil {
		return nil // Host.stacks reports the containers of a stack on a worker
	}
	converters := map[string]*swarmConverter{}
	for i := range services.Items {
		spec := &services.Items[i].Spec
		name := spec.Labels[labelStack]
		if name == "" || spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		if converters[name] == nil {
			converters[name] = newSwarmConverter(name, host, networks, func(id string) ([]byte, error) {
				result, err := api.ConfigInspect(ctx, id, client.ConfigInspectOptions{})
				return result.Config.Spec.Data, err
			})
		}
		converters[name].addService(spec)
	}
	stacks := map[string]*swarmStack{}
	for name, c := range converters {
		stacks[name] = c.finish()
	}
	return stacks
}

func newSwarmConverter(name string, host *Host, networks map[string]string, config func(string) ([]byte, error)) *swarmConverter {
	return &swarmConverter{
		swarmStack: swarmStack{variables: map[string]string{}}, name: name, host: host, networks: networks, config: config,
		project: types.Project{Services: types.Services{}, Networks: types.Networks{}, Volumes: types.Volumes{}, Secrets: types.Secrets{}},
	}
}

// variableMark stands for the $ of a reference until all other $ characters are escaped.
const variableMark = "jaco-import-variable-"

func (c *swarmConverter) finish() *swarmStack {
	data, err := c.project.MarshalYAML()
	if err != nil {
		c.problems = append(c.problems, fmt.Sprintf("write a compose file: %v", err))
	}
	c.compose = []byte(strings.NewReplacer("$", "$$", variableMark, "$").Replace(string(data)))
	return &c.swarmStack
}

// local returns the name of an object without the prefix of its stack.
func (c *swarmConverter) local(name string) string { return strings.TrimPrefix(name, c.name+"_") }

var notInVariable = regexp.MustCompile(`\W`)

// variable stores a value, and returns the name of its variable.
func (c *swarmConverter) variable(name, value string) string {
	name = strings.ToUpper(notInVariable.ReplaceAllString(name, "_"))
	for known, taken := c.variables[name]; taken && known != value || name[0] <= '9'; known, taken = c.variables[name] {
		name = "X_" + name
	}
	c.variables[name] = value
	return name
}

func (c *swarmConverter) addService(spec *swarm.ServiceSpec) {
	in := spec.TaskTemplate.ContainerSpec
	s := types.ServiceConfig{Name: c.local(spec.Name)}
	s.Image, s.Entrypoint, s.Command, s.Hostname, s.WorkingDir, s.User, s.GroupAdd = in.Image, in.Command, in.Args, in.Hostname, in.Dir, in.User, in.Groups
	s.Init, s.StopSignal, s.Tty, s.StdinOpen, s.ReadOnly, s.Sysctls = in.Init, in.StopSignal, in.TTY, in.OpenStdin, in.ReadOnly, in.Sysctls
	s.CapAdd, s.CapDrop, s.OomScoreAdj, s.StopGracePeriod = in.CapabilityAdd, in.CapabilityDrop, in.OomScoreAdj, (*types.Duration)(in.StopGracePeriod)
	s.Labels, s.Environment, s.Deploy = userLabels(in.Labels), types.MappingWithEquals{}, deployConfig(spec)
	for _, entry := range in.Env {
		name, value, _ := strings.Cut(entry, "=")
		if secretguess.Rate(name, value) != secretguess.Ordinary {
			value = variableMark + "{" + c.variable(name, value) + "}"
		}
		s.Environment[name] = &value
	}
	copyContainerOptions(spec, &s)
	for _, m := range in.Mounts {
		s.Volumes = append(s.Volumes, c.mount(&m))
	}
	c.addNetworks(spec, &s)
	for _, secret := range in.Secrets {
		if f := secret.File; f != nil {
			target := resolveTarget("/run/secrets", f.Name)
			data, err := c.readTaskFile(s.Name, target)
			c.addSecret(&s, secret.SecretName, swarm.SecretReferenceFileTarget{Name: target, UID: f.UID, GID: f.GID, Mode: f.Mode}, data, err)
		}
	}
	for _, config := range in.Configs { // a config may hold a password too
		if f := config.File; f != nil {
			data, err := c.config(config.ConfigID)
			c.addSecret(&s, config.ConfigName, swarm.SecretReferenceFileTarget{Name: resolveTarget("/", f.Name), UID: f.UID, GID: f.GID, Mode: f.Mode}, data, err)
		}
	}
	c.project.Services[s.Name] = s
}

func userLabels(labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, "com.docker.stack.") })
	return labels
}

func (c *swarmConverter) mount(m *mount.Mount) types.ServiceVolumeConfig {
	v := types.ServiceVolumeConfig{Type: string(m.Type), Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
	switch {
	case m.Type == mount.TypeVolume && m.Source != "":
		v.Source = c.local(m.Source)
		c.project.Volumes[v.Source] = types.VolumeConfig{Name: m.Source}
		if o := m.VolumeOptions; o != nil && (o.NoCopy || o.Subpath != "") {
			v.Volume = &types.ServiceVolumeVolume{NoCopy: o.NoCopy, Subpath: o.Subpath}
		}
	case m.BindOptions != nil:
		v.Bind = &types.ServiceVolumeBind{Propagation: string(m.BindOptions.Propagation)}
	case m.TmpfsOptions != nil:
		v.Tmpfs = &types.ServiceVolumeTmpfs{Size: types.UnitBytes(m.TmpfsOptions.SizeBytes), Mode: uint32(m.TmpfsOptions.Mode)}
	}
	return v
}

func (c *swarmConverter) addNetworks(spec *swarm.ServiceSpec, s *types.ServiceConfig) {
	s.Networks = map[string]*types.ServiceNetworkConfig{}
	for _, attachment := range spec.TaskTemplate.Networks {
		name := cmp.Or(c.networks[attachment.Target], attachment.Target)
		key, declared := c.local(name), types.NetworkConfig{Internal: c.host.Networks[name].Internal}
		switch {
		case name == "host" || name == attachment.Target && c.host.Networks[name].Driver == "": // the host network has another ID in a Swarm
			s.NetworkMode = "host"
			continue
		case key == name:
			declared = types.NetworkConfig{Name: name, External: true}
		}
		c.project.Networks[key] = declared
		s.Networks[key] = &types.ServiceNetworkConfig{Aliases: slices.DeleteFunc(slices.Clone(attachment.Aliases), func(alias string) bool { return alias == s.Name })}
	}
	for _, port := range cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports {
		published := types.ServicePortConfig{Target: port.TargetPort, Protocol: string(port.Protocol)}
		if port.PublishedPort != 0 {
			published.Published = strconv.Itoa(int(port.PublishedPort))
		}
		if s.Ports = append(s.Ports, published); port.PublishMode != swarm.PortConfigPublishModeHost {
			c.todo = append(c.todo, fmt.Sprintf("service %s publishes port %d only on the nodes of its replicas, with one replica per node; "+
				"to reach it on every node, write a route (docs/network/ingress.md)", s.Name, port.TargetPort))
		}
	}
}

// readTaskFile reads a file in a running container of a service. Swarm's API does not return secrets.
func (c *swarmConverter) readTaskFile(service, name string) ([]byte, error) {
	i := slices.IndexFunc(c.host.Containers, func(task Container) bool { return task.Running && task.Project == c.name && task.Service == service })
	if i < 0 {
		return nil, fmt.Errorf("service %s has no task on this node", service)
	}
	root, err := os.OpenRoot(path.Join("/proc", strconv.Itoa(c.host.Containers[i].PID), "root"))
	if err != nil {
		return nil, fmt.Errorf("run the import as root: %w", err)
	}
	defer func() { _ = root.Close() }() // it holds only the directory open
	return root.ReadFile(strings.TrimPrefix(name, "/"))
}

func (c *swarmConverter) addSecret(s *types.ServiceConfig, name string, file swarm.SecretReferenceFileTarget, data []byte, failed error) {
	if failed == nil && (!utf8.Valid(data) || slices.Contains(data, 0)) {
		failed = fmt.Errorf("its content is not text")
	}
	if failed != nil {
		c.problems = append(c.problems, fmt.Sprintf("cannot read the secret or config %s: %v; import the stack's compose file instead", name, failed))
		return
	}
	key, mode := c.local(name), types.FileMode(file.Mode.Perm())
	c.project.Secrets[key] = types.SecretConfig{Environment: c.variable(key+"_secret", string(data))}
	s.Secrets = append(s.Secrets, types.ServiceSecretConfig{Source: key, Target: file.Name, UID: file.UID, GID: file.GID, Mode: &mode})
}
