package firewall

import (
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Reach lists the destinations of a preview's bridge, in addition to public addresses and the bridge's own network.
type Reach struct {
	Ingress  bool           // the HTTP and HTTPS ports of the nodes
	Prefixes []netip.Prefix // IPv4 only
}

// Names of the sets and chains that enforce Bridge.Reach.
const (
	setPreviews       = "previews"        // bridges with a Reach
	setPreviewIngress = "preview_ingress" // bridges with Reach.Ingress
	setNodes          = "nodes"           // Config.Nodes

	chainForwardPreview = "forward_preview"
	chainInputPreview   = "input_preview"
	chainPreviewAllowed = "preview_allowed"
	chainPreviewWeb     = "preview_web"
)

const (
	httpPort  = 80
	httpsPort = 443
)

// privateRanges returns the IPv4 ranges that local networks use. IPv6 needs no entry, because renderPrerouting drops all
// IPv6 packets from bridges.
func privateRanges() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"),
		netip.MustParsePrefix("100.64.0.0/10"), // carrier-grade NAT, and VPNs such as Tailscale
		netip.MustParsePrefix("172.16.0.0/12"),
		netip.MustParsePrefix("192.168.0.0/16"),
		netip.MustParsePrefix("198.18.0.0/15"), // reserved for benchmarks
		netip.MustParsePrefix("224.0.0.0/3"),   // multicast, and the reserved range that some clouds use for subnets
	}
}

func previewSets(c *Config) []set {
	var previews, withIngress []element
	for i := range c.Bridges {
		b := &c.Bridges[i]
		if b.Reach == nil {
			continue
		}
		previews = append(previews, element{key: nameKey(b.Name)})
		if b.Reach.Ingress {
			withIngress = append(withIngress, element{key: nameKey(b.Name)})
		}
	}
	return []set{
		newSet(setPreviews, []field{ifname()}, previews),
		newSet(setPreviewIngress, []field{ifname()}, withIngress),
		newSet(setNodes, []field{ipv4Address()}, addressElements(c.Nodes)),
	}
}

// renderPreviews returns the chains that enforce Bridge.Reach. Only the sending node can do that, because other hosts see
// the node's address as the source. As in renderMetadata, an accept is not final.
//
// The input hook covers all addresses of this node, except for the published ports that the engine translates.
func renderPreviews(c *Config) []chain {
	forward := []rule{
		when().interfaceNotIn(in(), setPreviews).accept(),
		when().jump(chainPreviewAllowed),
		when().translated().drop(), // the reset for a translated connection does not reach the container
		when().addressIn(destination(), setNodes).jump(chainPreviewWeb),
		when().addressIn(destination(), setNodes).continueIn(chainRefuse),
	}
	for _, addresses := range slices.Concat(privateRanges(), metadataRanges()) {
		forward = append(forward, when().addressIs(destination(), addresses).continueIn(chainRefuse))
	}
	early := priority{"filter - 10", -10}
	return []chain{
		baseChain(chainForwardPreview, "filter", hook{"forward", unix.NF_INET_FORWARD}, early, forward...),
		baseChain(chainInputPreview, "filter", hook{"input", unix.NF_INET_LOCAL_IN}, early,
			when().interfaceNotIn(in(), setPreviews).accept(),
			when().jump(chainPreviewAllowed),
			when().jump(chainPreviewWeb),
			when().continueIn(chainRefuse),
		),
		plainChain(chainPreviewAllowed, append([]rule{
			when().replyOrError().accept(),
			when().piecePairIn(in(), destination(), setMembers).accept(), // includes DNS on the gateway
		}, listedDestinations(c)...)...),
		plainChain(chainPreviewWeb,
			when().interfaceIn(in(), setPreviewIngress).port("tcp", unix.IPPROTO_TCP, httpPort).accept(),
			when().interfaceIn(in(), setPreviewIngress).port("tcp", unix.IPPROTO_TCP, httpsPort).accept(),
			when().interfaceIn(in(), setPreviewIngress).port("udp", unix.IPPROTO_UDP, httpsPort).accept(),
		),
	}
}

// listedDestinations returns a rule for each of Reach.Prefixes. A hash set cannot hold prefixes of any length.
func listedDestinations(c *Config) (rules []rule) {
	for i := range c.Bridges {
		if b := &c.Bridges[i]; b.Reach != nil {
			for _, prefix := range b.Reach.Prefixes {
				rules = append(rules, when().interfaceIs(in(), b.Name).originalDestinationIs(prefix).accept())
			}
		}
	}
	slices.SortFunc(rules, func(a, b rule) int { return strings.Compare(a.text, b.text) })
	return rules
}
