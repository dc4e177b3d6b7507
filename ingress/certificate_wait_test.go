package ingress

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/desired"
)

// gatedStorage delays the reads of certificates until its gate is closed.
type gatedStorage struct {
	certmagic.Storage
	gate chan struct{}
}

func (s gatedStorage) Load(ctx context.Context, key string) ([]byte, error) {
	if strings.HasPrefix(key, certificatesPath) {
		select {
		case <-s.gate:
		case <-ctx.Done():
		}
	}
	return s.Storage.Load(ctx, key)
}

func (w *testServer) handshake(name string) error {
	// The timeout is shorter than certificateLoadTimeout, so a handshake that is never released fails.
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: waitTimeout}, "tcp", w.https, &tls.Config{ServerName: name, InsecureSkipVerify: true})
	if err == nil {
		conn.Close()
	}
	return err
}

// After a restart or an upgrade, a handshake waits until the stored certificate is loaded.
func TestHandshakeWaitsForStoredCertificate(t *testing.T) {
	web := replica(t, "web", identify("web"))
	config := Config{Routes: []Route{plain("a.internal", "/", web), plain("*.b.internal", "/", web), plain("new.example", "/", web)}, ACME: ACME{Disabled: true}}
	config.Routes[0].TLS, config.Routes[1].TLS, config.Routes[2].TLS = desired.TLSInternal, desired.TLSInternal, desired.TLSAuto
	names := []string{"a.internal", "x.b.internal"}
	old := start(t, nil)
	old.set(config)
	for _, name := range names {
		eventually(t, "a certificate for "+name, func() bool { return old.handshake(name) == nil })
	}
	old.end()

	gate := make(chan struct{})
	w := start(t, func(o *Options) { o.Storage = gatedStorage{old.options.Storage, gate} })
	w.set(config)
	results := make(chan error, len(names))
	for _, name := range names {
		go func() { results <- w.handshake(name) }()
	}
	refused := func(name string) {
		if err := w.handshake(name); err == nil || !strings.Contains(err.Error(), "internal error") {
			t.Errorf("%s has no certificate, but its handshake ended with %v", name, err)
		}
	}
	refused("unknown.example")           // also shows that Caddy accepts connections
	<-time.After(100 * time.Millisecond) // give the other handshakes a chance to fail
	close(gate)
	for range names {
		if err := <-results; err != nil {
			t.Errorf("handshake during the load: %v", err)
		}
	}
	refused("new.example")
}
