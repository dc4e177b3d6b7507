package request

import (
	"maps"
	"net/netip"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/jaco-sh/jaco/agent/engine"
)

// resolvers returns the upstream servers for the engine's embedded resolver, which containers use
// at 127.0.0.11. The embedded resolver forwards queries from the container's address, so the mesh's
// DNS server can identify the client.
func resolvers(spec engine.ContainerSpec) []netip.Addr {
	if len(spec.DNS) > 0 {
		return spec.DNS // the mesh's server, which forwards to the compose file's servers
	}
	return spec.Container.DNS
}

// keepaliveSysctls holds the default TCP keepalive sysctls for containers. The kernel sends a probe
// after 15 s of silence, and gives up after three probes 5 s apart. A dead peer is thus detected
// within 30 s, instead of the kernel's default of over two hours. The probes also make an idle
// client send a packet, which lets the mesh report that the peer's node is down.
//
// Many programs choose 15 s themselves, and a probe costs one small packet each way. The settings
// affect only sockets with SO_KEEPALIVE, and a program's own socket options take precedence.
var keepaliveSysctls = map[string]string{
	"net.ipv4.tcp_keepalive_time":   "15", // seconds
	"net.ipv4.tcp_keepalive_intvl":  "5",  // seconds
	"net.ipv4.tcp_keepalive_probes": "3",
}

// sysctls merges the compose file's sysctls with the TCP keepalive defaults. The defaults are not
// part of the spec hash, so changing them never replaces a container. A container without its own
// network namespace gets no defaults, because the engine rejects all net.* sysctls for it.
func sysctls(file map[string]string, mode container.NetworkMode) map[string]string {
	if !mode.IsPrivate() {
		return file
	}
	all := maps.Clone(keepaliveSysctls)
	for name := range file {
		// Runtimes accept both "/" and "." as separators.
		delete(all, strings.ReplaceAll(name, "/", "."))
	}
	maps.Copy(all, file)
	return all
}
