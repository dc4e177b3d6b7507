package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// maxAuthResponse is the maximum size of the body of an auth service's response, in bytes.
const maxAuthResponse = 1 << 20

// forwardAuth asks a service whether to admit each request. Caddy's forward_auth is not used, because it
// is a configuration of the reverse proxy for each route, and a change would reload Caddy.
type forwardAuth struct{ server *Server }

// authResponse is the complete response of an auth service.
type authResponse struct {
	status int
	header http.Header
	body   []byte
}

func (a forwardAuth) authenticate(w http.ResponseWriter, r *http.Request, protected *route) (http.Header, bool) {
	// A wildcard route matches any first label. The auth service could parse "a,b" or "a:b" as another host.
	if strings.Trim(hostName(r.Host), "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
		serveLoginError(w, http.StatusBadRequest, "the host name is invalid")
		return nil, false
	}
	header, service := authRequestHeader(r, protected), protected.config.Auth.Forward
	deployment := cmp.Or(service.Deployment, protected.config.Deployment)
	logins := &a.server.table.Load().loginCookies
	logins.filter(header, deployment, service.Service)
	response, err := a.check(r, protected, header)
	loginPage := false
	if err == nil {
		logins.addOwner(response.header, deployment)
		loginPage, err = a.isLoginPage(r, protected, response)
	}
	switch {
	case errors.Is(err, errNoReplica):
		serveLoginError(w, http.StatusServiceUnavailable, "the auth service has no ready replica; see jaco status routes")
		return nil, false
	case errors.Is(err, context.DeadlineExceeded):
		serveLoginError(w, http.StatusGatewayTimeout, "the auth service did not respond in time")
		return nil, false
	case err != nil:
		serveLoginError(w, http.StatusBadGateway, "the request to the auth service failed")
		return nil, false
	case response.status/100 != 2:
		response.relay(w)
		return nil, false
	}
	if protected.gotLoginPage.Load() != loginPage {
		protected.gotLoginPage.Store(loginPage)
		wait.Wake(a.server.changed)
	}
	if loginPage {
		serveLoginError(w, http.StatusBadGateway, "the auth service responded with a web page instead of a decision; see jaco status routes")
		return nil, false
	}
	for _, cookie := range response.header["Set-Cookie"] { // a refreshed session
		w.Header().Add("Set-Cookie", cookie)
	}
	identity := http.Header{}
	for _, name := range protected.config.Auth.Forward.Headers {
		if values := response.header[name]; values != nil {
			identity[name] = values
		}
	}
	return identity, true
}

// removeCredentials removes nothing. The auth service's cookies reach open routes too, so
// loginCookies.filter removes them from all requests.
func (forwardAuth) removeCredentials(http.Header) {}

// check sends the auth request for r to the auth service. It waits for a replica that is being replaced.
func (a forwardAuth) check(r *http.Request, protected *route, header http.Header) (*authResponse, error) {
	c := candidates{pool: protected.authPool}
	current := func() *pool {
		if next := a.server.table.Load().exactRoute(protected.config.Domain, protected.config.Path); sameAccess(next, protected) {
			return next.authPool
		}
		return nil
	}
	for attempt := 1; ; attempt++ {
		response, err := a.checkAt(c.pool, r, protected, header)
		final := err == nil || errors.Is(err, context.DeadlineExceeded) || attempt == maxAttempts
		if final || !a.server.holder.await(r.Context(), &c, current) || a.server.limits.clientLeft(r) {
			return response, err
		}
	}
}

// checkAt sends the auth request for r to the replicas in a pool, until a replica responds.
func (a forwardAuth) checkAt(replicas *pool, r *http.Request, protected *route, header http.Header) (*authResponse, error) {
	if len(replicas.backends) == 0 {
		return nil, errNoReplica
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.server.options.AuthTimeout)
	defer cancel()
	target, err := url.ParseRequestURI(protected.config.Auth.Forward.Path)
	if err != nil {
		return nil, fmt.Errorf("parse the auth service's path: %w", err)
	}
	options := &a.server.options
	var tried []*backend
	for len(tried) < maxAttempts && ctx.Err() == nil {
		b := replicas.choose(options.Now(), tried)
		if b == nil {
			break
		}
		tried = append(tried, b)
		u := *target
		u.Scheme, u.Host = "http", b.address
		request := &http.Request{Method: http.MethodGet, URL: &u, Host: header.Get("X-Forwarded-Host"), Header: header}
		response, err := a.roundTrip(b, request.WithContext(ctx))
		if err == nil {
			b.succeeded()
			return response, nil
		}
		if r.Context().Err() == nil { // the client has not disconnected
			replicas.failed(b, options.Now())
			options.Metrics.UpstreamError(protected.labels(), b.replica)
			options.Log.Debug("request to an auth service failed", "deployment", protected.config.Deployment, "replica", b.replica, "error", err)
		}
	}
	return nil, cmp.Or(ctx.Err(), errors.New("no replica of the auth service responded"))
}

// roundTrip sends an auth request to one replica. It does not follow redirects.
func (a forwardAuth) roundTrip(b *backend, request *http.Request) (*authResponse, error) {
	b.active.Add(1)
	defer a.server.finished(b)
	response, err := a.server.connectionsTo(b).http1.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("send the request: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode < http.StatusOK {
		return nil, fmt.Errorf("unexpected status %d", response.StatusCode)
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, maxAuthResponse))
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return &authResponse{status: response.StatusCode, header: response.Header, body: body}, nil
}

// relay sends the response to the client.
func (a *authResponse) relay(w http.ResponseWriter) {
	removeConnectionHeaders(a.header)
	for name, values := range a.header {
		w.Header()[name] = append(w.Header()[name], values...)
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body) // the client may have disconnected
}

// requestDescriptionHeaders are the headers from which auth services read the original request. The
// ingress sets some of them, and accepts none from the client, even from a trusted proxy.
var requestDescriptionHeaders = slices.Concat(forwardingHeaders, []string{"X-Original-*", "X-Auth-Request-*"})

// authRequestHeader returns the header of the auth request for r: the client's headers, with a
// description of r in place of any description by the client.
func authRequestHeader(r *http.Request, protected *route) http.Header {
	header := r.Header.Clone()
	removeConnectionHeaders(header)
	removeHeaders(header, slices.Concat(requestDescriptionHeaders, framingHeaders, protected.identityHeaders, []string{"Expect"}, bodyNegotiationHeaders))
	if values := r.Header["Authorization"]; values != nil { // a credential, even if it is also an identity header
		header["Authorization"] = values
	}
	if protected.config.Auth.Basic != "" { // the password belongs to the route's other method
		delete(header, "Authorization")
	}
	if header["User-Agent"] == nil {
		header.Set("User-Agent", "") // prevents net/http's default
	}
	proto, host, uri := "http", hostName(r.Host), cmp.Or(rawPath(r.URL), "/")
	if cameByTLS(r) {
		proto = "https"
	}
	if _, port, err := net.SplitHostPort(r.Host); err == nil && port != "" && strings.Trim(port, "0123456789") == "" {
		host += ":" + port
	}
	if r.URL.RawQuery != "" {
		uri += "?" + r.URL.RawQuery
	}
	client := clientOf(r).Unmap().WithZone("").String()
	for name, value := range map[string]string{
		"X-Forwarded-Method": r.Method, "X-Forwarded-Proto": proto, "X-Forwarded-Host": host, "X-Forwarded-Uri": uri,
		"X-Forwarded-For": client, "X-Real-Ip": client,
	} {
		header[name] = []string{value}
	}
	return header
}

// removeConnectionHeaders removes the headers that apply to only one connection (RFC 9110, section 7.6.1).
func removeConnectionHeaders(header http.Header) {
	for name := range strings.SplitSeq(strings.Join(header["Connection"], ","), ",") {
		header.Del(strings.TrimSpace(name))
	}
	for _, name := range [...]string{"Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade"} {
		delete(header, name)
	}
}
