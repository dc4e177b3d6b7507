package oidc

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// refreshInterval is the minimum time between two refreshes that requests cause.
	refreshInterval = time.Minute
	// refreshTimeout limits one refresh.
	refreshTimeout = 15 * time.Second
	// minRetryDelay and maxRetryDelay bound the backoff after a failed refresh.
	minRetryDelay = time.Second
	maxRetryDelay = 30 * time.Second
)

// Options holds the dependencies of a Client. All fields are required unless stated otherwise.
type Options struct {
	Storage Storage
	// Secret returns the plaintext of desired.OIDC.ClientSecret.
	Secret func(ctx context.Context, secret string) ([]byte, error)
	// Cache may be nil. Without it, a restarted edge needs jacod to accept sessions.
	Cache Cache
	// Transport sends the requests to the issuer.
	Transport http.RoundTripper
	// Changed is called when the result of Client.Problem may have changed. It must not block.
	Changed func()
	Now     func() time.Time
	Log     *slog.Logger
}

// Client is one node's client of the issuer. Its methods are safe for concurrent use.
type Client struct {
	options Options
	http    *http.Client
	limiter *exchangeLimiter
	wake    chan struct{} // capacity 1; requests a refresh

	mu          sync.Mutex // guards the fields below
	configured  bool       // Set has been called
	state       state
	lastRefresh time.Time
}

// state holds the settings and the data that was loaded for them. The values that it points to are
// immutable.
type state struct {
	settings    *desired.OIDC // nil if no route uses OIDC
	credentials *credentials  // nil until loaded
	provider    *provider     // nil until loaded

	credentialsProblem, issuerProblem error
	// loginProblem is set if the last login failed because of the settings or the issuer.
	loginProblem error
}

// New returns a Client that refuses all requests until Set is called.
func New(options Options) *Client {
	if options.Cache == nil {
		options.Cache = noCache{}
	}
	return &Client{
		options: options, limiter: newExchangeLimiter(), wake: make(chan struct{}, 1),
		http: &http.Client{Transport: issuerTransport{options.Transport}, Timeout: issuerTimeout},
	}
}

// Set replaces the settings. Nil means that no route uses OIDC. If the cache has the credentials for
// the settings, sessions are accepted as soon as Set returns.
func (c *Client) Set(settings *desired.OIDC) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.configured && reflect.DeepEqual(c.state.settings, settings) {
		return
	}
	c.configured, c.state = true, state{settings: settings, credentials: c.cachedCredentials(settings)}
	wait.Wake(c.wake)
	c.options.Changed()
}

// Problem returns why users cannot log in on this node, or nil.
func (c *Client) Problem() error {
	s := c.current()
	return errors.Join(s.credentialsProblem, s.issuerProblem, s.loginProblem)
}

func (c *Client) current() state {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// update changes the state, unless the given settings have been replaced.
func (c *Client) update(settings *desired.OIDC, change func(*state)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state.settings == settings {
		change(&c.state)
		c.options.Changed()
	}
}

// setLoginProblem records the result of a login that began in state s. The problem may be nil.
func (c *Client) setLoginProblem(s *state, problem error) {
	if problem != nil || s.loginProblem != nil {
		c.update(s.settings, func(s *state) { s.loginProblem = problem })
	}
}

// Run loads the credentials and the issuer's discovery document, until ctx is done. It does so after
// the settings change, after a failure, and when users log in. It does not poll.
func (c *Client) Run(ctx context.Context) {
	backoff := wait.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-retry:
		}
		if c.refresh(ctx) {
			retry = nil
			backoff.Reset()
		} else {
			retry = time.After(backoff.Next())
		}
	}
}

// requestRefresh wakes Run, at most once per refreshInterval.
func (c *Client) requestRefresh() {
	now := c.options.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.lastRefresh).Abs() >= refreshInterval {
		c.lastRefresh = now
		wait.Wake(c.wake)
	}
}

// refresh loads the credentials and the discovery document. It keeps the previous value of either if
// that cannot be loaded. It returns false if it must be retried.
func (c *Client) refresh(ctx context.Context) bool {
	c.mu.Lock()
	settings := c.state.settings
	c.lastRefresh = c.options.Now()
	c.mu.Unlock()
	if settings == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	var loading sync.WaitGroup
	loading.Go(func() { c.refreshCredentials(ctx, settings) })
	loading.Go(func() { c.refreshProvider(ctx, settings) })
	loading.Wait()
	s := c.current()
	return s.credentialsProblem == nil && s.issuerProblem == nil
}

func (c *Client) refreshCredentials(ctx context.Context, settings *desired.OIDC) {
	loaded, err := c.loadCredentials(ctx, settings)
	c.update(settings, func(s *state) {
		switch {
		case err == nil:
			c.cacheCredentials(settings, loaded)
			s.credentials, s.credentialsProblem = loaded, nil
		case s.credentials == nil:
			s.credentialsProblem = err
		}
	})
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		c.options.Log.Warn("cannot load the OIDC credentials", "error", err)
	}
}

func (c *Client) refreshProvider(ctx context.Context, settings *desired.OIDC) {
	loaded, err := c.discover(ctx, settings)
	c.update(settings, func(s *state) {
		if s.issuerProblem = err; err == nil {
			s.provider = loaded
		}
	})
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		c.options.Log.Warn("cannot reach the OIDC issuer", "error", err)
	}
}
