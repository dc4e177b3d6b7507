package oidc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

func wantProblem(t *testing.T, n *Client, want string) {
	t.Helper()
	if err := n.Problem(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the problem is %v, want %q", err, want)
	}
}

// racingStorage lets another node create the key while the caller waits for the lock.
type racingStorage struct {
	Storage
	other func()
}

func (s racingStorage) Lock(ctx context.Context, name string) error {
	s.other()
	return s.Storage.Lock(ctx, name)
}

func TestNodesAgreeOnTheKey(t *testing.T) {
	c := newCluster(t)
	slow := c.newNode(nil)
	var fast *node
	slow.options.Storage = racingStorage{c.storage, func() { fast = c.readyNode() }}
	slow.refresh(t.Context())
	if !bytes.Equal(slow.current().credentials.key, fast.current().credentials.key) {
		t.Error("the nodes have different keys")
	}
}

func TestSessionsSurviveOutages(t *testing.T) {
	c, cache := newCluster(t), mapCache{}
	n := c.newNode(cache)
	n.refresh(t.Context())
	b := n.newBrowser()
	b.logIn(ada())

	c.jacodDown.Store(true)
	c.issuer.SetDown(true)
	b.via = c.newNode(cache)
	wantStatus(t, "right after a restart", b.step(site), 200)
	b.via.refresh(t.Context())
	wantStatus(t, "after a failed refresh", b.step(site), 200)
	wantStatus(t, "a new login", b.via.newBrowser().step(site), 503)
	wantProblem(t, b.via.Client, "cannot use the OIDC issuer")

	c.issuer.SetDown(false)
	b.via.refresh(t.Context())
	wantStatus(t, "a new login without jacod", b.via.newBrowser().logIn(ada()), 200)
	wantProblem(t, b.via.Client, "")

	b.via.Set(nil)
	wantStatus(t, "without settings", b.step(site), 503)
	if len(cache) > 0 {
		t.Error("unused credentials stay in the cache")
	}
}

func TestProblems(t *testing.T) {
	c := newCluster(t)
	n := c.readyNode()
	use := func(change func(*desired.OIDC)) {
		settings := *c.settings
		change(&settings)
		n.Set(&settings)
		n.refresh(t.Context())
	}
	use(func(o *desired.OIDC) { o.Issuer += "/" })
	wantProblem(t, n.Client, fmt.Sprintf("calls itself %q", c.settings.Issuer))
	use(func(o *desired.OIDC) { o.ClientSecret = "wrong" })
	wantStatus(t, "a wrong secret", n.newBrowser().logIn(ada()), 502)
	wantProblem(t, n.Client, "check oidc.client_id and client_secret")
	use(func(*desired.OIDC) {})
	wantProblem(t, n.Client, "")

	c.advance(time.Hour)
	wantStatus(t, "a wrong clock", n.newBrowser().logIn(ada()), 502)
	wantProblem(t, n.Client, "check this node's clock")
	c.advance(-time.Hour)
	wantStatus(t, "a corrected clock", n.newBrowser().logIn(ada()), 200)
	wantProblem(t, n.Client, "")

	c.jacodDown.Store(true)
	use(func(o *desired.OIDC) { o.ClientSecret = "other" })
	wantStatus(t, "no secret", n.newBrowser().step(site), 503)
	wantProblem(t, n.Client, "cannot read oidc.client_secret")
}

// staticIssuer serves a discovery document without a network, so that tests can use virtual time.
type staticIssuer struct {
	document string
	down     atomic.Bool
	requests atomic.Int64
}

const staticDocument = `{"issuer": "https://id.test", "authorization_endpoint": "https://id.test/a", "token_endpoint": "https://id.test/t"}`

func (s *staticIssuer) RoundTrip(*http.Request) (*http.Response, error) {
	if s.requests.Add(1); s.down.Load() {
		return nil, errors.New("down")
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(s.document))}, nil
}

func (s *staticIssuer) newNode(t *testing.T) *node {
	storage := &certmagic.FileStorage{Path: t.TempDir()}
	if err := storage.Store(t.Context(), StorageKey, make([]byte, keySize)); err != nil {
		t.Fatal(err)
	}
	client := New(Options{
		Storage: storage, Transport: s, Changed: func() {}, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Secret: func(context.Context, string) ([]byte, error) { return []byte("secret"), nil },
	})
	client.Set(&desired.OIDC{Issuer: "https://id.test"})
	return &node{Client: client, cluster: &cluster{t: t}}
}

func TestRunWorksOnlyOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &staticIssuer{document: staticDocument}
		s.down.Store(true)
		n := s.newNode(t)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { n.Run(ctx) })
		defer running.Wait()
		defer cancel()
		wait.Sleep(ctx, time.Minute)
		wantProblem(t, n.Client, "down")
		s.down.Store(false)
		wait.Sleep(ctx, 2*maxRetryDelay)
		wantProblem(t, n.Client, "")

		s.requests.Store(0)
		n.Set(&desired.OIDC{Issuer: "https://id.test"})
		wait.Sleep(ctx, 48*time.Hour)
		if got := s.requests.Load(); got != 0 {
			t.Errorf("an idle node sent %d requests", got)
		}
		for range 100 {
			wantStatus(t, "login", n.newBrowser().step(site), 302)
			n.newBrowser().step(site + CallbackPath + "?state=x&code=x")
			synctest.Wait()
		}
		if got := s.requests.Load(); got != 1 {
			t.Errorf("anonymous clients caused %d requests, want 1", got)
		}
	})
}

func TestUnusableDiscoveryDocuments(t *testing.T) {
	for document, want := range map[string]string{
		strings.Replace(staticDocument, "https://id.test/t", "http://id.test/t", 1): "not https",
		staticDocument + strings.Repeat(" ", maxResponse):                           "too large",
		"<html>" + strings.Repeat("x", 10_000):                                      "cannot use the OIDC issuer",
	} {
		n := (&staticIssuer{document: document}).newNode(t)
		n.refresh(t.Context())
		if wantProblem(t, n.Client, want); len(fmt.Sprint(n.Problem())) > 2*maxErrorText {
			t.Errorf("the problem is too long: %v", n.Problem())
		}
	}
}
