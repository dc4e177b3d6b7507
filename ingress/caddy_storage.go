package ingress

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/certmagic"
)

// challenges is the cluster's storage as Caddy has it. What answers a challenge is
// in one place there, whichever directory asked for it: certmagic looks below that
// of the CA alone, and any node must answer the staging directory's too. Names that
// are none of ours are not looked for, and a flood of questions for one that is
// costs the cluster one read at a time.
type challenges struct {
	certmagic.Storage
	server *Server
	orders chan struct{} // holds one for each order that is under way

	mu     sync.Mutex // guards the fields below
	reads  map[string]*sharedRead
	probes map[string][]byte // by key
}

const (
	certmagicTokens  = "/challenge_tokens/"
	tokensPath       = "challenges"
	certificatesPath = "certificates/"
	// probePrefix begins the keys that certmagic writes, reads and deletes before each
	// order, to see whether the storage works. Caddy does not pass on to it that it
	// need not (disable_storage_check), and the cluster would have it all in its log:
	// these values stay here.
	probePrefix = "rw_test_"
)

// sharedRead is what those who ask for one key at a time share.
type sharedRead struct {
	turn chan struct{} // holds one while nobody reads

	mu    sync.Mutex // guards the fields below
	begun int        // reads
	ended int        // of them, the last one
	value []byte
	err   error
}

func newChallenges(s *Server) *challenges {
	return &challenges{
		Storage: s.options.Storage, server: s, orders: make(chan struct{}, maxOrders),
		reads: map[string]*sharedRead{}, probes: map[string][]byte{},
	}
}

// tokenKey is where what answers a challenge is; "" for any other key.
func tokenKey(key string) string {
	if _, name, found := strings.Cut(key, certmagicTokens); found {
		return path.Join(tokensPath, name)
	}
	return ""
}

// Store implements certmagic.Storage.
func (c *challenges) Store(ctx context.Context, key string, value []byte) error {
	if strings.HasPrefix(key, probePrefix) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.probes[key] = value
		return nil
	}
	if token := tokenKey(key); token != "" {
		key = token
	}
	if strings.HasPrefix(key, certificatesPath) {
		// It was ordered, and Caddy may have another configuration by now (outlive).
		ctx = context.WithoutCancel(ctx)
	}
	return c.Storage.Store(ctx, key, value)
}

// Delete implements certmagic.Storage.
func (c *challenges) Delete(ctx context.Context, key string) error {
	if strings.HasPrefix(key, probePrefix) {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.probes, key)
		return nil
	}
	if token := tokenKey(key); token != "" {
		key = token
	}
	return c.Storage.Delete(ctx, key)
}

// Load implements certmagic.Storage.
func (c *challenges) Load(ctx context.Context, key string) ([]byte, error) {
	if strings.HasPrefix(key, probePrefix) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.probes[key], nil
	}
	token := tokenKey(key)
	if token == "" {
		return c.Storage.Load(ctx, key)
	}
	name := strings.TrimSuffix(path.Base(token), ".json")
	if !c.server.orders(name) {
		return nil, fmt.Errorf("%s is no name that is ordered: %w", name, fs.ErrNotExist)
	}
	c.mu.Lock()
	r := c.reads[token]
	if r == nil {
		r = &sharedRead{turn: make(chan struct{}, 1)}
		r.turn <- struct{}{}
		c.reads[token] = r // one for each name that is ordered, at most
	}
	c.mu.Unlock()
	return r.read(ctx, func() ([]byte, error) { return c.Storage.Load(ctx, token) })
}

// orders reports whether a public CA is asked for a name.
func (s *Server) orders(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, auto := slices.BinarySearch(s.plan.Auto, name)
	return auto
}

// read returns what a read finds that begins after this call: somebody else's, if
// one did meanwhile.
func (r *sharedRead) read(ctx context.Context, load func() ([]byte, error)) ([]byte, error) {
	r.mu.Lock()
	wanted := r.begun + 1
	r.mu.Unlock()
	select {
	case <-r.turn:
		defer func() { r.turn <- struct{}{} }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended >= wanted && !errors.Is(r.err, context.Canceled) {
		return r.value, r.err
	}
	r.begun++
	r.mu.Unlock()
	value, err := load()
	r.mu.Lock()
	r.ended, r.value, r.err = r.begun, value, err
	return value, err
}

// TryLock implements certmagic.TryLocker.
func (c *challenges) TryLock(ctx context.Context, name string) (bool, error) {
	locker, ok := c.Storage.(certmagic.TryLocker)
	if !ok {
		return false, fmt.Errorf("the storage cannot try to lock %s: %w", name, errors.ErrUnsupported)
	}
	return locker.TryLock(ctx, name)
}

var (
	_ certmagic.Storage   = (*challenges)(nil)
	_ certmagic.TryLocker = (*challenges)(nil)
)
