package node

import (
	"context"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/tmpfs"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/edgefeed"
	"github.com/jaco-sh/jaco/cmd/jacod/node/resources"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// Engine is the container engine interface that a node needs.
type Engine interface {
	engine.Engine
	engine.Images
	engine.Digests
	engine.DataEngine
	engine.Inspector
	engine.SyncMarks
	engine.DirectoryOpener
	// HostPaths returns the checks of the host's paths. They remember mount points in a directory.
	HostPaths(directory string) engine.HostPaths
	Close() error
}

// Machine holds a node's dependencies outside its process and data directory. Tests and simulators
// replace them.
type Machine struct {
	// Listen opens a TCP port. Dial connects to another node.
	Listen func(ctx context.Context, address string) (net.Listener, error)
	Dial   rpc.Dial
	// ListenSocket opens a Unix socket. If group is not empty, its members may connect too.
	ListenSocket func(ctx context.Context, path, group string) (net.Listener, error)
	// Engine returns a client for the engine at address that manages one cluster's containers.
	Engine func(address, cluster string) (Engine, error)
	// Edge connects to the node's edge.
	Edge func(ctx context.Context, socket string) (edgefeed.Stream, error)
	// Certificates answers the edge's certificate storage requests until ctx ends or the edge
	// disconnects.
	Certificates func(ctx context.Context, socket string, keeper rpc.StorageKeeper) error
	// Archive returns the store for backups.
	Archive func(backupstore.Config) backup.Archive
	// Repositories returns the reader for `jaco bootstrap restore`, with its caches in a directory.
	Repositories func(directory string) backupstore.Reader
	// Memory returns a file store at path that is kept in memory and never written to disk.
	Memory func(path string) agent.LineFiles
	// Routes lists the host routes that overlap a prefix, except JACO's own.
	Routes func(netip.Prefix) ([]string, error)
	// Addresses lists the addresses of the interfaces that are up.
	Addresses func() ([]host.Address, error)
	// Proc is the /proc file system, for the machine's load and uptime.
	Proc fs.FS
	// Check runs the preflight checks.
	Check func(context.Context, preflight.Node) []preflight.Finding
	// Disk is the file system that the trust store writes to.
	Disk atomicfile.Disk
	// LogDisk is consensus.Config.Disk.
	LogDisk func() error
	// Reserve returns the disk reserve in a data directory. If it is nil, no space is reserved.
	Reserve func(directory string) resources.Reserve
	// Process describes the running jacod for self-upgrades, and Replace ends it so that another
	// version can take over. If Process is nil, the node does not upgrade itself.
	Process *upgrade.Process
	Replace func()
	// ShuttingDown reports whether the whole machine is shutting down, and not just jacod.
	ShuttingDown func(context.Context) bool
	// Random returns a number in [0, 1) for the jitter of retries. It must be safe for concurrent use.
	Random func() float64
	// Retention sets how much evidence stays in the state while this node leads. The zero value means
	// cluster.DefaultRetention.
	Retention cluster.Retention
	// PollOnly is set if file change notifications are unavailable.
	PollOnly bool
}

// ThisMachine returns the Machine for the real host.
func ThisMachine() Machine {
	return Machine{
		Listen: func(ctx context.Context, address string) (net.Listener, error) {
			return new(net.ListenConfig).Listen(ctx, "tcp", address)
		},
		Dial: new(net.Dialer).DialContext, ListenSocket: host.ListenSocket,
		Engine:       func(address, cluster string) (Engine, error) { return docker.New(address, cluster) },
		Edge:         edgefeed.Dial,
		Certificates: rpc.ServeStorage,
		Archive:      backupstore.NewForAgent,
		Repositories: backupstore.NewReader,
		Memory:       func(path string) agent.LineFiles { return tmpfs.New(path) },
		Reserve:      func(directory string) resources.Reserve { return datadir.Reserve{Directory: directory} },
		Random:       rand.Float64,
		Routes:       host.RouteConflicts, Addresses: host.Addresses, Proc: os.DirFS("/proc"), ShuttingDown: host.MachineStops,
		Check: func(ctx context.Context, node preflight.Node) []preflight.Finding {
			return preflight.Run(ctx, preflight.ThisHost(host.RouteConflicts), node)
		},
	}
}
