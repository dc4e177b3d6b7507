// Package request converts the spec of a container to a request of the Docker API. It contacts no engine, so the
// CLI can use it to predict the container that a node would create.
package request

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// The log driver and rotation limits for containers that specify no driver.
const (
	logDriver   = "json-file"
	logMaxSize  = "10m"
	logMaxFiles = "3"
)

// Create converts a spec to a create request. Every field of desired.Container must be
// mapped here, or listed in the test with the reason why it is not.
func Create(spec engine.ContainerSpec) (client.ContainerCreateOptions, error) {
	c := spec.Container
	ports, err := portBindings(c.Ports)
	if err != nil {
		return client.ContainerCreateOptions{}, err
	}
	exposed := exposedPorts(spec.Expose)
	for p := range ports {
		exposed[p] = struct{}{}
	}
	labels := maps.Clone(c.Labels)
	if labels == nil {
		labels = map[string]string{}
	}
	maps.Copy(labels, spec.Labels)
	grace := int(math.Ceil(c.StopGrace.Seconds()))
	config := &container.Config{
		Hostname:     c.Hostname,
		Domainname:   c.DomainName,
		User:         c.User,
		ExposedPorts: exposed,
		Env:          Environment(c.Environment),
		Cmd:          c.Command,
		Healthcheck:  healthConfig(c.Healthcheck),
		Image:        c.Image,
		WorkingDir:   c.WorkingDir,
		Entrypoint:   c.Entrypoint,
		Labels:       labels,
		StopSignal:   c.StopSignal,
		StopTimeout:  &grace,
		Tty:          c.TTY,
		OpenStdin:    c.StdinOpen,
	}
	host := &container.HostConfig{
		PortBindings:   ports,
		LogConfig:      logConfig(c.Logging),
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
		CapAdd:         c.Isolation.CapAdd,
		CapDrop:        c.CapDrop,
		Privileged:     c.Isolation.Privileged,
		SecurityOpt:    c.Isolation.SecurityOpt,
		ExtraHosts:     c.ExtraHosts,
		DNS:            resolvers(spec),
		DNSSearch:      c.DNSSearch,
		DNSOptions:     c.DNSOptions,
		GroupAdd:       c.GroupAdd,
		Annotations:    c.Annotations,
		StorageOpt:     c.StorageOpt,
		Runtime:        c.Runtime,
		OomScoreAdj:    int(c.Resources.OOMScoreAdj),
		Tmpfs:          tmpfsOptions(c.Mounts),
		ReadonlyRootfs: c.ReadOnly,
		ShmSize:        c.ShmSize,
		Resources:      resources(c),
		Mounts:         append(mounts(c.Mounts, spec), secretMounts(spec.Secrets)...),
		Binds:          binds(c.Mounts, spec),
	}
	if c.Init {
		host.Init = &c.Init
	}
	hostNamespaces(host, c.Isolation)
	if id := spec.Labels[engine.LabelJoins]; id != "" {
		host.NetworkMode = container.NetworkMode("container:" + id)
	}
	options := client.ContainerCreateOptions{Name: spec.Name, Config: config, HostConfig: host}
	if len(spec.Networks) > 0 {
		first := spec.Networks[0]
		host.NetworkMode = container.NetworkMode(first.Network)
		options.NetworkingConfig = &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{
			first.Network: Endpoint(first, &spec),
		}}
	}
	host.Sysctls = sysctls(c.Sysctls, host.NetworkMode)
	return options, nil
}

// Endpoint returns the settings of a container in a network. The engine chooses the address if the spec has none.
func Endpoint(at desired.Attachment, spec *engine.ContainerSpec) *network.EndpointSettings {
	settings := &network.EndpointSettings{Aliases: at.Aliases, Links: spec.Links[at.Network]}
	if address := spec.Addresses[at.Network]; address.IsValid() {
		settings.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: address}
	}
	return settings
}

// hostNamespaces selects the host namespaces that the container shares.
func hostNamespaces(host *container.HostConfig, i desired.Isolation) {
	const node = "host"
	if i.Network != "" {
		host.NetworkMode = container.NetworkMode(i.Network)
	}
	if i.HostPID {
		host.PidMode = node
	}
	if i.HostIPC {
		host.IpcMode = node
	}
	if i.HostUTS {
		host.UTSMode = node
	}
	if i.HostUsers {
		host.UsernsMode = node
	}
}

// Environment returns the variables as sorted NAME=value entries.
func Environment(env map[string]string) []string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(env)) {
		out = append(out, k+"="+env[k])
	}
	return out
}

// exposedPorts returns each port of the ranges.
func exposedPorts(ranges []desired.PortRange) network.PortSet {
	out := network.PortSet{}
	for _, r := range ranges {
		for number := int(r.First); number <= int(r.Last); number++ {
			if port, ok := network.PortFrom(uint16(number), network.IPProtocol(r.Protocol)); ok {
				out[port] = struct{}{}
			}
		}
	}
	return out
}

func portBindings(ports []desired.Port) (network.PortMap, error) {
	out := network.PortMap{}
	for _, p := range ports {
		port, ok := network.PortFrom(p.Container, network.IPProtocol(p.Protocol))
		if !ok {
			return nil, fmt.Errorf("invalid port %d/%s", p.Container, p.Protocol)
		}
		var binding network.PortBinding
		if p.HostIP != "" {
			ip, err := netip.ParseAddr(p.HostIP)
			if err != nil {
				return nil, fmt.Errorf("port %d/%s: host address: %w", p.Container, p.Protocol, err)
			}
			binding.HostIP = ip
		}
		if p.Host != 0 {
			binding.HostPort = strconv.Itoa(int(p.Host))
		}
		out[port] = append(out[port], binding)
	}
	return out, nil
}

func logConfig(l desired.Logging) container.LogConfig {
	if l.Driver != "" {
		return container.LogConfig{Type: l.Driver, Config: l.Options}
	}
	config := map[string]string{"max-size": logMaxSize, "max-file": logMaxFiles}
	maps.Copy(config, l.Options)
	return container.LogConfig{Type: logDriver, Config: config}
}

// healthConfig converts a healthcheck. For nil it returns nil, which keeps the image's healthcheck.
// The engine also takes each zero field from the image.
func healthConfig(h *desired.Healthcheck) *container.HealthConfig {
	switch {
	case h == nil:
		return nil
	case h.Disable:
		return &container.HealthConfig{Test: []string{"NONE"}}
	}
	return &container.HealthConfig{Test: h.Test, Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, Retries: h.Retries}
}
