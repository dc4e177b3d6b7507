package ingress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddypki"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// retryInterval is the delay before Caddy is loaded again after a failure. A port that was in use
// may be free by then.
const retryInterval = 5 * time.Second

// settleDelay is how long new connections are withheld from Caddy before a reload. During the
// delay, clients that are already connected can send their first request, which takes two round
// trips with TLS 1.3.
const settleDelay = 300 * time.Millisecond

// Server is the ingress of one node.
type Server struct {
	options          Options
	observes         bool
	table            atomic.Pointer[table]
	sockets          *sockets
	limits           *limits
	holder           *holder
	rateLimiter      rateLimiter
	compressor       *compressor
	oidc             oidcLogin
	caddyStorage     *caddyStorage
	retries          *retries
	unreached        *unreached
	readiness        *Readiness
	basic            *basicAuth
	certificateLoads certificateLoads
	draining         atomic.Bool   // close each connection after its next response
	changed          chan struct{} // capacity 1; wakes Run to apply a new plan or due retries
	idle             chan struct{} // capacity 1; signals that a departing backend has become idle
	failures         failureCounter
	hasResponses     atomic.Bool   // responded was signalled since TakeResponses
	responded        chan struct{} // capacity 1; see Responded

	mu                  sync.Mutex // guards the fields below
	backends            map[backendKey]*backend
	swept               int   // len(backends) after the last sweep
	configured          bool  // Set has been called
	paused              error // see Pause
	config              Config
	plan                Plan          // derived from s.config
	routeConflicts      error         // why some routes in s.config are not served
	status              Status        // result of Run's last attempt to apply s.plan
	statusChanged       wait.Signal   // broadcast when status changes
	loadingApps         apps          // apps of the Caddy configuration being loaded
	loadingCertificates []Certificate // certificates for that configuration's certificateLoader
}

// New returns a Server with no routes. It registers modules in Caddy's process-wide registry, from
// which they cannot be removed.
func New(options Options) (*Server, error) {
	options, err := options.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Server{
		options: options, changed: make(chan struct{}, 1), idle: make(chan struct{}, 1),
		responded: make(chan struct{}, 1), backends: map[backendKey]*backend{},
	}
	s.limits, s.basic = newLimits(s), newBasicAuth(s)
	s.holder = &holder{limit: int64(options.Connections / holdDivisor), now: options.Now}
	s.rateLimiter.now, s.compressor = options.Now, newCompressor(max(options.Connections/encoderDivisor, 1))
	s.sockets = &sockets{
		host: options.Host, admit: s.limits.admit, isProxied: s.sendsProxyHeader, admitProxied: s.admitProxied,
		inherited: options.Inherited, open: map[uint16]*socket{},
	}
	s.observes = options.AccessLog || options.Metrics != nil
	if s.options.Metrics == nil {
		s.options.Metrics = discard{}
	}
	s.certificateLoads.pending = map[string]certificateLoad{}
	s.caddyStorage, s.retries = newCaddyStorage(s), newRetries(s)
	s.unreached = newUnreached(s)
	s.readiness = newReadiness(s)
	s.oidc = newOIDCLogin(s)
	s.table.Store(newTable(Config{}, &table{}, nil, time.Time{}))
	if err := s.register(); err != nil {
		return nil, err
	}
	return s, nil
}

// Set replaces the configuration. The new routes apply to all requests that arrive after Set
// returns. Run updates listeners and certificates asynchronously. The caller must not modify config
// afterwards.
func (s *Server) Set(ctx context.Context, config Config) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("set ingress: %w", err)
	}
	conflicts := s.addBuiltinRoutes(&config)
	plan := NewPlan(config)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.routeConflicts = conflicts
	s.basic.files.want(config.PasswordFiles)
	before := s.table.Load()
	next := newTable(config, before, s.backends, s.options.Now())
	s.oidc.configure(&config, next)
	s.table.Store(next)
	s.configured, s.config, s.plan = true, config, plan
	before.releaseReplaced()
	s.holder.changed.Broadcast()
	if len(s.backends) > 2*s.swept+sweepSlack {
		s.sweepLocked(next)
	}
	wait.Wake(s.changed)
	return nil
}

// Pause closes all ports, until it is called with nil. The reason becomes the problem in Status.
func (s *Server) Pause(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errorText(reason) != errorText(s.paused) {
		s.paused = reason
		wait.Wake(s.changed)
	}
}

// sweepSlack decides when unused backends are removed: when the number of all backends exceeds
// twice the number after the last sweep, plus sweepSlack. Sweeping on every Set would cost more
// than building the routing table.
const sweepSlack = 1024

// sweepLocked removes backends that belong to no route and have nothing in flight.
func (s *Server) sweepLocked(t *table) {
	live := t.live(s.config, s.backends)
	for key, b := range s.backends {
		if b.active.Load() > 0 {
			live[key] = b
		}
	}
	s.backends, s.swept = live, len(live)
}

// Run starts Caddy and keeps it in sync with the latest Set until ctx is done.
func (s *Server) Run(ctx context.Context) error {
	defer s.disconnectAll()
	var retrying sync.WaitGroup
	defer retrying.Wait()
	retrying.Go(func() { s.retries.run(ctx) })
	retrying.Go(func() { s.unreached.run(ctx) })
	retrying.Go(func() { s.readiness.run(ctx) })
	retrying.Go(func() { s.basic.files.run(ctx) })
	retrying.Go(func() { s.oidc.Run(ctx) })
	stalledCheck := time.NewTicker(minCheckInterval)
	defer stalledCheck.Stop()
	loop := applier{server: s}
	for {
		s.mu.Lock()
		plan, certificates, problem, configured := s.plan, s.config.Certificates, s.routeConflicts, s.configured
		if s.paused != nil {
			plan, problem = Plan{}, s.paused
		}
		s.mu.Unlock()
		err := loop.apply(ctx, plan, certificates)
		if configured {
			s.sockets.closeInherited()
		}
		s.setStatus(errors.Join(err, problem))
		var retry <-chan time.Time
		switch {
		case err != nil:
			s.options.Log.Error("cannot fully apply the ingress configuration; will retry", "error", err)
			retry = time.After(retryInterval)
		case !loop.renewal.IsZero():
			retry = time.After(loop.renewal.Sub(s.options.Now()))
		}
		for waiting := true; waiting; {
			select {
			case <-ctx.Done():
				s.holder.close()
				return loop.shutdown(ctx)
			case <-s.changed:
				waiting = false
			case <-retry:
				waiting = false
			case <-stalledCheck.C:
				waiting = !loop.dropEarlyCertificates(ctx) && !loop.queueStalled()
			}
		}
	}
}

// disconnectAll closes the idle connections to all replicas.
func (s *Server) disconnectAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.backends {
		b.disconnect()
	}
}

// Close closes a replica's tunnels and returns their number. WebSocket clients receive a close
// frame. Ordinary requests in flight are not affected.
func (s *Server) Close(replica string) int {
	return s.closeTunnels(func(b *backend) bool { return b.replica == replica })
}

func (s *Server) closeTunnels(of func(*backend) bool) int {
	s.mu.Lock()
	var all []*tunnel
	for _, b := range s.backends {
		if !of(b) {
			continue
		}
		b.mu.Lock()
		for t := range b.tunnels {
			all = append(all, t)
		}
		b.mu.Unlock()
	}
	s.mu.Unlock()
	for _, t := range all {
		t.end()
	}
	return len(all)
}

// apps holds the Caddy apps that the Server calls while a configuration is running.
type apps struct {
	tls       *caddytls.TLS
	authority *caddypki.CA // nil if no route uses tls: internal
}

// recordApps stores the apps of the configuration that Caddy is loading.
func (s *Server) recordApps(ctx caddy.Context) error {
	app, err := ctx.App("tls")
	if err != nil {
		return fmt.Errorf("find tls app: %w", err)
	}
	found, ok := app.(*caddytls.TLS)
	if !ok {
		return fmt.Errorf("tls app is a %T", app)
	}
	authority, err := authorityOf(ctx)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.loadingApps = apps{found, authority}
	s.mu.Unlock()
	return nil
}

// applier applies plans to Caddy. Only Run's goroutine uses it.
type applier struct {
	server  *Server
	running bool
	current Plan
	apps    apps
	// certificates are the user-supplied certificates that Caddy has loaded.
	certificates []Certificate
	// renewal is when Caddy must be reloaded to renew the internal CA, or zero for never.
	renewal time.Time
}

// apply makes Caddy serve a plan. It reloads Caddy only if the running configuration cannot satisfy
// the plan. If some ports cannot be opened, apply serves the rest of the plan and still returns the
// error.
func (a *applier) apply(ctx context.Context, plan Plan, certificates []Certificate) error {
	s := a.server
	lost, err := s.sockets.require(ctx, plan.ports(s.options))
	if plan = plan.without(lost, s.options); plan.Empty() {
		return errors.Join(err, a.stop())
	}
	if a.running && plan.Extends(a.current) && !a.renewalDue() {
		return errors.Join(err, a.manage(plan))
	}
	s.retries.forget(missing(a.current.Auto, plan.Auto))
	if loadErr := a.load(ctx, plan, certificates); loadErr != nil {
		s.sockets.closeExcept(a.current.ports(s.options))
		return errors.Join(err, loadErr)
	}
	s.sockets.closeExcept(plan.ports(s.options))
	return err
}

// load loads a complete configuration into Caddy. If Caddy rejects the new configuration, the
// previous configuration keeps running.
func (a *applier) load(ctx context.Context, plan Plan, certificates []Certificate) error {
	s := a.server
	opened, keyErr := s.decryptAccountKey(ctx, plan)
	if keyErr != nil {
		if plan = opened; a.running && plan.Extends(a.current) && !a.renewalDue() { // already running without the account key
			return errors.Join(keyErr, a.manage(plan))
		}
	}
	config, err := Render(s.options, opened)
	if err != nil {
		return err
	}
	unlock, err := s.prepareAuthority(ctx, plan)
	if err != nil {
		return err
	}
	defer unlock()
	s.certificateLoads.begin(s.options.Now(), missing(plan.managed(), a.current.managed()))
	s.sockets.pause()
	if a.running {
		wait.Sleep(ctx, settleDelay) // if ctx is done, Run is about to stop Caddy
	}
	if rest := withoutChangedDomains(a.certificates, certificates); a.running && len(rest) < len(certificates) {
		err = a.loadWith(config, rest)
	}
	if err == nil {
		err = a.loadWith(config, certificates)
	}
	s.sockets.resume(err == nil)
	if err != nil {
		return fmt.Errorf("load caddy: %w", err)
	}
	a.running, a.current, a.renewal = true, plan, nextRenewal(a.apps.authority, s.options.Now())
	s.options.Log.Info("ingress listening", "http", plan.HTTP, "https", plan.HTTPS, "tcp", plan.Streams)
	return keyErr
}

// loadWith loads a Caddy configuration together with the given user-supplied certificates.
func (a *applier) loadWith(config []byte, certificates []Certificate) error {
	s := a.server
	s.mu.Lock()
	s.loadingCertificates, s.loadingApps = certificates, apps{}
	s.mu.Unlock()
	if err := caddy.Load(config, true); err != nil {
		return err //nolint:wrapcheck // the caller wraps it
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	a.apps, a.certificates = s.loadingApps, certificates
	return nil
}

// renewalDue reports whether Caddy must be reloaded now to renew the internal CA.
func (a *applier) renewalDue() bool {
	return !a.renewal.IsZero() && !a.server.options.Now().Before(a.renewal)
}

// manage asks the running Caddy to obtain certificates for new names and for names that are due for
// a retry. It does not reload Caddy.
func (a *applier) manage(plan Plan) error {
	due := slices.DeleteFunc(a.server.retries.takeReady(), func(name string) bool { return !plan.certifies(name) })
	a.server.certificateLoads.begin(a.server.options.Now(), missing(plan.Auto, a.current.Auto))
	if added := append(missing(plan.Auto, a.current.Auto), due...); len(added) > 0 {
		names := make(map[string]struct{}, len(added))
		for _, name := range added {
			names[name] = struct{}{}
		}
		if err := a.apps.tls.Manage(names); err != nil {
			return fmt.Errorf("manage certificates: %w", err)
		}
	}
	a.current = plan
	return nil
}

// queueStalled queues certificate orders for domains that have neither a certificate nor a
// scheduled retry. It reports whether it queued any order.
func (a *applier) queueStalled() bool {
	if !a.running {
		return false
	}
	found := false
	for _, name := range slices.Concat(a.current.Auto, a.current.Internal) {
		has := slices.ContainsFunc(caddytls.AllMatchingCertificates(name), func(c certmagic.Certificate) bool { return slices.Contains(c.Names, name) })
		found = a.server.retries.checkStalled(name, has) || found
	}
	return found
}

// stop stops Caddy and closes the listeners. Requests in flight continue.
func (a *applier) stop() error {
	defer a.server.sockets.closeExcept(nil)
	if !a.running {
		return nil
	}
	*a = applier{server: a.server}
	if err := caddy.Stop(); err != nil {
		return fmt.Errorf("stop caddy: %w", err)
	}
	return nil
}
