package stackimport

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"

	"github.com/jaco-sh/jaco/cmd/jaco/cutover"
)

// describeNetwork returns the flags that create a network again, and that connect its containers as before.
func describeNetwork(n *network.Network, containers []Container) cutover.Network {
	described := cutover.Network{Name: n.Name, Overlay: n.Driver == "overlay", Flags: networkFlags(n)}
	for i := range containers {
		c := &containers[i]
		if settings := c.Inspect.NetworkSettings; settings != nil && settings.Networks[n.Name] != nil && !described.Overlay {
			described.Members = append(described.Members, cutover.Member{Container: c.Name, Flags: endpointFlags(settings.Networks[n.Name], c.ID)})
		}
	}
	return described
}

func networkFlags(n *network.Network) []string {
	flags := []string{"--driver=" + n.Driver}
	for flag, isSet := range map[string]bool{"--internal": n.Internal, "--attachable": n.Attachable, "--ipv6": n.EnableIPv6} {
		if isSet {
			flags = append(flags, flag)
		}
	}
	slices.Sort(flags)
	for _, pool := range n.IPAM.Config {
		if pool.Subnet.IsValid() {
			flags = append(flags, "--subnet="+pool.Subnet.String())
		}
		if pool.IPRange.IsValid() {
			flags = append(flags, "--ip-range="+pool.IPRange.String())
		}
		if pool.Gateway.IsValid() {
			flags = append(flags, "--gateway="+pool.Gateway.String())
		}
	}
	return slices.Concat(flags, pairFlags("--opt=", n.Options), pairFlags("--label=", n.Labels))
}

func pairFlags(flag string, pairs map[string]string) (flags []string) {
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		flags = append(flags, flag+key+"="+pairs[key])
	}
	return flags
}

func endpointFlags(endpoint *network.EndpointSettings, containerID string) (flags []string) {
	for _, alias := range endpoint.Aliases {
		if isShortID := len(alias) == shortIDLength && strings.HasPrefix(containerID, alias); !isShortID { // the engine adds it
			flags = append(flags, "--alias="+alias)
		}
	}
	for _, link := range endpoint.Links {
		flags = append(flags, "--link="+link)
	}
	if fixed := endpoint.IPAMConfig; fixed != nil {
		if fixed.IPv4Address.IsValid() {
			flags = append(flags, "--ip="+fixed.IPv4Address.String())
		}
		if fixed.IPv6Address.IsValid() {
			flags = append(flags, "--ip6="+fixed.IPv6Address.String())
		}
	}
	return flags
}
