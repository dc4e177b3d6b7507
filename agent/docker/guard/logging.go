package guard

import (
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"github.com/moby/moby/api/types/container"
)

var (
	fileOption    = regexp.MustCompile(`-(cert|key|capath|file|path)$`)
	tlsFileOption = regexp.MustCompile(`^(syslog-tls-(ca-cert|cert|key)|splunk-capath)$`)
	addressOption = regexp.MustCompile(`(address|url|endpoint|host)$`)
	// localName matches names of the node, and numbers that some resolvers read as an address.
	localName = regexp.MustCompile(`(^|\.)(localhost|[0-9]*|0x[^.]*)$|^(localhost\.localdomain|ip6-(localhost|loopback)|(host|gateway)\.docker\.internal)$`)
	// containerAddresses is the default address pool of the mesh.
	containerAddresses = netip.MustParsePrefix("10.64.0.0/10")
)

// checkLogging checks a log driver. Drivers run in the engine, so they use the node's credentials,
// files and network.
func (g *Grant) checkLogging(log container.LogConfig) error {
	usesNode := log.Type == "awslogs" || log.Type == "gcplogs" || log.Type == "fluentd" && log.Config["fluentd-address"] == ""
	for option, value := range log.Config {
		usesNode = usesNode || fileOption.MatchString(option) && strings.HasPrefix(value, "/") || tlsFileOption.MatchString(option) && value != "" ||
			(addressOption.MatchString(option) || strings.Contains(value, "://")) && isLocalAddress(value)
	}
	if !usesNode {
		return nil
	}
	return g.require("logging:"+log.Type, "LogConfig")
}

// isLocalAddress reports whether [SCHEME://]HOST[:PORT] is a socket, the node or a container.
// An address that cannot be parsed counts as local.
func isLocalAddress(address string) bool {
	if scheme, rest, found := strings.Cut(address, "://"); found {
		if strings.HasPrefix(scheme, "unix") {
			return true
		}
		address = rest
	}
	parsed, err := url.Parse("//" + address)
	if err != nil {
		return true
	}
	host := strings.TrimSuffix(strings.ToLower(parsed.Hostname()), ".")
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return localName.MatchString(host)
	}
	ip = ip.Unmap().WithZone("")
	return ip.IsLoopback() || ip.IsUnspecified() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || containerAddresses.Contains(ip)
}
