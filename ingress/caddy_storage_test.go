package ingress

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/desired"
)

// spyStorage calls stored for each key that is written.
type spyStorage struct {
	certmagic.Storage
	stored func(key string)
}

func (n spyStorage) Store(ctx context.Context, key string, value []byte) error {
	n.stored(key)
	return n.Storage.Store(ctx, key, value)
}

// certmagic tests the storage before each order. Those test writes must not reach the cluster's
// storage.
func TestOrderWithoutProbes(t *testing.T) {
	probed := make(chan string, 100)
	w := start(t, func(o *Options) {
		o.Storage = spyStorage{o.Storage, func(key string) {
			if strings.HasPrefix(key, probePrefix) {
				probed <- key
			}
		}}
	})
	route := plain("shop.example.com", "/", dead(t, "a"))
	route.TLS = desired.TLSAuto
	w.set(Config{ACME: ACME{Disabled: true}, Routes: []Route{route}})
	eventually(t, "an order that was refused", func() bool { return strings.Contains(w.log.String(), "certificate ordering is disabled") })
	if len(probed) > 0 {
		t.Errorf("the test key %s reached the storage", <-probed)
	}
}

// loadCountingStorage counts Load calls.
type loadCountingStorage struct {
	certmagic.Storage
	loads atomic.Int64
}

func (c *loadCountingStorage) Load(ctx context.Context, key string) ([]byte, error) {
	c.loads.Add(1)
	return c.Storage.Load(ctx, key)
}

// Anyone can request a challenge for any name. Requests for names without tls: auto must cause no
// storage read and use no memory.
func TestChallengesForUnknownNames(t *testing.T) {
	storage := &loadCountingStorage{Storage: newTempStorage(t)}
	server, err := New(Options{Name: "t" + rand.Text(), Storage: storage, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	route := func(domain string, mode desired.RouteTLSMode) Route {
		r := plain(domain, "/")
		r.TLS = mode
		return r
	}
	config := Config{Routes: []Route{route("shop.example", desired.TLSAuto), route("*.intern.example", desired.TLSInternal), route("off.example", desired.TLSOff)}}
	if err := server.Set(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a.intern.example", "b.intern.example", "off.example", "nobody.example", "shop.example"} {
		key := "acme/ca" + certmagicTokens + name + ".json"
		if _, err := server.caddyStorage.Load(t.Context(), key); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if asked, kept := storage.loads.Load(), len(server.caddyStorage.reads); asked != 1 || kept != 1 {
		t.Errorf("%d storage reads and %d sharedReads, want 1 each, for shop.example", asked, kept)
	}
}
