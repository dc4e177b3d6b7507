package desired

import (
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// logging reads a service's log configuration. Log drivers run in the engine, with the node's
// network access and credentials, so they bypass the container firewall. Options that reach the
// node or the mesh therefore need a privilege.
func (b *builder) logging(svc types.ServiceConfig) Logging {
	if svc.Logging == nil {
		return Logging{}
	}
	l := Logging{Driver: svc.Logging.Driver, Options: svc.Logging.Options}
	if l.Driver == "" && len(l.Options) > 0 {
		l.Driver = "json-file"
	}
	at := []string{"services", svc.Name, "logging"}
	switch {
	case l.Driver == "awslogs" || l.Driver == "gcplogs":
		b.need(privilegeLogging+l.Driver, "this log driver uses the node's cloud credentials", append(at, "driver")...)
	case l.Driver == "fluentd" && l.Options["fluentd-address"] == "":
		b.need(privilegeLogging+l.Driver, "fluentd without fluentd-address sends to the node itself", append(at, "driver")...)
	}
	for _, name := range slices.Sorted(maps.Keys(l.Options)) {
		if why := logReach(name, l.Options[name]); why != "" {
			b.need(privilegeLogging+l.Driver, why, append(slices.Clone(at), "options", name)...)
		}
	}
	if _, limited := l.Options["max-size"]; svc.Logging.Driver == "" && !limited && !b.legacy {
		l.Driver = "" // keep the default rotation
	}
	return l
}

// logFileOptions lists the log driver options whose value is always a file on the node. That
// includes a relative path, which Docker opens from its own working directory.
var logFileOptions = []string{"syslog-tls-ca-cert", "syslog-tls-cert", "syslog-tls-key", "splunk-capath"}

// logReach checks whether a log driver option gives access to the node or to another deployment. It
// returns a description of that access, or "" for a harmless option. Host names are not resolved,
// because their addresses can change.
func logReach(option, value string) string {
	for _, end := range []string{"-cert", "-key", "-capath", "-file", "-path"} {
		if strings.HasSuffix(option, end) && (strings.HasPrefix(value, "/") || value != "" && slices.Contains(logFileOptions, option)) {
			return quoted(value) + " is a file on the node"
		}
	}
	scheme, rest, hasScheme := strings.Cut(value, "://")
	if !hasScheme {
		if !slices.ContainsFunc([]string{"address", "url", "endpoint", "host"}, func(end string) bool { return strings.HasSuffix(option, end) }) {
			return ""
		}
		rest = value
	}
	if strings.HasPrefix(scheme, "unix") && hasScheme || strings.HasPrefix(rest, "/") {
		return quoted(value) + " is a socket on the node"
	}
	if host := hostOf(rest); isNodeAddress(host) {
		return quoted(value) + " points to the node itself or into the mesh"
	}
	return ""
}

// hostOf returns the host of "[user@]host[:port][/path]".
func hostOf(text string) string {
	parsed, err := url.Parse("//" + text)
	if err != nil {
		return "" // isNodeAddress treats an empty host as the node
	}
	return parsed.Hostname()
}

// meshPool is the default pool for container addresses. A cluster may be created with a different
// pool.
var meshPool = netip.MustParsePrefix("10.64.0.0/10") // never modified

// isNodeAddress reports whether host refers to the local node, or to an address that only the node
// may reach. This includes numeric names such as 0x7f.1, which some resolvers treat as addresses.
func isNodeAddress(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	switch host {
	case "", "localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback", "host.docker.internal", "gateway.docker.internal":
		return true
	}
	if strings.HasSuffix(host, ".localhost") {
		return true
	}
	address, err := netip.ParseAddr(host)
	if err != nil {
		last := host[strings.LastIndexByte(host, '.')+1:]
		return strings.HasPrefix(last, "0x") || strings.Trim(last, "0123456789") == ""
	}
	address = address.Unmap().WithZone("")
	return address.IsLoopback() || address.IsUnspecified() || address.IsLinkLocalUnicast() || address.IsMulticast() || meshPool.Contains(address)
}
