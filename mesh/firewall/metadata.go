package firewall

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// setNoMetadata holds the bridges whose containers may not reach a cloud's metadata service.
const setNoMetadata = "no_metadata"

// Names of the chains that protect the metadata service.
const (
	chainForwardMetadata = "forward_metadata"
	chainInputMetadata   = "input_metadata"
	chainMetadata        = "metadata"
)

const ntpPort = 123

// metadataRanges returns the IPv4 addresses of the clouds' metadata and credential services. Their IPv6
// addresses need no entry, because renderPrerouting drops all IPv6 packets from bridges.
func metadataRanges() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("169.254.0.0/16"),     // most clouds, including the endpoints of Amazon ECS and Scaleway
		netip.MustParsePrefix("100.100.100.200/32"), // Alibaba Cloud
		netip.MustParsePrefix("168.63.129.16/32"),   // Azure's WireServer
		netip.MustParsePrefix("192.0.0.192/32"),     // Oracle Cloud at Customer
	}
}

// noMetadataElements returns the elements of setNoMetadata.
func noMetadataElements(c *Config) []element {
	var out []element
	for i := range c.Bridges {
		if b := &c.Bridges[i]; c.RestrictMetadata && !slices.Contains(c.MetadataNetworks, b.Network) {
			out = append(out, element{key: nameKey(b.Name)})
		}
	}
	return out
}

// renderMetadata returns the chains that reject connections to a metadata service. DNS and NTP pass,
// because clouds serve them on the same addresses. Replies pass too, because Azure's load balancer sends
// its health checks from such an address. The input hook covers a credential agent on the node itself.
//
// The chains run before iptables, whose policy may drop the packets silently. An accept here is not
// final: the other chains still filter the packet.
func renderMetadata() []chain {
	rules := []rule{
		when().reply().accept(),
		when().port("udp", unix.IPPROTO_UDP, dnsPort).accept(),
		when().port("tcp", unix.IPPROTO_TCP, dnsPort).accept(),
		when().port("udp", unix.IPPROTO_UDP, ntpPort).accept(),
	}
	for _, addresses := range metadataRanges() {
		rules = append(rules, when().addressIs(destination(), addresses).continueIn(chainRefuse))
	}
	restricted := func() rule { return when().interfaceIn(in(), setNoMetadata).continueIn(chainMetadata) }
	early := priority{"filter - 10", -10}
	return []chain{
		baseChain(chainForwardMetadata, "filter", hook{"forward", unix.NF_INET_FORWARD}, early, restricted()),
		baseChain(chainInputMetadata, "filter", hook{"input", unix.NF_INET_LOCAL_IN}, early, restricted()),
		plainChain(chainMetadata, rules...),
	}
}
