package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/edgefeed"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// machine is a simulated host. Its data directory, engine and edge survive restarts of jacod.
type machine struct {
	world   *world
	name    string
	address netip.Addr
	dir     string
	engine  *simEngine
	edge    *edge
	memory  *memory
	disk    *disk
	isCopy  bool         // the machine was cloned from another one
	follow  bool         // follow_address
	skew    atomic.Int64 // clock offset in nanoseconds
	proc    fs.FS        // nil for a kernel without load statistics and uptime

	shuttingDown atomic.Bool // the machine is shutting down in an orderly way

	up   bool                      // jacod should be running
	node atomic.Pointer[node.Node] // the last process
	end  context.CancelFunc
	kill context.CancelFunc // makes the process's engine calls fail
	over chan error
}

// start starts jacod and restarts it whenever it exits, as systemd does.
func (m *machine) start() {
	ctx, end := context.WithCancel(context.Background())
	process, kill := context.WithCancel(context.Background())
	over := make(chan error, 1)
	m.up, m.end, m.kill, m.over = true, end, kill, over
	m.node.Store(m.jacod(process))
	go func() {
		for {
			err := m.node.Load().Run(ctx)
			if ctx.Err() != nil {
				over <- err
				return
			}
			m.world.say("%s: jacod exited: %v", m.name, err)
			sleep(ctx, restartTime)
			m.node.Store(m.jacod(process))
		}
	}()
}

// These ports stand in for the Unix sockets of jacod.
const (
	controlPort   = ":1"
	dashboardPort = ":2"
)

// restartTime is how long systemd waits before it starts jacod again.
const restartTime = 2 * time.Second

// jacod creates a node, whose engine calls work until the process context is canceled.
func (m *machine) jacod(process context.Context) *node.Node {
	settings := config.Default(m.name)
	settings.DataDir, settings.AdvertiseAddress, settings.Version = m.dir, m.address.String(), "devel"
	settings.FollowAddress = m.follow
	if m.isCopy { // a copy of the configuration would name the original's address
		settings.AdvertiseAddress = ""
	}
	settings.Socket, settings.Edge.Socket = filepath.Join(m.dir, "no.sock"), filepath.Join(m.dir, "no-edge.sock")
	at := func(_ context.Context, address string) (net.Listener, error) {
		return m.world.network.listen(m.address, address)
	}
	surroundings := node.Machine{
		Listen: at,
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return m.world.network.dial(ctx, m.address, address)
		},
		ListenSocket: func(ctx context.Context, path, _ string) (net.Listener, error) {
			if path == settings.Socket {
				return at(ctx, controlPort)
			}
			return at(ctx, dashboardPort)
		},
		Engine: func(_, cluster string) (node.Engine, error) {
			return &client{simEngine: m.engine, cluster: cluster, process: process}, nil
		},
		Edge: func(ctx context.Context, _ string) (edgefeed.Stream, error) { return m.edge.connect(ctx) },
		Certificates: func(ctx context.Context, _ string, _ rpc.StorageKeeper) error { // unused in the simulation
			<-ctx.Done()
			return nil
		},
		Archive: func(config backupstore.Config) backup.Archive {
			return saver{m.world.archive, m.engine, config}
		},
		Repositories: func(string) backupstore.Reader { return stateReader{m.world.archive} },
		Memory:       func(string) agent.LineFiles { return m.memory },
		Routes:       func(netip.Prefix) ([]string, error) { return nil, nil },
		Addresses:    func() ([]host.Address, error) { return []host.Address{{Interface: "eth0", Address: m.address}}, nil },
		Proc:         cmp.Or[fs.FS](m.proc, fstest.MapFS{}),
		Check:        func(context.Context, preflight.Node) []preflight.Finding { return nil },
		Disk:         atomicfile.Disk{Sync: m.disk.sync},
		LogDisk:      func() error { return m.disk.write(process) },
		Random:       rand.Float64,
		Retention:    m.world.retention,
		PollOnly:     true,

		ShuttingDown: func(context.Context) bool { return m.shuttingDown.Load() },
	}
	logger := slog.New(slog.NewTextHandler(&m.world.log, &slog.HandlerOptions{Level: slog.LevelInfo})).With("on", m.name)
	return node.New(settings, logger, m.clock, surroundings)
}

// clock returns the machine's time, including its skew.
func (m *machine) clock() time.Time { return time.Now().Add(time.Duration(m.skew.Load())) }

// stop stops jacod gracefully.
func (m *machine) stop() {
	m.disk.hang(false) // systemd would kill a jacod that waits for the disk
	m.end()
	if err := <-m.over; err != nil && !errors.Is(err, syscall.ENOSPC) { // the disk may be full
		m.world.fail("jacod on %s exited with %v", m.name, err)
	}
	m.kill()
	m.up = false
}

// crash stops jacod abruptly. Nothing that it sends while shutting down reaches other nodes.
func (m *machine) crash() {
	m.world.network.isolate(m.address, true)
	m.kill()
	m.end()
	<-m.over
	m.up = false
	m.world.network.isolate(m.address, false)
}

// powered reports whether the machine has power.
func (m *machine) powered() bool {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	return !m.engine.dark
}

// memory is an in-memory agent.LineFiles.
type memory struct {
	mu    sync.Mutex // guards the field below
	files map[string][]agent.SecretFile
}

var _ agent.LineFiles = (*memory)(nil)

func (m *memory) Put(replica string, files []agent.SecretFile) (paths []string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[replica] = files
	for i := range files {
		paths = append(paths, fmt.Sprintf("/memory/%s/%d", replica, i))
	}
	return paths, nil
}

func (m *memory) Remove(replica string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, replica)
	return nil
}

func (m *memory) Replicas() (all []string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for replica := range m.files {
		all = append(all, replica)
	}
	slices.Sort(all)
	return all, nil
}

func (m *memory) Read(replica string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.files[replica]) == 0 {
		return nil, nil
	}
	return m.files[replica][0].Data, nil
}
