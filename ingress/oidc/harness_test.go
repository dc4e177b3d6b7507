package oidc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/golang-jwt/jwt/v5"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig/issuer"
)

const site = "https://app.example"

// cluster is what the nodes of a test share.
type cluster struct {
	t         *testing.T
	issuer    *issuer.Mock
	transport http.RoundTripper // to the issuer
	storage   Storage
	settings  *desired.OIDC
	rule      desired.OIDCRule
	origins   []string
	now       time.Time // the nodes' clock; only the test's goroutine changes it
	clock     sync.Mutex
	// jacodDown makes secrets unavailable.
	jacodDown atomic.Bool
}

func newCluster(t *testing.T) *cluster {
	m := issuer.StartMock(t, nil)
	return &cluster{
		t: t, issuer: m, transport: m.Transport, storage: &certmagic.FileStorage{Path: t.TempDir()}, rule: desired.OIDCRule{Groups: []string{"ops"}}, now: time.Now(),
		settings: &desired.OIDC{Issuer: m.Issuer(), ClientID: m.ClientID, ClientSecret: m.ClientSecret, GroupsClaim: "groups"},
	}
}

func (c *cluster) time() time.Time {
	c.clock.Lock()
	defer c.clock.Unlock()
	return c.now
}

func (c *cluster) advance(d time.Duration) {
	c.clock.Lock()
	defer c.clock.Unlock()
	c.now = c.now.Add(d)
}

// mapCache is a Cache in memory. The Client serializes its calls.
type mapCache map[string][]byte

func (m mapCache) Load(key string) ([]byte, bool) { return m[key], m[key] != nil }
func (m mapCache) Keep(key string, value []byte)  { m[key] = value }
func (m mapCache) Retain(keys map[string]bool) {
	maps.DeleteFunc(m, func(key string, _ []byte) bool { return !keys[key] })
}

// node is a Client in front of a service that responds with the user.
type node struct {
	*Client
	cluster *cluster
}

// newNode returns a node that has the settings but has not loaded anything.
func (c *cluster) newNode(cache Cache) *node {
	n := &node{cluster: c}
	n.Client = New(Options{
		Storage: c.storage, Cache: cache, Transport: c.transport, Changed: func() {}, Now: c.time, Log: slog.New(slog.DiscardHandler),
		Secret: func(_ context.Context, secret string) ([]byte, error) {
			if c.jacodDown.Load() {
				return nil, errors.New("jacod is down")
			}
			return []byte(secret + "\n"), nil
		},
	})
	n.Set(c.settings)
	return n
}

// readyNode returns a node that accepts logins.
func (c *cluster) readyNode() *node {
	c.t.Helper()
	n := c.newNode(nil)
	if !n.refresh(c.t.Context()) {
		c.t.Fatal(n.Problem())
	}
	return n
}

// RoundTrip implements http.RoundTripper.
func (n *node) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.URL.Hostname(), ".example") {
		return n.cluster.transport.RoundTrip(r)
	}
	w, served := httptest.NewRecorder(), r.Clone(r.Context())
	served.Host = r.URL.Host
	request := NewRequest(served, Domain{Name: r.URL.Hostname(), Groups: n.cluster.rule.Groups})
	if IsReserved(r.URL.Path) {
		n.ServeReserved(w, request, netip.MustParseAddr("192.0.2.1"))
	} else if user, ok := n.Authenticate(w, request, &desired.RouteAuth{OIDC: &n.cluster.rule, CORS: &desired.CORSRule{Origins: n.cluster.origins}}); ok {
		fmt.Fprintf(w, "%s {%s %s %s %v}", r.URL, user.Subject, user.Email, user.Name, user.Groups)
	}
	return w.Result(), nil
}

// browser keeps cookies, and sends its requests to one node.
type browser struct {
	t   *testing.T
	jar *cookiejar.Jar
	via *node
}

func (n *node) newBrowser() *browser {
	jar, _ := cookiejar.New(nil)
	return &browser{t: n.cluster.t, jar: jar, via: n}
}

type response struct {
	*http.Response
	body string
}

func (r response) location() string { return r.Header.Get("Location") }

// send sends one request. The headers are alternating names and values.
func (b *browser) send(method, target string, headers ...string) response {
	b.t.Helper()
	r, err := http.NewRequest(method, target, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	client := http.Client{Transport: b.via, Jar: b.jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	got, err := client.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer got.Body.Close()
	body, err := io.ReadAll(got.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return response{got, string(body)}
}

// step navigates to a URL without following a redirect.
func (b *browser) step(target string) response {
	b.t.Helper()
	return b.send(http.MethodGet, target, "Accept", "text/html,*/*", "Sec-Fetch-Mode", "navigate")
}

// open navigates to a URL and follows redirects.
func (b *browser) open(target string) response {
	b.t.Helper()
	for range 10 {
		got := b.step(target)
		if target = got.location(); target == "" {
			return got
		}
	}
	b.t.Fatal("too many redirects")
	return response{}
}

// callback starts a login, and returns the URL to which the issuer sends the browser back.
func (b *browser) callback(target string, user issuer.User) string {
	b.t.Helper()
	b.via.cluster.issuer.QueueUser(user)
	return b.step(b.step(target).location()).location()
}

func (b *browser) logIn(user issuer.User) response {
	b.t.Helper()
	return b.open(b.callback(site+"/", user))
}

func (b *browser) session() string {
	for _, cookie := range b.jar.Cookies(&url.URL{Scheme: "https", Host: "app.example"}) {
		if cookie.Name == SessionCookie {
			return cookie.Value
		}
	}
	return ""
}

func ada() issuer.User {
	return issuer.User{Subject: "1", Token: jwt.MapClaims{"email": "ada@example.com", "email_verified": true, "name": "Ada", "groups": []string{"ops", "dev"}}}
}

func wantStatus(t *testing.T, what string, got response, status int) {
	t.Helper()
	if got.StatusCode != status {
		t.Errorf("%s: status %d, want %d\n%s", what, got.StatusCode, status, got.body)
	}
}
