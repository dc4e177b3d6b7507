package engine

import (
	"context"
	"net/netip"
)

// PortChecker is implemented by an Engine that can check the TCP ports of a container.
type PortChecker interface {
	// CheckPorts checks which of the given ports accept connections at an address of a running
	// container. It must be cheap, and must work while the engine is unreachable. An error means that
	// the state of the ports is unknown.
	CheckPorts(ctx context.Context, c Container, address netip.Addr, ports []uint16) (PortCheck, error)
}

// PortCheck is the result of PortChecker.CheckPorts.
type PortCheck struct {
	// Open lists the requested ports that accept connections.
	Open []uint16
	// Loopback lists the requested ports on which the container listens only on a loopback address.
	Loopback []uint16
	// Other lists the remaining ports on which the container listens.
	Other []uint16
}
