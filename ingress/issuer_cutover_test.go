package ingress

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
)

// cutoverCA rejects orders until the cutover. Unlike Pebble, it lets a test skip hours.
type cutoverCA struct {
	directory
	isCutOver atomic.Bool
	orders    int
}

func (c *cutoverCA) Issue(context.Context, *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	c.orders++
	if !c.isCutOver.Load() {
		return nil, acme.Problem{Status: http.StatusForbidden, Detail: "the challenge returned 404"}
	}
	return &certmagic.IssuedCertificate{}, nil
}

// TestCertificateIsOrderedDirectlyAfterCutover covers a domain that points to a node whose ports another proxy still has.
func TestCertificateIsOrderedDirectlyAfterCutover(t *testing.T) {
	const domain = "shop.example.com"
	for _, delay := range []time.Duration{10 * time.Minute, 24 * time.Hour} {
		var ca cutoverCA
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !ca.isCutOver.Load() {
				http.NotFound(w, r)
				return
			}
			fmt.Fprint(w, greeting("c1", domain))
		}))
		t.Cleanup(node.Close)
		address, now := netip.MustParseAddrPort(node.Listener.Addr().String()), time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		s := &Server{caddyStorage: &caddyStorage{}, options: Options{
			Now:      func() time.Time { return now },
			Log:      slog.New(slog.DiscardHandler),
			HTTPPort: address.Port(),
			Resolver: staticResolver{domain: {address.Addr()}},
		}}
		s.table.Store(&table{cluster: "c1", addresses: []netip.Addr{address.Addr()}})
		i := &issuer{server: s, storage: newTempStorage(t), byHTTP: directories{production: &ca}}
		i.ACMEIssuer.SetConfig(&certmagic.Config{})
		request := &x509.CertificateRequest{DNSNames: []string{domain}}

		var order Order
		for end := now.Add(delay); now.Before(end); now = now.Add(maxCheckInterval) {
			order, _, _ = i.tryOrder(t.Context(), request, order)
		}
		if limit := int(delay / (4 * time.Hour)); ca.orders > limit {
			t.Errorf("%d orders have failed in %s, want at most %d", ca.orders, delay, limit)
		}
		ca.isCutOver.Store(true)
		if _, _, err := i.tryOrder(t.Context(), request, order); err != nil {
			t.Errorf("after a cutover %s later: %v", delay, err)
		}
	}
}
