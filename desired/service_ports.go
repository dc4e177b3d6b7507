package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// publishedPort is a fixed host port and the service that publishes it.
type publishedPort struct {
	Port
	service string
}

// ports returns the published ports of a service, sorted and without duplicates.
func (b *builder) ports(svc types.ServiceConfig) []Port {
	place := []string{"services", svc.Name, "ports"}
	if svc.NetworkMode == string(HostNetwork) {
		return nil // builder.isolation adds a note
	}
	var out []Port
	for _, p := range svc.Ports {
		port, err := readPort(p)
		if err != nil {
			b.failf(place, "%s", err)
			continue
		}
		if !slices.Contains(out, port) {
			out = append(out, port)
		}
	}
	slices.SortFunc(out, func(a, b Port) int {
		return cmp.Or(cmp.Compare(a.Container, b.Container), cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Host, b.Host), cmp.Compare(a.HostIP, b.HostIP))
	})
	for _, port := range out {
		b.publish(port, svc.Name)
		b.checkNodePort(port, place)
	}
	return out
}

// The ports of the cluster's DNS server, and of WireGuard unless jacod.yaml sets another.
const (
	dnsPort              = 53
	defaultWireGuardPort = 51820
)

// checkNodePort refuses a published port that JACO itself uses on every node. The DNS server
// listens only on the gateways of the networks, so its port is free on the node's other addresses.
// Each node chooses its WireGuard port, so the scheduler checks that port.
func (b *builder) checkNodePort(port Port, place []string) {
	switch holder := nodePortOwner(port.Host, port.Protocol); {
	case port.Host == dnsPort && anyAddress(port.HostIP):
		b.need(forbidden, fmt.Sprintf("host port %d/%s belongs to %s on some addresses of every node; "+
			"publish it on one address of the node, as in \"192.168.1.10:%d:%d/%s\"",
			port.Host, port.Protocol, holder, port.Host, port.Container, port.Protocol), place...)
	case port.Host == dnsPort:
	case holder != "":
		b.need(forbidden, fmt.Sprintf("host port %d/%s belongs to %s on every node; publish another port", port.Host, port.Protocol, holder), place...)
	case port.Host == defaultWireGuardPort && port.Protocol == "udp":
		b.notef(place, "JACO's WireGuard uses port %d/udp by default, so the service runs only on nodes that have moved it: "+
			"set wireguard.port in the node's jacod.yaml, open that port to the other nodes, and restart jacod-edge", port.Host)
	}
}

// nodePortOwner names the JACO component that uses a port on every node, or returns "" if there is
// none.
func nodePortOwner(port uint16, protocol string) string {
	switch {
	case port == dnsPort:
		return "the cluster's DNS server"
	case port == 7000 && protocol == "tcp":
		return "jacod"
	case port == 7080 && protocol == "tcp":
		return "jacod's HTTP server"
	}
	return ""
}

// publish records a fixed host port, and reports a problem if the deployment already publishes it.
// The two listeners could never share a node, and Docker Compose could not run them at all.
func (b *builder) publish(port Port, service string) {
	if port.Host == 0 {
		return
	}
	for _, other := range b.published {
		if other.Host == port.Host && other.Protocol == port.Protocol && sameAddress(other.HostIP, port.HostIP) {
			b.failf([]string{"services", service, "ports"}, "host port %d/%s is already published by service %s",
				port.Host, port.Protocol, quoted(other.service))
			return
		}
	}
	b.published = append(b.published, publishedPort{port, service})
}

// sameAddress reports whether listeners on the two addresses would conflict.
func sameAddress(a, b string) bool {
	return a == b || anyAddress(a) || anyAddress(b)
}

func anyAddress(ip string) bool {
	addr, err := netip.ParseAddr(ip)
	return ip == "" || err == nil && addr.Unmap().WithZone("").IsUnspecified()
}

func readPort(p types.ServicePortConfig) (Port, error) {
	port := Port{HostIP: p.HostIP, Protocol: strings.ToLower(p.Protocol)}
	switch port.Protocol {
	case "":
		port.Protocol = "tcp"
	case "tcp", "udp":
	default:
		return Port{}, fmt.Errorf("refused, not planned: protocol %s is neither tcp nor udp", quoted(p.Protocol))
	}
	if p.Mode != "" && p.Mode != "host" && p.Mode != "ingress" {
		return Port{}, fmt.Errorf("mode %s is neither host nor ingress", quoted(p.Mode))
	}
	if p.HostIP != "" {
		if _, err := netip.ParseAddr(p.HostIP); err != nil {
			return Port{}, fmt.Errorf("%s is not an IP address", quoted(p.HostIP))
		}
	}
	if p.Target < 1 || p.Target > 65535 {
		return Port{}, fmt.Errorf("container port %d is not between 1 and 65535", p.Target)
	}
	port.Container = uint16(p.Target)
	if p.Published == "" {
		return port, nil
	}
	if strings.Contains(p.Published, "-") {
		return Port{}, fmt.Errorf("refused, not planned: %s is a range for one container port; use a single host port", quoted(p.Published))
	}
	host, err := strconv.ParseUint(p.Published, 10, 16)
	if err != nil {
		return Port{}, fmt.Errorf("host port %s is not between 1 and 65535", quoted(p.Published))
	}
	port.Host = uint16(host)
	return port, nil
}

// hasFixedPort reports whether the container publishes a fixed host port.
func (c *Container) hasFixedPort() bool {
	return slices.ContainsFunc(c.Ports, func(p Port) bool { return p.Host != 0 })
}

// hasPersistentData reports whether the container has a named volume or a writable bind mount.
func (c *Container) hasPersistentData() bool {
	return slices.ContainsFunc(c.Mounts, func(m Mount) bool { return m.Volume != "" || m.Kind == BindMount && !m.ReadOnly })
}
