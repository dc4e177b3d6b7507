package edge

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/ingress"
	"github.com/jaco-sh/jaco/mesh/firewall"
)

// httpsPort is the TCP port of HTTPS and the UDP port of HTTP/3.
const httpsPort = 443

// openRoutePorts lets containers connect to the ports on which the ingress listens, until ctx is
// done.
func (e *process) openRoutePorts(ctx context.Context) error {
	for {
		changed := e.ingress.server.Changed()
		e.mesh.SetRoutePorts(routePorts(e.ingress.server.Status()))
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// routePorts returns the ports that the ingress has opened. A port that the ingress only wants may
// belong to another program, which containers must not reach. The status lists no UDP ports, so the
// port of HTTP/3 counts only if the ingress has no problem.
func routePorts(status ingress.Status) firewall.Ports {
	ports := firewall.Ports{TCP: status.Ports}
	if status.Problem == nil && slices.Contains(status.Ports, httpsPort) {
		ports.UDP = []uint16{httpsPort}
	}
	return ports
}
