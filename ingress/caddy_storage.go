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

// caddyStorage wraps the cluster's certificate storage for Caddy.
//
// The wrapper stores all ACME challenge tokens under one path, whichever ACME directory issued
// them. certmagic looks only under the production CA's path, but every node must also be able to
// answer the staging directory's challenges.
//
// The wrapper also protects the cluster from floods of challenge requests. Domains without `tls:
// auto` are not looked up at all, and concurrent lookups of one domain share a read.
type caddyStorage struct {
	certmagic.Storage
	server *Server
	orders chan struct{} // semaphore that limits the certificate orders in progress

	mu     sync.Mutex // guards the fields below
	reads  map[string]*sharedRead
	probes map[string][]byte // the values of certmagic's storage tests, by key; see probePrefix
}

const (
	certmagicTokens  = "/challenge_tokens/"
	tokensPath       = "challenges"
	certificatesPath = "certificates/"
	// probePrefix starts the keys that certmagic writes, reads and deletes before each order to
	// test the storage. Caddy does not apply disable_storage_check to automation policies, so the
	// test cannot be turned off. These values stay in memory to keep them out of the raft log.
	probePrefix = "rw_test_"
)

// sharedRead merges concurrent reads of one key.
type sharedRead struct {
	turn chan struct{} // holds a token while no read is running

	mu    sync.Mutex // guards the fields below
	begun int        // number of reads started
	ended int        // sequence number of the last finished read
	value []byte
	err   error
}

func newCaddyStorage(s *Server) *caddyStorage {
	return &caddyStorage{
		Storage: s.options.Storage, server: s, orders: make(chan struct{}, maxOrders),
		reads: map[string]*sharedRead{}, probes: map[string][]byte{},
	}
}

// tokenKey maps certmagic's key for a challenge token to the shared location. It returns "" for any
// other key.
func tokenKey(key string) string {
	if _, name, found := strings.Cut(key, certmagicTokens); found {
		return path.Join(tokensPath, name)
	}
	return ""
}

// Store implements certmagic.Storage.
func (c *caddyStorage) Store(ctx context.Context, key string, value []byte) error {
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
		// The certificate has been issued, so store it even if Caddy was reloaded meanwhile. See
		// withGracePeriod.
		ctx = context.WithoutCancel(ctx)
	}
	return c.Storage.Store(ctx, key, value)
}

// Delete implements certmagic.Storage.
func (c *caddyStorage) Delete(ctx context.Context, key string) error {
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
func (c *caddyStorage) Load(ctx context.Context, key string) ([]byte, error) {
	if strings.HasPrefix(key, probePrefix) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.probes[key], nil
	}
	token := tokenKey(key)
	if token == "" {
		value, err := c.Storage.Load(ctx, key)
		if err != nil && ctx.Err() == nil { // if a reload canceled the read, Caddy reads the key again
			c.server.certificateLoads.fail(key)
		}
		if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(key, certificatesPath) {
			// certmagic would retry the renewal of a deleted certificate for 30 days, and hold the domain's lock.
			// Once that renewal has ended, the next periodic check orders a new certificate.
			return nil, certmagic.ErrNoRetry{Err: err}
		}
		return value, err
	}
	name := strings.TrimSuffix(path.Base(token), ".json")
	if !c.server.usesACME(name) {
		return nil, fmt.Errorf("no route uses tls: auto for %s: %w", name, fs.ErrNotExist)
	}
	c.mu.Lock()
	r := c.reads[token]
	if r == nil {
		r = &sharedRead{turn: make(chan struct{}, 1)}
		r.turn <- struct{}{}
		c.reads[token] = r // at most one entry per name with tls: auto
	}
	c.mu.Unlock()
	return r.read(ctx, func() ([]byte, error) { return c.Storage.Load(ctx, token) })
}

// List implements certmagic.Storage. It omits the certificates of the domains that have a route. Only Caddy's
// cleanup lists certificates, and it deletes those that expired 14 days ago, even during their renewal.
func (c *caddyStorage) List(ctx context.Context, prefix string, recursive bool) ([]string, error) {
	keys, err := c.Storage.List(ctx, prefix, recursive)
	if err != nil || !strings.HasPrefix(prefix, certificatesPath) {
		return keys, err
	}
	return slices.DeleteFunc(keys, func(key string) bool { return c.server.certifies(domainOfFolder(key)) }), nil
}

// domainOfFolder returns the domain whose certificate certmagic stores in a folder.
func domainOfFolder(folder string) string {
	return strings.Replace(path.Base(folder), "wildcard_", "*", 1)
}

// certifies reports whether a domain needs a certificate from the public or the internal CA.
func (s *Server) certifies(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.plan.certifies(name)
}

// usesACME reports whether the certificate for a domain comes from the public CA.
func (s *Server) usesACME(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, auto := slices.BinarySearch(s.plan.Auto, name)
	return auto
}

// read calls the function load, or reuses the result of a concurrent caller's load. Either way, the
// result comes from a load that started after this call began.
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
func (c *caddyStorage) TryLock(ctx context.Context, name string) (bool, error) {
	locker, ok := c.Storage.(certmagic.TryLocker)
	if !ok {
		return false, fmt.Errorf("try to lock %s: %w", name, errors.ErrUnsupported)
	}
	return locker.TryLock(ctx, name)
}

var (
	_ certmagic.Storage   = (*caddyStorage)(nil)
	_ certmagic.TryLocker = (*caddyStorage)(nil)
)
