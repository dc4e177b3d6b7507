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

// noted is a storage that tells what is written to it.
type noted struct {
	certmagic.Storage
	stored func(key string)
}

func (n noted) Store(ctx context.Context, key string, value []byte) error {
	n.stored(key)
	return n.Storage.Store(ctx, key, value)
}

// TestOrderWithoutProbes has certmagic begin an order, which it first tries the
// storage for: the cluster's must hear nothing of it.
func TestOrderWithoutProbes(t *testing.T) {
	probed := make(chan string, 100)
	w := start(t, func(o *Options) {
		o.Storage = noted{o.Storage, func(key string) {
			if strings.HasPrefix(key, probePrefix) {
				probed <- key
			}
		}}
	})
	route := plain("shop.example.com", "/", dead(t, "a"))
	route.TLS = desired.TLSAuto
	w.set(Config{ACME: ACME{Disabled: true}, Routes: []Route{route}})
	eventually(t, "an order that was refused", func() bool { return strings.Contains(w.log.String(), "no certificate is ordered here") })
	if len(probed) > 0 {
		t.Errorf("the storage was tried with %s", <-probed)
	}
}

// counted is a storage that counts what it is asked for.
type counted struct {
	certmagic.Storage
	loads atomic.Int64
}

func (c *counted) Load(ctx context.Context, key string) ([]byte, error) {
	c.loads.Add(1)
	return c.Storage.Load(ctx, key)
}

// TestChallengesOfOthers asks for answers to challenges of names that nobody orders:
// strangers choose them, so that they may cost neither the cluster nor this node.
func TestChallengesOfOthers(t *testing.T) {
	storage := &counted{Storage: newFiles(t)}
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
		if _, err := server.challenges.Load(t.Context(), key); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if asked, kept := storage.loads.Load(), len(server.challenges.reads); asked != 1 || kept != 1 {
		t.Errorf("the storage was asked %d times, and %d reads are remembered: shop.example alone is ordered", asked, kept)
	}
}
