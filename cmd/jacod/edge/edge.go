package edge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/ingress"
	"github.com/jaco-sh/jaco/ingress/storage"
	"github.com/jaco-sh/jaco/mesh"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// Files in the edge's subdirectory of the data directory.
const (
	lockFile = "lock"
	keyFile  = "wireguard.key"
)

// process is a running edge.
type process struct {
	name    string // node name when the edge started
	dataDir string
	mesh    *mesh.Mesh
	keys    keyRotator
	store   *store
	last    *edgestate.State // state in effect, or nil; used only by Feed after startup
	logger  *slog.Logger
	// link carries certificate storage requests to jacod. certificates is the certmagic storage
	// built on it.
	link         *rpc.StorageLink
	certificates *storage.Storage
	ingress      *nodeIngress
	// isUpgrade is true if this process has replaced another version and inherited its ports.
	isUpgrade bool
}

var _ rpc.EdgeHandler = (*process)(nil)

// Run runs the edge until ctx is done or a fatal error occurs. It leaves the kernel's network
// configuration and the Docker networks in place.
func Run(ctx context.Context, config config.Config, logger *slog.Logger) (err error) {
	inherited := inheritedFiles()
	directory, held, err := lock(config.DataDir, inherited[lockName])
	if err != nil {
		return err
	}
	defer func() {
		if replaced(ctx) {
			leaveOpen(lockName, held, logger)
		}
		held.Close()
	}()
	key, err := wireguard.LoadKey(filepath.Join(directory, keyFile))
	if err != nil {
		return err
	}
	store := newStore(directory, logger)
	machine, err := newFacilities(config, dnsHandover(ctx, inherited, logger), logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, machine.close()) }()
	listener, err := host.ListenSocket(ctx, config.Edge.Socket, "")
	if err != nil {
		return fmt.Errorf("edge.socket: %w", err)
	}
	local := mesh.Local{
		Interface: config.WireGuard.Interface, Mode: wireguard.Mode(config.WireGuard.Mode),
		Key: key, Port: config.WireGuard.Port, MTU: config.WireGuard.MTU,
	}
	deps := machine.deps()
	deps.Keep, deps.Clock, deps.Logger = store.saveMemory, time.Now, logger
	e := &process{name: config.Name, dataDir: config.DataDir, store: store, logger: logger, link: rpc.NewStorageLink()}
	if err := e.openIngress(ctx, directory, config, portsOf(inherited)); err != nil {
		return errors.Join(err, listener.Close())
	}
	deps.PauseIngress = e.ingress.setPaused
	e.mesh = mesh.New(deps, mesh.Config{
		Local: local, PublicKey: key.Public(), Mode: likelyMode(local.Mode, local.Interface),
		Version: config.Version, PID: os.Getpid(), Memory: store.memory(),
	})
	e.keys = keyRotator{directory: directory, setKey: e.mesh.SetKey}
	if err := e.resume(ctx); err != nil {
		return errors.Join(err, listener.Close())
	}
	e.isUpgrade = inherited[lockName] != nil
	if !e.isUpgrade { // an upgrade misses no change
		e.ingress.server.Readiness().MarkStale()
	}
	return e.serve(ctx, listener, config.Edge.Socket)
}

// openIngress creates the ingress and its certificate storage. The map ports holds the listening
// sockets that the previous version left open, and the ingress takes them over. On an upgrade, the
// ingress passes its sockets on to the next version.
func (e *process) openIngress(ctx context.Context, directory string, config config.Config, ports map[uint16]*os.File) (err error) {
	if e.certificates, err = OpenCertificates(directory, config.DataDir, e.link, e.logger); err != nil {
		return err
	}
	options, err := ingressOptions(config, e.certificates, e.link, e.logger)
	if err != nil {
		return err
	}
	jacod := linkBackend{e.link}
	options.Inherited, options.Leave = ports, func(port uint16, file *os.File) {
		if replaced(ctx) {
			leaveOpen(strconv.Itoa(int(port)), file, e.logger)
		}
	}
	logger := e.logger.With("component", "certificates")
	kept, err := openSecretCache(filepath.Join(directory, ownDirectory), config.DataDir, logger)
	if err != nil {
		return err
	}
	if options.Passwords, err = openPasswordSource(jacod, directory, config.DataDir, logger); err != nil {
		return err
	}
	if options.OIDCCache, err = openSecretCache(filepath.Join(directory, oidcDirectory), config.DataDir, logger); err != nil {
		return err
	}
	e.ingress, err = newNodeIngress(options, ingress.NewOwnCertificates(jacod.ownCertificate, kept, logger))
	return err
}

// resume applies the state that was saved on disk, if there is one.
func (e *process) resume(ctx context.Context) error {
	state := e.store.state()
	if state == nil {
		return nil
	}
	e.logger.Info("resuming from the saved state", "index", state.Index)
	return e.apply(ctx, state)
}

// apply passes a new state to the ingress and the mesh. Request routing and DNS change immediately.
// Everything else converges in the background.
func (e *process) apply(ctx context.Context, state *edgestate.State) error {
	if err := e.ingress.apply(ctx, state); err != nil {
		return err
	}
	if err := e.keys.follow(state); err != nil { // the current key still works
		e.logger.Warn("cannot bind the WireGuard key to this node's address", "error", err)
	}
	e.mesh.Update(state)
	e.last = state
	return nil
}

// serve runs all components until the context ending is done. The ingress stops first, because its
// requests in flight depend on the other components.
func (e *process) serve(ending context.Context, listener net.Listener, socket string) error {
	ctx, end := context.WithCancel(context.WithoutCancel(ending))
	defer end()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return e.mesh.Run(ctx) })
	group.Go(func() error { return rpc.ServeEdge(ctx, listener, e, e.link, e.logger) })
	group.Go(func() error { return e.openRoutePorts(ctx) })
	group.Go(func() error { return e.store.run(ctx) })
	group.Go(func() error { return e.certificates.Run(ctx) })
	group.Go(func() error {
		defer end()
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		defer context.AfterFunc(ending, func() { stop(context.Cause(ending)) })()
		if e.isUpgrade {
			awaitTunnels(ctx, e.mesh)
		}
		return e.ingress.run(ctx)
	})
	if err := host.Notify(ctx, "READY=1"); err != nil {
		e.logger.Warn("cannot notify systemd", "error", err)
	}
	e.logger.Info("edge started", "node", e.name, "socket", socket)
	group.Go(func() error {
		select {
		case <-ending.Done():
		case <-ctx.Done():
		}
		if err := host.NotifyEnd(ending); err != nil {
			e.logger.Warn("cannot notify systemd", "error", err)
		}
		return nil
	})
	err := group.Wait()
	e.logger.Info("edge stopped; the firewall and the bridges remain in place")
	return err
}

// Feed implements rpc.EdgeHandler.
func (e *process) Feed(ctx context.Context, states <-chan *edgestate.State, reports func(*edgestate.Report) error) error {
	var kept *edgestate.State // summary of the state in effect; only the first report includes it, so that jacod can continue from that state
	if e.last != nil {
		kept = e.last.Summary()
	}
	server := e.ingress.server
	server.TakeResponses() // discard the totals, which may be hours old
	var responses traffic.Sample
	var sampleDue <-chan time.Time // nil until the ingress records a response
	for {
		changed, served, opened := e.mesh.Changed(), server.Changed(), e.ingress.own.Changed()
		busy, left := e.ingress.departures.Busy()
		report := e.mesh.Report()
		report.Busy, report.EnforcesLogins = busy, true
		report.Ingress, report.Ending = e.ingress.status(), e.ingress.own.Ending(time.Now())
		report.ResumedFrom, kept = kept, nil
		report.Responses, responses = responses, nil
		if err := reports(report); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case state := <-states:
			if err := e.checkNode(state.Node); err != nil {
				return err
			}
			if err := e.apply(ctx, state); err != nil {
				return err
			}
			e.store.queueState(state) // written asynchronously
		case <-changed:
		case <-served:
		case <-opened:
		case <-left:
		case <-server.Responded():
			sampleDue = time.After(server.SampleInterval())
		case <-sampleDue:
			responses, sampleDue = server.TakeResponses(), nil
		}
	}
}

// checkNode returns an error if a state is for another node. The node may have joined a cluster under another name
// since the edge started, so the stored name counts too.
func (e *process) checkNode(name string) error {
	if name == e.name || e.last != nil && name == e.last.Node {
		return nil
	}
	if member, err := datadir.LoadMembership(e.dataDir); err == nil && name == member.Node {
		return nil
	}
	return fmt.Errorf("this is the edge of %s, not of %s: check data_dir and edge.socket in jacod.yaml", e.name, name)
}

// lock creates the edge's directory and locks it exclusively until the returned file is closed. The
// parameter held is the lock file inherited from the previous version, or nil.
func lock(dataDir string, held *os.File) (directory string, file *os.File, err error) {
	// jacod manages the mode of the data directory. The edge's subdirectory is for root only.
	if err := os.MkdirAll(dataDir, 0o711); err != nil {
		return "", nil, fmt.Errorf("create data directory: %w", err)
	}
	directory = filepath.Join(dataDir, datadir.EdgeDirectory)
	if err := os.Mkdir(directory, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", nil, fmt.Errorf("create the edge's directory: %w", err)
	}
	if held != nil {
		return directory, held, nil
	}
	file, err = os.OpenFile(filepath.Join(directory, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return "", nil, fmt.Errorf("open the edge's directory: %w", err)
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer file.Close()
		return "", nil, fmt.Errorf("%s: %w: %w", directory, errAlreadyRunning, err)
	}
	return directory, file, nil
}

// errAlreadyRunning is returned by lock if another process holds the lock.
var errAlreadyRunning = errors.New("another jacod edge is using this directory")
