package agent

import (
	"context"
	"net/netip"
)

// Gate lets the mesh delay a container until its networks are isolated (guarantee G6). It is safe
// for concurrent use.
type Gate interface {
	// Await waits until all the networks, given by engine name, are ready on this node. A network
	// is ready when its bridge exists with the assigned subnet, and its firewall rules have been
	// read back from the kernel. Await returns at least one bridge per network, in order of
	// preference. If ctx ends first, the error describes what is missing.
	Await(ctx context.Context, networks []string) (map[string][]Bridge, error)
}

// Bridge is one of a network's bridges on this node.
type Bridge struct {
	Network  string     // the engine's network name; see cluster.SliceNetwork
	Gateway  netip.Addr // the address of the mesh's DNS server
	Capacity int        // the maximum number of containers
}
