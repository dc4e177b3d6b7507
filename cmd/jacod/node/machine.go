package node

import (
	"context"
	"io/fs"
	"net"
	"net/netip"
	"os"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/agent/tmpfs"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// Engine is a container engine as a node uses it.
type Engine interface {
	agent.Engine
	agent.Images
	agent.DataEngine
	Close() error
}

// EdgeStream is the connection to the node's edge. One goroutine may send while another one
// receives.
type EdgeStream interface {
	Send(state *cluster.EdgeState) error
	Recv() (*cluster.EdgeReport, error)
	Close() error
}

// Machine is what a node reaches outside of its process and its data directory.
type Machine struct {
	// Listen opens a port, Dial connects to another node's.
	Listen func(ctx context.Context, address string) (net.Listener, error)
	Dial   rpc.Dial
	// ListenSocket opens the operator's socket, for a group too.
	ListenSocket func(ctx context.Context, path, group string) (net.Listener, error)
	// Engine is the one at an address, for the containers of one cluster.
	Engine func(address, cluster string) (Engine, error)
	// Edge connects to the node's edge.
	Edge func(ctx context.Context, socket string) (EdgeStream, error)
	// Certificates answers what the node's edge asks of the cluster's certificate storage,
	// until ctx ends or the edge goes away.
	Certificates func(ctx context.Context, socket string, keeper rpc.StorageKeeper) error
	// Archive returns the store for backups.
	Archive func(ArchiveConfig) agent.Archive
	// Memory keeps files that are never on a disk, at a path.
	Memory func(path string) agent.LineFiles
	// Routes names the routes that overlap with a prefix and are not JACO's own.
	Routes func(netip.Prefix) ([]string, error)
	// Addresses lists those of the interfaces that are up.
	Addresses func() ([]host.Address, error)
	// Proc is the kernel's /proc, which tells how busy the machine is.
	Proc fs.FS
	// Check looks for what keeps a node from working.
	Check func(context.Context, preflight.Node) []preflight.Finding
	// Disk is what the data directory is on, as far as this node's trust is kept there.
	Disk atomicfile.Disk
	// Process is this process among the versions of jacod, and Replace ends it for another
	// one to take over; nil: the node is brought to no other version.
	Process *upgrade.Process
	Replace func()
	// PollOnly says that files send no events when they change.
	PollOnly bool
}

// ThisMachine is the one that this process runs on.
func ThisMachine() Machine {
	return Machine{
		Listen: func(ctx context.Context, address string) (net.Listener, error) {
			return new(net.ListenConfig).Listen(ctx, "tcp", address)
		},
		Dial: new(net.Dialer).DialContext, ListenSocket: host.ListenSocket,
		Engine:       func(address, cluster string) (Engine, error) { return docker.New(address, cluster) },
		Edge:         func(ctx context.Context, socket string) (EdgeStream, error) { return rpc.DialEdge(ctx, socket) },
		Certificates: rpc.ServeStorage,
		Archive:      newArchiver,
		Memory:       func(path string) agent.LineFiles { return tmpfs.New(path) },
		Routes:       host.RouteConflicts, Addresses: host.Addresses, Proc: os.DirFS("/proc"),
		Check: func(ctx context.Context, node preflight.Node) []preflight.Finding {
			return preflight.Run(ctx, preflight.ThisHost(host.RouteConflicts), node)
		},
	}
}
