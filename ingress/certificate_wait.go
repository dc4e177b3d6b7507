package ingress

import (
	"context"
	"crypto/tls"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
)

// Caddy accepts connections as soon as it starts, and reads its certificates from storage in the
// background. A handshake that arrived in between would fail, and during an upgrade many connections
// are already queued. Such a handshake therefore waits for its certificate.

// certificateLoadTimeout is how long handshakes wait, counted from the start of the load.
const certificateLoadTimeout = 15 * time.Second

// certificateLoads tracks the domains whose certificates Caddy is reading from storage.
type certificateLoads struct {
	mu      sync.Mutex // guards the field below
	pending map[string]certificateLoad
}

// certificateLoad is the load of one domain's certificate.
type certificateLoad struct {
	deadline time.Time
	done     chan struct{} // closed when the load has succeeded or failed
}

// begin records that Caddy is about to read the certificates of the given domains.
func (l *certificateLoads) begin(now time.Time, domains []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, domain := range domains {
		load, found := l.pending[domain]
		if !found {
			load.done = make(chan struct{})
		}
		load.deadline = now.Add(certificateLoadTimeout)
		l.pending[domain] = load
	}
}

// end releases the handshakes that wait for a domain's certificate.
func (l *certificateLoads) end(domain string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if load, found := l.pending[domain]; found {
		close(load.done)
		delete(l.pending, domain)
	}
}

// fail records that a storage key could not be read. If the key belongs to a domain's certificate,
// handshakes for that domain stop waiting.
func (l *certificateLoads) fail(key string) {
	if strings.HasPrefix(key, certificatesPath) {
		l.end(domainOfFolder(path.Dir(key)))
	}
}

// await waits while Caddy is reading a domain's certificate.
func (l *certificateLoads) await(ctx context.Context, now time.Time, domain string) {
	l.mu.Lock()
	load, found := l.pending[domain]
	l.mu.Unlock()
	if !found {
		return
	}
	select {
	case <-load.done:
	case <-ctx.Done():
	case <-time.After(load.deadline.Sub(now)):
	}
}

// certificateWaiter is the Caddy module that delays a handshake until its certificate is loaded.
type certificateWaiter struct{ server *Server }

// CaddyModule implements caddy.Module.
func (w *certificateWaiter) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID: caddy.ModuleID(namespaceHandshake + w.server.options.Name), New: func() caddy.Module { return &certificateWaiter{server: w.server} },
	}
}

// Provision implements caddy.Provisioner. It subscribes to the event for a loaded certificate.
func (w *certificateWaiter) Provision(ctx caddy.Context) error {
	app, err := ctx.App("events")
	if err != nil {
		return fmt.Errorf("find events app: %w", err)
	}
	events, ok := app.(*caddyevents.App)
	if !ok {
		return fmt.Errorf("events app is a %T", app)
	}
	return events.On("cached_managed_cert", w)
}

// Handle implements caddyevents.Handler.
func (w *certificateWaiter) Handle(_ context.Context, event caddy.Event) error {
	domains, _ := event.Data["sans"].([]string)
	for _, domain := range domains {
		w.server.certificateLoads.end(domain)
	}
	return nil
}

// Match implements caddytls.ConnectionMatcher. Caddy calls it before it selects a certificate, and it
// matches every handshake. A caddytls.HandshakeContext would fit better, but Caddy 2.11 stores that
// module's error in a variable that all handshakes share, which is a data race.
func (w *certificateWaiter) Match(hello *tls.ClientHelloInfo) bool {
	s, domain := w.server, strings.ToLower(hello.ServerName)
	if _, parent, found := strings.Cut(domain, "."); found && s.table.Load().hosts[domain] == nil {
		domain = "*." + parent
	}
	s.certificateLoads.await(hello.Context(), s.options.Now(), domain)
	return true
}

var (
	_ caddy.Provisioner          = (*certificateWaiter)(nil)
	_ caddytls.ConnectionMatcher = (*certificateWaiter)(nil)
)
