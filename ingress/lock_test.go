package ingress

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/desired"
)

// lockCheckingStorage records keys and certificates that are stored without the lock that protects
// them.
type lockCheckingStorage struct {
	certmagic.Storage

	mu        sync.Mutex // guards the fields below
	locks     []string
	stored    int
	unguarded []string
}

func (g *lockCheckingStorage) Lock(ctx context.Context, name string) error {
	err := g.Storage.Lock(ctx, name)
	g.mu.Lock()
	defer g.mu.Unlock()
	if err == nil {
		g.locks = append(g.locks, name)
	}
	return err
}

func (g *lockCheckingStorage) Unlock(ctx context.Context, name string) error {
	g.mu.Lock()
	g.locks = slices.DeleteFunc(g.locks, func(l string) bool { return l == name })
	g.mu.Unlock()
	return g.Storage.Unlock(ctx, name)
}

func (g *lockCheckingStorage) Store(ctx context.Context, key string, value []byte) error {
	g.mu.Lock()
	if extension := path.Ext(key); extension == ".key" || extension == ".crt" {
		g.stored++
		if !slices.ContainsFunc(g.locks, func(l string) bool { return Guards(l, key) }) {
			g.unguarded = append(g.unguarded, key)
		}
	}
	g.mu.Unlock()
	return g.Storage.Store(ctx, key, value)
}

// TestGuards checks Guards against the lock names that certmagic and Caddy really use, since they
// may change them. It lets them create a CA and two certificates.
func TestGuards(t *testing.T) {
	g := &lockCheckingStorage{Storage: newTempStorage(t)}
	w := start(t, func(o *Options) { o.Storage = g })
	config := Config{}
	for _, domain := range []string{"a.internal", "*.b.internal"} {
		route := plain(domain, "/", dead(t, "a"))
		route.TLS = desired.TLSInternal
		config.Routes = append(config.Routes, route)
	}
	w.set(config)
	eventually(t, "the authority and two certificates, with their keys", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.stored == 8
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.unguarded) > 0 {
		t.Errorf("stored under other locks than those that guard it: %q", g.unguarded)
	}
	for lock, key := range map[string]string{
		"issue_cert_a.example":              "certificates/ca/b.example/b.example.key",
		"issue_cert_b.example":              "certificates/ca/b.example/b.example.json",
		"issue_cert_c.example":              "orders/c.example",
		"register_acme_account_ops@example": "certificates/ca/b.example/b.example.key",
		"make_authority":                    "certificates/local/b.example/b.example.key",
		"storage_clean":                     "certificates/ca/b.example/b.example.key",
	} {
		if Guards(lock, key) {
			t.Errorf("%s guards %s", lock, key)
		}
	}
	if !Guards("register_acme_account_ops@example", "acme/ca/users/ops@example/ops.key") {
		t.Error("nothing guards the key of an account")
	}
}

// waitedStorage behaves as if its first order lock had only waited for another node's order.
type waitedStorage struct {
	certmagic.Storage
	orders atomic.Int64
}

func (s *waitedStorage) Lock(ctx context.Context, name string) error {
	if IsOrder(name) {
		s.orders.Add(1)
	}
	return s.Storage.Lock(ctx, name)
}

func (s *waitedStorage) Holds(lock string) bool {
	return strings.HasSuffix(lock, "_shop.example.com") && s.orders.Load() > 1
}

// A node that waited for another node's order and still finds no certificate takes the lock again
// before it orders.
func TestOrderNeedsTheLock(t *testing.T) {
	storage := &waitedStorage{Storage: newTempStorage(t)}
	early, asked := atomic.Bool{}, atomic.Bool{}
	authority := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		early.Store(early.Load() || storage.orders.Load() < 2)
		asked.Store(true)
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer authority.Close()
	w := start(t, func(o *Options) {
		o.Storage, o.Ask = storage, netip.Addr.IsLoopback
		o.Resolver = staticResolver{"shop.example.com": {netip.MustParseAddr("192.0.2.1")}}
	})
	route := plain("shop.example.com", "/", dead(t, "a"))
	route.TLS = desired.TLSAuto
	w.set(Config{ACME: ACME{CA: authority.URL}, Routes: []Route{route}})
	eventually(t, "the authority to be asked", asked.Load)
	if early.Load() {
		t.Error("the authority was asked without the lock")
	}
}
