package ingress

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// authenticator is one login method. The Server has one authenticator per method, for all routes.
type authenticator interface {
	// authenticate checks a request against the login of the route protected, which need not be the
	// route that serves the request. It returns the identity headers for the service, or sends a
	// response and returns false. It must not modify the request or read its body.
	authenticate(w http.ResponseWriter, r *http.Request, protected *route) (identity http.Header, ok bool)
	// removeCredentials removes the credentials that are meant for the ingress from an admitted request.
	removeCredentials(header http.Header)
}

// authenticatorsFor returns the authenticator for each method of a login.
func (s *Server) authenticatorsFor(auth *desired.RouteAuth) (all []authenticator) {
	if auth.Basic != "" {
		all = append(all, s.basic)
	}
	if auth.Forward != nil {
		all = append(all, forwardAuth{s})
	}
	if auth.OIDC != nil {
		all = append(all, s.oidc)
	}
	if all == nil {
		all = append(all, unknownLogin{})
	}
	return all
}

// unknownLogin refuses all requests. It handles a login method that a newer jacod has sent.
type unknownLogin struct{}

func (unknownLogin) authenticate(w http.ResponseWriter, _ *http.Request, _ *route) (http.Header, bool) {
	serveLoginError(w, http.StatusServiceUnavailable, "this node does not support the route's login method")
	return nil, false
}

func (unknownLogin) removeCredentials(http.Header) {}

// serveLoginError responds with a status and a reason in plain text. The reason is visible to clients
// that have not logged in.
func serveLoginError(w http.ResponseWriter, status int, reason string) {
	if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", retryAfter)
	}
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, fmt.Sprintf("%d: %s", status, reason), status)
}

// restricts reports whether a route has an allow list, a rate limit or a login.
func (r *Route) restricts() bool {
	return len(r.Allow) > 0 || r.Auth != nil || r.rateLimit().Requests > 0
}

// protectedRoutes returns one route for each distinct login that a request must pass. The route that
// serves the request comes first, if it has a login.
func (m *match) protectedRoutes() []*route {
	if m.route.config.Auth == nil && len(m.others) == 0 {
		return nil
	}
	var out []*route
	for _, to := range slices.Concat([]*route{m.route}, m.others) {
		sameLogin := func(r *route) bool {
			return r.config.Deployment == to.config.Deployment && r.config.TLS == to.config.TLS && r.config.Auth.Equal(to.config.Auth)
		}
		if to.config.Auth != nil && !slices.ContainsFunc(out, sameLogin) {
			out = append(out, to)
		}
	}
	return out
}

// authenticate checks a request against the logins of the protected routes. It returns the identity
// headers for the service of the route serving, or sends a response and returns false.
func (h *handler) authenticate(w http.ResponseWriter, r *http.Request, serving *route, protected []*route) (identity http.Header, ok bool) {
	for _, to := range protected {
		if to.config.TLS != desired.TLSOff && !cameByTLS(r) { // never ask for this route's credentials in plaintext
			h.redirect(w, r)
			return nil, false
		}
		if isAllowedPreflight(r, to.config.Auth.CORS) {
			continue
		}
		found, ok := h.server.checkLogin(w, r, to)
		if !ok {
			return nil, false
		}
		if identity == nil && to.config.serviceKey() == serving.config.serviceKey() {
			identity = found
		}
	}
	for _, to := range protected {
		for _, method := range h.server.authenticatorsFor(to.config.Auth) {
			method.removeCredentials(r.Header)
		}
	}
	return identity, true
}

// checkLogin checks a request against each login method of a route, and merges the identity headers.
func (s *Server) checkLogin(w http.ResponseWriter, r *http.Request, protected *route) (http.Header, bool) {
	identity := http.Header{}
	for _, method := range s.authenticatorsFor(protected.config.Auth) {
		found, ok := method.authenticate(w, r, protected)
		if !ok {
			return nil, false
		}
		maps.Copy(identity, found)
	}
	return identity, true
}

// methodOverrideHeaders make some frameworks treat a request as if it had another method.
var methodOverrideHeaders = []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"}

// isAllowedPreflight reports whether r is a CORS preflight request that the rule allows. Any client can
// claim an origin, so the request must be unable to do more than a preflight.
func isAllowedPreflight(r *http.Request, rule *desired.CORSRule) bool {
	if r.Method != http.MethodOptions || !rule.Allows(r.Header.Get("Origin")) || r.Header.Get("Access-Control-Request-Method") == "" ||
		r.ContentLength != 0 || r.Header["Upgrade"] != nil || r.URL.Query().Has("_method") {
		return false
	}
	for name := range r.Header {
		if slices.ContainsFunc(methodOverrideHeaders, func(pattern string) bool { return isHeader(name, pattern) }) {
			return false
		}
	}
	return true
}
