package stackimport

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// loopback is the address that every node has.
const loopback = "127.0.0.1"

// isWildcardDNSPort reports whether a port is published as port 53 on all addresses. JACO refuses that, because its own
// DNS server listens on the gateways of the Docker networks.
func isWildcardDNSPort(port types.ServicePortConfig) bool {
	address, err := netip.ParseAddr(port.HostIP)
	return port.Published == "53" && (port.HostIP == "" || err == nil && address.IsUnspecified())
}

// keepDNSPort publishes port 53 on each of the node's own addresses.
func (d *deployment) keepDNSPort(service *types.ServiceConfig) {
	if d.swarm != nil || !slices.ContainsFunc(service.Ports, isWildcardDNSPort) {
		return
	}
	addresses := []string{loopback}
	if len(d.containers) == 0 {
		d.lossf("service %s answers on port 53 only at %s, because the node's address is unknown here; add that address to its ports in %s", service.Name, loopback, overrideFile)
	} else {
		own, omitted, err := machineAddresses()
		if err != nil {
			d.failf("list this machine's addresses for port 53: %v", err)
		}
		addresses = append(addresses, own...)
		d.todof("service %s publishes port 53 only on %s; if the node's address changes, change it in %s", service.Name, strings.Join(addresses, ", "), overrideFile)
		if len(omitted) > 0 {
			d.lossf("service %s no longer answers on port 53 at %s; if clients use one of these addresses, add it to the service's ports in %s",
				service.Name, strings.Join(omitted, ", "), overrideFile)
		}
	}
	var ports []string
	for _, port := range service.Ports {
		hosts := []string{port.HostIP}
		if isWildcardDNSPort(port) {
			hosts = addresses
		}
		for _, host := range hosts {
			if text := formatPort(host, &port); !slices.Contains(ports, text) {
				ports = append(ports, text)
			}
		}
	}
	d.override.service(service.Name).Ports = &replace[[]string]{ports}
}

// formatPort returns the short syntax of a port that is published on the given address, which may be "".
func formatPort(host string, port *types.ServicePortConfig) string {
	target := fmt.Sprintf("%d/%s", port.Target, cmp.Or(port.Protocol, "tcp"))
	switch {
	case host != "":
		return net.JoinHostPort(host, port.Published) + ":" + target
	case port.Published != "":
		return port.Published + ":" + target
	}
	return target
}

// containerInterface matches the network interfaces that Docker and JACO create.
var containerInterface = regexp.MustCompile(`^(docker|veth|jaco|(br-|jb)[0-9a-f]{12,}$)`)

// machineAddresses returns the addresses at which other machines can reach this one. A container cannot start while one of its
// addresses is missing, so IPv6 addresses and the addresses of tunnels, which often change, are returned separately.
func machineAddresses() (stable, others []string, err error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, nil, err
	}
	for _, device := range interfaces {
		if device.Flags&net.FlagRunning == 0 || containerInterface.MatchString(device.Name) {
			continue
		}
		assigned, err := device.Addrs()
		if err != nil {
			return nil, nil, err
		}
		for _, a := range assigned {
			switch prefix, _ := netip.ParsePrefix(a.String()); { // an invalid address is not global
			case !prefix.Addr().IsGlobalUnicast():
			case prefix.Addr().Is4() && device.Flags&net.FlagPointToPoint == 0:
				stable = append(stable, prefix.Addr().String())
			default:
				others = append(others, prefix.Addr().String())
			}
		}
	}
	return stable, others, nil
}
