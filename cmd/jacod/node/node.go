package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/dashboard"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	nodeaddress "github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/cmd/jacod/node/metrics"
	"github.com/jaco-sh/jaco/gitsync"
)

// Node is the daemon. It owns the ports and, once it belongs to a cluster, the member.
type Node struct {
	config     config.Config
	logger     *slog.Logger
	clock      func() time.Time
	control    *rpc.Server
	bootstraps chan bootstrapJob
	restoring  sync.Mutex             // allows one restore at a time
	member     atomic.Pointer[member] // nil until the node belongs to a cluster
	address    string                 // advertised host:port
	machine    Machine
	waits      *waitReporter
	// findings holds the preflight findings to report to other nodes. It is nil until the first
	// check.
	findings atomic.Pointer[string]
}

// New returns a Node. It does nothing until Run is called.
func New(config config.Config, logger *slog.Logger, clock func() time.Time, machine Machine) *Node {
	d := &Node{
		config: config, logger: logger, clock: clock, machine: machine,
		bootstraps: make(chan bootstrapJob), waits: newWaitReporter(logger),
	}
	d.control = rpc.NewServer(d, d)
	return d
}

// Run runs the node until ctx ends or an essential component fails.
func (d *Node) Run(ctx context.Context) error {
	unlock, err := datadir.Lock(d.config.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := datadir.CheckFormat(d.config.DataDir, d.config.Version); err != nil { // before any data is modified
		return err
	}
	if err := os.RemoveAll(stateDirectory(d.config.DataDir)); err != nil { // left by an earlier process
		return fmt.Errorf("remove a temporary copy of the cluster state: %w", err)
	}
	socket, err := d.machine.ListenSocket(ctx, d.config.Socket, d.config.Group)
	if err != nil {
		return err
	}
	unpublish, err := d.config.Publish()
	if err != nil {
		d.logger.Warn("jaco bootstrap check will not detect changes of the configuration", "error", err)
	}
	defer unpublish()
	webhook, err := d.newWebhook()
	if err != nil {
		socket.Close()
		return err
	}
	pages := dashboard.New(dashboardSource{d}, d.clock)
	defer context.AfterFunc(ctx, pages.Close)()
	handler := metrics.NewHandler(metrics.Deps{
		Sources: d.metricsSources(), Pages: pages, NotReady: d.notReady, Webhook: webhook,
	})

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return d.control.Serve(ctx, socket) })
	group.Go(func() error { return d.serveHTTP(ctx, "http_listen", d.config.HTTPListen, handler) })
	group.Go(func() error { return d.serveDashboard(ctx, pages) })
	if address := d.config.Webhook.Listen; address != "" {
		group.Go(func() error { return d.serveHTTP(ctx, "webhook.listen", address, onlyWebhook(webhook)) })
	}
	group.Go(func() error { return d.supervise(ctx) })
	group.Go(func() error {
		d.watchPreflight(ctx)
		return nil
	})
	if err := host.Notify(ctx, "READY=1"); err != nil {
		d.logger.Warn("cannot notify systemd", "error", err)
	}
	d.logger.Info("jacod started", "node", d.config.Name, "version", d.config.Version, "socket", d.config.Socket, "data", d.config.DataDir)
	group.Go(func() error {
		<-ctx.Done()
		if err := host.NotifyEnd(ctx); err != nil {
			d.logger.Warn("cannot notify systemd", "error", err)
		}
		return nil
	})
	err = group.Wait()
	d.logger.Info("jacod stopped")
	return err
}

// supervise runs the member, and reopens it when its raft log is replaced, as in a recovery.
func (d *Node) supervise(ctx context.Context) error {
	err := d.runFirst(ctx)
	for ctx.Err() == nil && (errors.Is(err, errReopen) || errors.Is(err, consensus.ErrReplaced)) {
		d.logger.Info("reopening the raft log and the stores; containers keep running", "reason", err)
		var info datadir.Membership
		if info, err = datadir.LoadMembership(d.config.DataDir); err == nil {
			err = d.runMember(ctx, info)
		}
	}
	return err
}

// runFirst runs the process's first member. If the node belongs to no cluster, it first waits for
// an init, join or restore request.
func (d *Node) runFirst(ctx context.Context) error {
	info, err := datadir.LoadMembership(d.config.DataDir)
	switch {
	case err == nil:
		// A crash between the last two steps of init leaves the init marker behind. Remove it, so
		// that the member's data is not later mistaken for an unfinished init.
		if err := datadir.EndInit(d.config.DataDir); err != nil {
			return err
		}
		return d.runMember(ctx, info)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	d.logger.Info("this node is not in a cluster yet; waiting for jaco bootstrap init, join or restore")
	for {
		select {
		case <-ctx.Done():
			return nil
		case job := <-d.bootstraps:
			run, err := job.start(ctx)
			job.done <- err
			if err == nil {
				return run()
			}
		}
	}
}

// errStarting is returned for requests that arrive before the member is open.
var errStarting = errors.New("this node is starting: try again in a moment")

// checkNoCluster returns an error if this node already belongs to a cluster.
func (d *Node) checkNoCluster() error {
	if m := d.member.Load(); m != nil {
		return fmt.Errorf("this node already belongs to cluster %s", m.info.Cluster)
	}
	if why := d.control.Absent(); !errors.Is(why, rpc.ErrNotInitialized) {
		return fmt.Errorf("this node already belongs to a cluster: %w", cmp.Or(why, errStarting))
	}
	return nil
}

// runMember waits for the control port, and then opens and runs the member.
func (d *Node) runMember(ctx context.Context, info datadir.Membership) error {
	d.control.Starting(errStarting)
	port, err := d.waits.open(ctx, "the control port", func(ctx context.Context) (net.Listener, error) {
		port, err := rpc.OpenPort(ctx, d.config.Listen, d.machine.Listen)
		if err != nil {
			d.control.Starting(fmt.Errorf("this node is starting and will keep retrying: %w", err))
		}
		return port, err
	})
	if err != nil {
		return ignoreContextError(ctx, err)
	}
	m, err := d.openMember(info, port)
	if err != nil {
		return err
	}
	m.recovery.continuity = continuity{} // the cluster may have been recovered while this node was down
	d.attach(m)
	return m.Run(ctx)
}

// ignoreContextError returns err, or nil if err was caused by the end of ctx.
func ignoreContextError(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// beginBootstrap prepares for an init, join or restore. It sets the node's address and runs
// the preflight checks. Then it opens the control port, so that the new member is reachable, calls
// check unless that is nil, and marks the data directory as unfinished.
//
// The returned notes are warnings for the operator. The caller must pass its result through undo,
// which reverts all changes if that result is an error.
func (d *Node) beginBootstrap(ctx context.Context, address netip.Addr, check func() error) (port net.Listener, notes []string, undo func(error) error, err error) {
	d.address = nodeaddress.ControlPort(d.config, address).String()
	notes, err = d.requirePreflight(ctx, address)
	if err == nil {
		port, err = rpc.OpenPort(ctx, d.config.Listen, d.machine.Listen)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	if check != nil {
		err = check()
	}
	if err == nil {
		err = datadir.BeginInit(d.config.DataDir)
	}
	if err != nil {
		_ = port.Close() // err is the more useful error
		return nil, nil, nil, err
	}
	return port, notes, func(err error) error {
		if err != nil {
			err = errors.Join(err, datadir.AbandonInit(d.config.DataDir))
			_ = port.Close() // the member may have closed it already
		}
		return err
	}, nil
}

// bootstrapJob passes an init, join or restore to the goroutine that owns the member.
type bootstrapJob struct {
	// start makes this node a member of a cluster. Its result run returns when that member stops.
	start func(context.Context) (run func() error, err error)
	done  chan error
}

// submit runs a bootstrapJob, and returns the error of start. The context limits only the wait for the
// job to start: a job that has started always runs to success or failure.
func (d *Node) submit(ctx context.Context, start func(context.Context) (run func() error, err error)) error {
	job := bootstrapJob{start: start, done: make(chan error, 1)}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case d.bootstraps <- job:
		return <-job.done
	}
}

func (d *Node) attach(m *member) {
	d.member.Store(m)
	d.control.Attach(m.api, m.api, m.tokens, m.secrets)
}

// Status returns the data for `jaco status`, or nil if the node belongs to no cluster.
func (d *Node) Status() *status.Status {
	m := d.member.Load()
	if m == nil {
		return nil
	}
	return m.api.Status()
}

// Export writes a bundle for verifying the cluster's history offline.
func (d *Node) Export(ctx context.Context, w io.Writer) error {
	m := d.member.Load()
	if m == nil {
		return rpc.ErrNotInitialized
	}
	return m.api.Export(ctx, w)
}

// IssueToken issues a token, like an operator's request on the socket.
func (d *Node) IssueToken(ctx context.Context, operator string, kind cluster.TokenKind, ttl time.Duration) (*rpc.IssuedToken, error) {
	m := d.member.Load()
	if m == nil {
		return nil, rpc.ErrNotInitialized
	}
	return m.tokens.IssueToken(ctx, operator, rpc.TokenRequest{Kind: kind, TTL: ttl})
}

// Recover makes this node the cluster's only voter, like an operator's request on the socket.
func (d *Node) Recover(ctx context.Context, operator string, request *rpc.RecoverRequest) (*rpc.RecoverResult, error) {
	m := d.member.Load()
	if m == nil {
		return nil, rpc.ErrNotInitialized
	}
	return m.api.Recover(ctx, operator, request)
}

// repairs returns the number of mesh and firewall repairs that this process has recorded.
func (d *Node) repairs() uint64 {
	m := d.member.Load()
	if m == nil {
		return 0
	}
	return m.feed.RepairCount()
}

// notReady returns why this node cannot run replicas, or "".
func (d *Node) notReady() string {
	m := d.member.Load()
	if m == nil {
		if why := d.control.Absent(); why != nil {
			return why.Error()
		}
		return errStarting.Error()
	}
	return m.notReady()
}

// serveHTTP serves HTTP on an address as soon as the port can be opened. The rest of the node does
// not wait for the port. The parameter setting is the address's key in jacod.yaml, for messages.
func (d *Node) serveHTTP(ctx context.Context, setting, address string, handler http.Handler) error {
	listener, err := d.waits.open(ctx, setting, d.listen(setting, address))
	if err != nil {
		return ignoreContextError(ctx, err)
	}
	return metrics.Serve(ctx, listener, handler, d.logger)
}

// newWebhook returns the webhook handler. Without a configured secret, it refuses all requests.
func (d *Node) newWebhook() (http.Handler, error) {
	var secrets []gitsync.WebhookSecret
	if file := d.config.Webhook.SecretFile; file != "" {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("webhook.secret_file: %w", err)
		}
		if secrets, err = gitsync.ParseWebhookSecrets(data); err != nil {
			return nil, fmt.Errorf("webhook.secret_file: %s: %w", file, err)
		}
	}
	poke := func() {
		if m := d.member.Load(); m != nil {
			m.repo.Poke()
		}
	}
	webhook := gitsync.NewWebhook(func(ctx context.Context) ([]gitsync.WebhookSecret, error) {
		shared, err := d.clusterWebhookSecrets(ctx)
		if err != nil {
			d.logger.Warn("cannot read ingress.webhook_secret of cluster.yaml", "error", err)
			if len(secrets) == 0 {
				return nil, err
			}
		}
		return slices.Concat(secrets, shared), nil
	}, poke, d.clock)
	webhook.Logger = d.logger
	return webhook, nil
}

// clusterWebhookSecrets returns the secrets in ingress.webhook_secret of cluster.yaml, if any.
func (d *Node) clusterWebhookSecrets(ctx context.Context) ([]gitsync.WebhookSecret, error) {
	m := d.member.Load()
	if m == nil {
		return nil, nil
	}
	view := m.verifier.View()
	if view == nil || view.Cluster.Ingress == nil || view.Cluster.Ingress.WebhookSecret == "" {
		return nil, nil
	}
	data, err := m.secrets.Secret(ctx, view.Cluster.Ingress.WebhookSecret)
	if err != nil {
		return nil, err
	}
	return gitsync.ParseWebhookSecrets(data)
}

// onlyWebhook returns a handler that serves only the webhook, for a port that is exposed to the
// network.
func onlyWebhook(webhook http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/webhook", webhook)
	return mux
}
