package ingress

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// exchange is the state of one proxied request. The handler stores the exchange in the request's
// Caddy variables, where the callbacks of Caddy's reverse proxy can read it.
type exchange struct {
	match
	candidates
	first    [1]*backend // initial backing array of the slice tried; most requests need one attempt
	last     *backend
	random   bool          // the backend of the last attempt was chosen at random
	loops    bool          // that backend has redirected the client to the same URL
	prepared bool          // the request's headers are complete
	sent     bool          // a replica may have received the request in a failed attempt
	final    bool          // do not retry: the client is at fault, the replica timed out, or no replica is left
	latency  time.Duration // time until the response header
	// isOverdue is set once the request has counted as unanswered. Read it only after waitingRequests.remove.
	isOverdue bool
	// identity holds the headers that describe the logged-in user to the service.
	identity http.Header
	sticky   *stickySession // nil unless the route has `sticky`
	response *http.Response // from the service

	tooLarge       atomic.Bool  // the request body exceeded the route's limit
	uploading      atomic.Bool  // the request has a body that has not been read to its end
	uploadedAt     atomic.Int64 // when that body ended, in Unix nanoseconds; 0 without a body
	responseHeader http.Header  // the headers of the response to the client
}

// requestBody records in its exchange how a request body ended. net/http's transport does not always
// return the body's read error. requestBody also filters the trailers that follow the body.
type requestBody struct {
	io.ReadCloser
	exchange *exchange
	request  *http.Request
	now      func() time.Time
}

func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && b.exchange.uploading.Load() {
		b.exchange.uploadedAt.Store(b.now().UnixNano())
		b.exchange.uploading.Store(false)
	}
	if errors.Is(err, io.EOF) {
		removeSpoofedTrailers(b.request, b.exchange.route)
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		b.exchange.tooLarge.Store(true)
	}
	return n, err
}

// exchangeVar is the Caddy request variable that holds the exchange.
const exchangeVar = "jaco_exchange"

func exchangeOf(ctx context.Context) *exchange {
	x, _ := caddyhttp.GetVar(ctx, exchangeVar).(*exchange)
	return x
}

// upstreamSource chooses the backend for each attempt. It returns only one upstream, because
// Caddy's proxy takes a lock for every upstream that it is given.
type upstreamSource struct{ server *Server }

// GetUpstreams implements reverseproxy.UpstreamSource. The proxy modifies the result, so it is
// allocated for each request.
func (s upstreamSource) GetUpstreams(r *http.Request) ([]*reverseproxy.Upstream, error) {
	x := exchangeOf(r.Context())
	if x == nil || x.final {
		return nil, nil
	}
	b := x.choose(s.server.options.Now(), s.server.options.Random)
	if b == nil && !x.sent && s.server.awaitReplica(r, x) {
		b = x.choose(s.server.options.Now(), s.server.options.Random)
	}
	if b == nil {
		x.final = true // the proxy calls again after a dial error
		return nil, nil
	}
	x.tried, x.last = append(x.tried, b), b
	return []*reverseproxy.Upstream{{Dial: b.address}}, nil
}

// choose returns the backend for the next attempt, or nil if all were tried.
//
// During a canary, the first attempt uses a random backend, unless a cookie or local_first directs it. With round
// robin, a client that alternates between a working and a broken URL would always send its errors to the same replica.
func (x *exchange) choose(now time.Time, random func(n int) int) *backend {
	p := x.pool
	if x.random = p.hasCanary && len(x.tried) == 0 && !x.isDirected(); x.random {
		if b := p.pick(p.backends, random(len(p.backends)), now.UnixNano(), nil); b != nil {
			return b
		}
	}
	if x.sticky != nil {
		return x.sticky.choose(x.pool, now, x.tried)
	}
	return x.pool.choose(now, x.tried)
}

// isDirected reports whether the route's settings choose the backend of the request.
func (x *exchange) isDirected() bool {
	isClients := func(b *backend) bool { return b.replica == x.sticky.replica }
	return x.pool.localFirst && x.pool.local > 0 || x.sticky != nil && slices.ContainsFunc(x.pool.backends, isClients)
}

// selectFirst selects the single upstream that upstreamSource returns.
type selectFirst struct{}

// Select implements reverseproxy.Selector.
func (selectFirst) Select(pool reverseproxy.UpstreamPool, _ *http.Request, _ http.ResponseWriter) *reverseproxy.Upstream {
	if len(pool) == 0 {
		return nil
	}
	return pool[0]
}

// repeatable matches requests that may be retried on another replica after a connection was
// established. They must have a safe method (RFC 9110, section 9.2.1) and no body, since a body
// cannot be read twice. Requests that failed to connect are always retried.
type repeatable struct{}

// MatchWithError implements caddyhttp.RequestMatcherWithError.
func (repeatable) MatchWithError(r *http.Request) (bool, error) {
	if x := exchangeOf(r.Context()); x == nil || x.final {
		return false, nil
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return !hasBody(r), nil
	default:
		return false, nil
	}
}

func hasBody(r *http.Request) bool { return r.Body != nil && r.Body != http.NoBody }

// transport sends requests to replicas. The connections and counters belong to the backends, so they
// survive a reload.
type transport struct{ server *Server }

// prepare completes the request for one attempt, and returns the connection pool to send it through.
// Caddy's proxy passes the same URL and headers to each attempt.
func (t *transport) prepare(r *http.Request, x *exchange) *http.Transport {
	if !x.prepared {
		x.prepared = true
		stripped := ""
		if x.route.config.StripPath {
			stripped = x.route.config.Path
		}
		if options := x.route.config.Options; options != nil {
			editRequest(r.Header, options.RequestHeaders)
		}
		finishHeaders(r.Header, stripped)
		maps.Copy(r.Header, x.identity) // after the proxy has removed the headers that Connection names
	}
	u := *r.URL
	r.URL = &u
	u.Scheme = "http"
	if x.last.https {
		// Each host name gets its own connections, because a server may refuse a request whose Host
		// differs from the server name of the handshake.
		u.Scheme, u.Host = "https", hostName(r.Host)
	}
	u.Path, u.RawPath = unescape(x.path), x.path
	if u.EscapedPath() != x.path {
		u.Opaque = x.path // prevents net/http from escaping the path
	}
	// net/http takes an opaque path that starts with "//" for a URL without its scheme.
	ambiguous := strings.HasPrefix(u.Opaque, "//")
	pools := t.server.connectionsTo(x.last)
	if isGRPC(r) {
		if ambiguous {
			u.Opaque = "//" + r.Host + u.Opaque // HTTP/2 removes the scheme and the host again
		}
		if hasBody(r) {
			r.Body = serverBody{r.Body}
		}
		return pools.http2
	}
	if ambiguous {
		return pools.singleUse
	}
	return pools.http1
}

// RoundTrip implements http.RoundTripper. It counts requests in flight and failures, enforces the
// route's timeout, and registers upgraded connections and endless responses.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	x := exchangeOf(r.Context())
	if x == nil {
		return nil, errors.New("request without a route")
	}
	// The timeout covers only the response header, but the context must stay alive until the body
	// is closed. A timer is therefore used instead of a deadline.
	ctx, cancel := context.WithCancel(r.Context())
	attempt := r.WithContext(ctx)
	b, carrier := x.last, t.prepare(attempt, x)
	start := t.server.options.Now()
	var timer *responseTimer
	if limit := x.route.config.Timeout; limit > 0 {
		timer = startResponseTimer(attempt, limit, cancel)
	}
	b.active.Add(1)
	release := sync.OnceFunc(func() { t.server.finished(b); cancel() })
	b.waiting.add(x, start)
	t.server.requestSample()
	response, err := carrier.RoundTrip(attempt)
	end := t.server.options.Now()
	waited := b.waiting.remove(x, end)
	x.latency = end.Sub(start)
	if timer != nil {
		if expired := timer.stop(); expired != nil {
			if err == nil {
				response.Body.Close()
			}
			err = expired
		}
	}
	if err != nil {
		t.recordFailure(x, r, err, waited)
		release()
		return nil, err
	}
	b.succeeded()
	t.server.trackURL(x, r, response.StatusCode, end)
	x.response = response
	if x.sticky != nil {
		x.sticky.setCookie(response.Header, b.replica)
	}
	if r.ProtoMajor == 1 && x.uploading.Load() && response.StatusCode/100 == 2 {
		// The service may still be reading. net/http would discard the rest of the body before it
		// writes a response, unless the connection closes after that response.
		x.responseHeader.Set("Connection", "close")
	}
	if conn, ok := response.Body.(io.ReadWriteCloser); ok && response.StatusCode == http.StatusSwitchingProtocols {
		response.Body = newTunnel(b, conn, isWebsocket(response), release)
	} else if kind := streamKindOf(r, response); kind != finiteResponse {
		response.Body = newEndlessBody(b, response.Body, kind, cancel, release)
	} else {
		body := &responseBody{ReadCloser: response.Body, release: release}
		if response.Body = body; response.StatusCode == http.StatusOK && response.ContentLength != 0 {
			body.server, body.uncounted = t.server, x
			b.waiting.add(x, end)
			return response, nil
		}
	}
	x.loops = x.random && redirectsToItself(r, response)
	t.server.countResponse(x, response.StatusCode)
	return response, nil
}

// recordFailure classifies a round-trip error. The error counts as a failure of the replica, unless
// the client caused the error. A client that left after a long wait counts as unanswered, but ejects no replica.
// If the request must not be retried, recordFailure sets x.final.
func (t *transport) recordFailure(x *exchange, r *http.Request, err error, waited time.Duration) {
	expired, timedOut := errors.AsType[*responseTimeoutError](err)
	if r.Context().Err() != nil || x.tooLarge.Load() || timedOut && expired.clientStalled {
		x.final = true // caused by the client
		if r.Context().Err() != nil {
			t.server.countDeparture(x, waited)
		}
		return
	}
	_, unreachable := errors.AsType[reverseproxy.DialError](err)
	x.final, x.sent = timedOut, x.sent || !unreachable
	x.pool.failed(x.last, t.server.options.Now())
	t.server.countResponse(x, http.StatusBadGateway)
	t.server.options.Metrics.UpstreamError(x.route.labels(), x.last.replica)
	t.server.options.Log.Debug("request to a replica failed", "deployment", x.route.config.Deployment,
		"service", x.route.config.Service, "replica", x.last.replica, "error", err)
}

// serverBody is a request body with a no-op Close. The server closes the real body when the handler
// returns. This avoids a data race: net/http's HTTP/2 client closes a body while another goroutine
// reads it, and the body wrapper of Caddy's proxy has an unsynchronized counter.
type serverBody struct{ io.Reader }

func (serverBody) Close() error { return nil }

// isGRPC reports whether a request must be forwarded over HTTP/2. All other requests use HTTP/1.1,
// because without TLS there is no way to negotiate HTTP/2 with the service. That includes gRPC-Web
// (application/grpc-web), which is designed for HTTP/1.1.
func isGRPC(r *http.Request) bool {
	if r.ProtoMajor < 2 {
		return false
	}
	rest, found := strings.CutPrefix(strings.ToLower(r.Header.Get("Content-Type")), "application/grpc")
	return found && (rest == "" || strings.ContainsAny(rest[:1], "+; "))
}

func isWebsocket(response *http.Response) bool {
	return strings.EqualFold(response.Header.Get("Upgrade"), "websocket")
}
