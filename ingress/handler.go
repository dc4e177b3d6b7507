package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/jaco-sh/jaco/desired"
)

const (
	// maxAttempts is the maximum number of replicas to try for one request.
	maxAttempts = 4
	// retryAfter is the Retry-After value of error responses, in seconds. It is roughly the time
	// that a replica needs to start.
	retryAfter = "5"
	// grpcIdleTimeout replaces Options.BodyIdleTimeout for gRPC, whose streams may stay silent
	// indefinitely. Caddy has no value for "unlimited".
	grpcIdleTimeout = 365 * 24 * time.Hour
)

// handler handles Caddy's single catch-all route. It looks up the request in the routing table and
// passes it to Caddy's reverse proxy.
type handler struct {
	server *Server
	proxy  *reverseproxy.Handler
}

// CaddyModule implements caddy.Module.
func (h *handler) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: caddy.ModuleID(namespaceHandler + h.server.options.Name), New: func() caddy.Module { return &handler{server: h.server} }}
}

// Provision implements caddy.Provisioner. The proxy is deliberately never cleaned up, because that
// would close the previous configuration's tunnels on a reload. It holds no other resources.
func (h *handler) Provision(ctx caddy.Context) error {
	h.proxy = &reverseproxy.Handler{
		Transport:        &transport{server: h.server},
		DynamicUpstreams: upstreamSource{h.server},
		LoadBalancing:    &reverseproxy.LoadBalancing{SelectionPolicy: selectFirst{}, Retries: maxAttempts - 1},
	}
	if err := h.proxy.Provision(ctx); err != nil {
		return fmt.Errorf("create the reverse proxy: %w", err)
	}
	h.proxy.LoadBalancing.RetryMatch = caddyhttp.MatcherSets{{repeatable{}}}
	return h.server.recordApps(ctx)
}

// ServeHTTP implements caddyhttp.MiddlewareHandler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	restoreHeaders(r.Header)
	if h.server.greet(w, r) || h.server.readiness.serve(w, r) {
		return nil
	}
	if h.server.draining.Load() && r.ProtoMajor < 3 {
		w.Header().Set("Connection", "close")
	}
	end, ok := h.server.limits.begin(w, r)
	defer end()
	if !ok {
		return nil
	}
	// The service would read such a target differently than the routing table. Only HTTP/2 and HTTP/3
	// can carry a space.
	if r.URL.Opaque != "" || strings.Contains(r.RequestURI, " ") {
		return caddyhttp.Error(http.StatusBadRequest, fmt.Errorf("malformed request target %q", r.RequestURI))
	}
	t := h.server.table.Load()
	if t.oidcDomains != nil && h.interceptOIDC(w, r, t) {
		return nil
	}
	found, known := t.lookup(hostName(r.Host), r.URL)
	if found.route == nil {
		return unrouted(r, known)
	}
	if !h.server.observes {
		return h.serveWithHeaders(w, r, next, found)
	}
	return h.observe(w, r, next, found)
}

// unrouted returns the error for a request that matches no route. The status is normally 404. If
// the client reused a TLS connection that was opened for another host, the status is 421, which
// makes the client open a new connection.
func unrouted(r *http.Request, known bool) error {
	if !known && r.TLS != nil && !strings.EqualFold(r.TLS.ServerName, hostName(r.Host)) {
		return caddyhttp.Error(http.StatusMisdirectedRequest, fmt.Errorf("no route for host %q", r.Host))
	}
	return caddyhttp.Error(http.StatusNotFound, fmt.Errorf("no route for %q", r.Host+r.URL.Path))
}

// serve applies the route's settings to the request and proxies it.
func (h *handler) serve(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, m match) error {
	found := m.route
	config := &found.config
	if config.TLS != desired.TLSOff && !cameByTLS(r) {
		h.redirect(w, r)
		return nil
	}
	if !m.allows(r) {
		return caddyhttp.Error(http.StatusForbidden, errors.New("the client's address is not in the route's allow list"))
	}
	if (config.Options != nil || len(m.others) > 0) && h.redirectOrLimit(w, r, &m) {
		return nil
	}
	x := &exchange{match: m, responseHeader: w.Header()}
	x.pool, x.tried = found.pool, x.first[:0]
	if protected := m.protectedRoutes(); protected != nil {
		w = &headerEditor{ResponseWriter: w, edit: markPrivate}
		var admitted bool
		if x.identity, admitted = h.authenticate(w, r, found, protected); !admitted {
			return nil
		}
		if t := h.server.table.Load(); t != m.table { // a replica may have begun to stop during the check
			x.pool = cmp.Or(t.poolFor(r, &m), x.pool)
		}
	}
	if config.Maintenance {
		serveUnavailable(w, found)
		return nil
	}
	if config.MaxBody > 0 && r.ContentLength > config.MaxBody {
		return caddyhttp.Error(http.StatusRequestEntityTooLarge, &http.MaxBytesError{Limit: config.MaxBody})
	}
	if r.ContentLength != 0 {
		if config.MaxBody > 0 {
			r.Body = http.MaxBytesReader(w, r.Body, config.MaxBody)
		}
		r.Body = &requestBody{ReadCloser: r.Body, exchange: x, request: r, now: h.server.options.Now}
		x.uploading.Store(true)
	}
	if len(x.pool.backends) == 0 && !h.server.awaitReplica(r, x) {
		h.server.failures.addUnavailable(x)
		h.server.requestSample()
		serveUnavailable(w, found)
		return nil
	}
	removeSpoofedHeaders(r.Header, fromTrustedProxy(r))
	removeSpoofedTrailers(r, found)
	logins := &h.server.table.Load().loginCookies
	logins.filter(r.Header, config.Deployment, config.Service)
	if logins.renames(config.Deployment) {
		w = &headerEditor{ResponseWriter: w, edit: func(header http.Header) { logins.addOwner(header, config.Deployment) }}
	}
	if found.identityHeaders != nil {
		removeHeaders(r.Header, found.identityHeaders)
	}
	if !isGRPC(r) {
		keepUserAgents(r.Header)
	} else if body, _ := caddyhttp.IdleTimeoutsFromContext(r.Context()); body != nil {
		body.Override(grpcIdleTimeout, 0)
	}
	caddyhttp.SetVar(r.Context(), exchangeVar, x)
	err := h.proxyWithOptions(w, r, next, x)
	if err != nil && x.tooLarge.Load() {
		return caddyhttp.Error(http.StatusRequestEntityTooLarge, &http.MaxBytesError{Limit: config.MaxBody})
	}
	return err
}

// redirect redirects the client to HTTPS with status 308, which preserves the method and body.
func (h *handler) redirect(w http.ResponseWriter, r *http.Request) {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
		if strings.Contains(name, ":") {
			host = "[" + name + "]"
		}
	}
	if port := h.server.options.HTTPSPort; port != httpsPort {
		host += ":" + strconv.Itoa(int(port))
	}
	w.Header().Set("Connection", "close")
	location := "https://" + host + cmp.Or(rawPath(r.URL), "/")
	if r.URL.ForceQuery || r.URL.RawQuery != "" {
		location += "?" + r.URL.RawQuery
	}
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusPermanentRedirect)
}

// serveUnavailable responds with 503 for a service that has no ready replica, or is in maintenance.
func serveUnavailable(w http.ResponseWriter, found *route) {
	if options := found.config.Options; options != nil && options.UnavailablePage.ContentType != "" {
		serveUnavailablePage(w, &options.UnavailablePage)
		return
	}
	w.Header().Set("Retry-After", retryAfter)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusServiceUnavailable)
	if found.config.Maintenance {
		_, _ = fmt.Fprintln(w, "This service is down for maintenance. Please try again later.")
		return
	}
	_, _ = fmt.Fprintf(w, "503: %s (%s of %s)\n", found.pool.emptyReason(), found.config.Service, found.config.Deployment) // the client may have disconnected
}

// cameByTLS reports whether the client used TLS. The TLS connection may end at this node, or at a
// trusted proxy that reports it in X-Forwarded-Proto. With a chain of proxies, one "https" value in
// that header is enough, because the request would otherwise be redirected forever. Some proxies
// send "wss" for WebSockets.
func cameByTLS(r *http.Request) bool {
	if r.TLS != nil {
		return true
	}
	if !fromTrustedProxy(r) {
		return false
	}
	for proto := range strings.SplitSeq(strings.Join(r.Header.Values("X-Forwarded-Proto"), ","), ",") {
		if proto = strings.ToLower(strings.TrimSpace(proto)); proto == "https" || proto == "wss" {
			return true
		}
	}
	return false
}

// allows reports whether the client passes the allow list of every route that the request's path
// could match.
func (m *match) allows(r *http.Request) bool {
	closed := func(to *route) bool { return len(to.config.Allow) > 0 && !allowed(to.config.Allow, clientOf(r)) }
	return !closed(m.route) && !slices.ContainsFunc(m.others, closed)
}

// clientOf returns the client's address as Caddy determined it, taking trusted proxies into
// account. It returns the zero Addr if there is none.
func clientOf(r *http.Request) netip.Addr {
	text, _ := caddyhttp.GetVar(r.Context(), caddyhttp.ClientIPVarKey).(string)
	if host, _, err := net.SplitHostPort(text); err == nil {
		text = host
	}
	address, _ := netip.ParseAddr(text) // the zero Addr matches no prefix
	return address
}

// observe serves a request and records it in the metrics and the access log.
func (h *handler) observe(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, m match) error {
	found, options := m.route, &h.server.options
	start := options.Now()
	method, uri, host := r.Method, r.RequestURI, r.Host
	recorder := &statusWriter{ResponseWriterWrapper: &caddyhttp.ResponseWriterWrapper{ResponseWriter: w}}
	err := h.serveWithHeaders(recorder, r, next, m)
	status := recorder.status
	if failure, ok := errors.AsType[caddyhttp.HandlerError](err); ok {
		status = failure.StatusCode
	}
	took := options.Now().Sub(start)
	options.Metrics.Request(found.labels(), status, took)
	if !options.AccessLog {
		return err
	}
	replica := ""
	if x := exchangeOf(r.Context()); x != nil && x.last != nil {
		replica = x.last.replica
	}
	options.Log.InfoContext(context.WithoutCancel(r.Context()), "request",
		"deployment", found.config.Deployment, "service", found.config.Service, "replica", replica,
		"client", clientOf(r).String(), "method", method, "host", host, "uri", uri, "proto", r.Proto,
		"status", status, "bytes", recorder.bytes, "duration", took)
	return err
}

// statusWriter records the status and body size of a response.
type statusWriter struct {
	*caddyhttp.ResponseWriterWrapper
	status int
	bytes  int64
}

// WriteHeader implements http.ResponseWriter.
func (w *statusWriter) WriteHeader(status int) {
	if w.status == 0 && (status >= 200 || status == http.StatusSwitchingProtocols) {
		w.status = status
	}
	w.ResponseWriterWrapper.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *statusWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	n, err := w.ResponseWriterWrapper.Write(p)
	w.bytes += int64(n)
	return n, err
}

var (
	_ caddy.Provisioner           = (*handler)(nil)
	_ caddyhttp.MiddlewareHandler = (*handler)(nil)
)
