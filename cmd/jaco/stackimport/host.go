package stackimport

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// The labels that Docker Compose and Swarm set on containers.
const (
	labelProject      = "com.docker.compose.project"
	labelService      = "com.docker.compose.service"
	labelOneOff       = "com.docker.compose.oneoff"
	labelWorkingDir   = "com.docker.compose.project.working_dir"
	labelFiles        = "com.docker.compose.project.config_files"
	labelEnvFiles     = "com.docker.compose.project.environment_file"
	labelStack        = "com.docker.stack.namespace"
	labelSwarmService = "com.docker.swarm.service.name"
	labelCluster      = "sh.jaco.cluster"
	labelReplica      = "sh.jaco.replica"
)

// Host describes the objects of a Docker Engine.
type Host struct {
	Containers []Container // without JACO's own, the newest first
	Volumes    map[string]bool
	Networks   map[string]Network // by name
	Images     map[string]Image   // by ID
	// DefaultRuntime and LogDriver apply to a container that names none.
	DefaultRuntime, LogDriver string
	swarm                     map[string]*swarmStack
}

// Network is a network of the engine.
type Network struct {
	ID       string // "" for a network that JACO has created
	Driver   string
	Internal bool
	// HasReplicas is set if a container of JACO is on the network.
	HasReplicas bool
	// Inspect is Docker's whole description.
	Inspect network.Network
}

// Container is a container of the engine.
type Container struct {
	ID, Name         string
	Project, Service string // "" unless Compose or Swarm created it
	Image            string
	Labels           map[string]string
	Environment      map[string]string
	Mounts           map[string]Mount // by target
	Networks         []string
	Running          bool
	Finished         bool // it exited successfully, and has no restart policy
	PID              int
	LowestPort       string // the lowest exposed TCP port, which a proxy uses by default, or ""
	// Inspect is Docker's whole description. Its pointers, such as HostConfig, may be nil.
	Inspect  container.InspectResponse
	response json.RawMessage          // Inspect, as the engine has sent it
	changes  func() ([]string, error) // lists the paths that the container has added or changed
}

// Mount is a volume or a bind mount of a container.
type Mount struct{ Volume, HostPath string }

// ReadHost reads the engine that DOCKER_HOST names, or the local engine. It returns nil if none is reachable.
func ReadHost(ctx context.Context) (*Host, error) {
	api, err := client.New(client.FromEnv)
	if err != nil {
		return nil, fmt.Errorf("connect to Docker: %w", err)
	}
	defer func() { _ = api.Close() }() // it only closes idle connections
	if !strings.HasPrefix(api.DaemonHost(), "unix://") {
		return nil, nil // the files of a remote engine are not on this machine
	}
	listed, err := api.ContainerList(ctx, client.ContainerListOptions{All: true})
	if client.IsErrConnectionFailed(err) && !strings.Contains(err.Error(), "permission denied") {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list Docker's containers: %w", err)
	}
	h := &Host{Volumes: map[string]bool{}, Networks: map[string]Network{}}
	hasReplicas := map[string]bool{} // by network
	for _, item := range listed.Items {
		if item.Labels[labelReplica] != "" {
			for name := range cmp.Or(item.NetworkSettings, &container.NetworkSettingsSummary{}).Networks {
				hasReplicas[name] = true
			}
			continue
		}
		inspected, err := api.ContainerInspect(ctx, item.ID, client.ContainerInspectOptions{})
		if cerrdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("inspect container %.12s: %w", item.ID, err)
		}
		c := containerOf(&inspected.Container)
		c.response, c.changes = inspected.Raw, sync.OnceValues(func() ([]string, error) { return readChanges(ctx, api, item.ID) })
		h.Containers = append(h.Containers, c)
	}
	if h.Images, err = readImages(ctx, api, h.Containers); err != nil {
		return nil, err
	}
	info, err := api.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, fmt.Errorf("read Docker's settings: %w", err)
	}
	h.DefaultRuntime, h.LogDriver = info.Info.DefaultRuntime, info.Info.LoggingDriver
	volumes, err := api.VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Docker's volumes: %w", err)
	}
	for _, v := range volumes.Items {
		h.Volumes[v.Name] = true
	}
	networks, err := api.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Docker's networks: %w", err)
	}
	networkNames := map[string]string{} // by ID
	for _, n := range networks.Items {
		if networkNames[n.ID] = n.Name; n.Labels[labelCluster] != "" {
			n.ID = ""
		}
		h.Networks[n.Name] = Network{ID: n.ID, Driver: n.Driver, Internal: n.Internal, HasReplicas: hasReplicas[n.Name], Inspect: n.Network}
	}
	h.swarm = readSwarm(ctx, api, h, networkNames)
	return h, nil
}

// changesTimeout limits docker diff, which reads all files of a container.
const changesTimeout = time.Minute

func readChanges(ctx context.Context, api *client.Client, id string) (paths []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, changesTimeout)
	defer cancel()
	diff, err := api.ContainerDiff(ctx, id, client.ContainerDiffOptions{})
	for _, change := range diff.Changes {
		if change.Kind != container.ChangeDelete {
			paths = append(paths, change.Path)
		}
	}
	return paths, err
}

func containerOf(in *container.InspectResponse) Container {
	config, state := cmp.Or(in.Config, &container.Config{}), cmp.Or(in.State, &container.State{})
	c := Container{
		ID: in.ID, Name: strings.TrimPrefix(in.Name, "/"), Project: config.Labels[labelProject], Service: config.Labels[labelService],
		Image: config.Image, Labels: config.Labels, Environment: map[string]string{}, Mounts: map[string]Mount{}, Running: state.Running, PID: state.Pid,
		Finished: state.Status == container.StateExited && state.ExitCode == 0 && in.HostConfig != nil && in.HostConfig.RestartPolicy.IsNone(),
		Inspect:  *in,
	}
	if name := config.Labels[labelStack]; name != "" {
		c.Project, c.Service = name, strings.TrimPrefix(config.Labels[labelSwarmService], name+"_")
	} else if config.Labels[labelOneOff] == "" { // the other labels may be those of an image that Compose has built
		c.Project, c.Service = "", ""
	}
	for _, entry := range config.Env {
		name, value, _ := strings.Cut(entry, "=")
		c.Environment[name] = value
	}
	var ports []uint16
	for port := range config.ExposedPorts {
		if port.Proto() == network.TCP {
			ports = append(ports, port.Num())
		}
	}
	if len(ports) > 0 {
		c.LowestPort = strconv.Itoa(int(slices.Min(ports)))
	}
	for _, m := range in.Mounts {
		if m.Type == mount.TypeVolume {
			c.Mounts[m.Destination] = Mount{Volume: m.Name}
		}
		if m.Type == mount.TypeBind {
			c.Mounts[m.Destination] = Mount{HostPath: m.Source}
		}
	}
	if in.NetworkSettings != nil {
		c.Networks = slices.Sorted(maps.Keys(in.NetworkSettings.Networks))
	}
	return c
}

// containerOf returns the newest container of a service, or the zero value. It skips docker compose run.
func (s *stack) containerOf(service string) Container {
	for _, c := range s.containers {
		if c.Service == service && c.Labels[labelOneOff] != "True" {
			return c
		}
	}
	return Container{}
}

// runningContainers returns the running containers of a service. It skips docker compose run.
func (s *stack) runningContainers(service string) []Container {
	return slices.DeleteFunc(slices.Clone(s.containers), func(c Container) bool {
		return !c.Running || c.Service != service || c.Labels[labelOneOff] == "True"
	})
}

// isInspected reports whether Inspect has the container's settings.
func (c *Container) isInspected() bool { return c.Inspect.Config != nil && c.Inspect.HostConfig != nil }
