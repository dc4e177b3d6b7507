package ingress

import (
	"fmt"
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

// authenticatorFor returns the authenticator for a login.
func (s *Server) authenticatorFor(auth *desired.RouteAuth) authenticator {
	switch {
	case auth.Basic != "":
		return s.basic
	case auth.Forward != nil:
		return forwardAuth{s}
	case auth.OIDC != nil:
		return s.oidc
	}
	return unknownLogin{}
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
		found, ok := h.server.authenticatorFor(to.config.Auth).authenticate(w, r, to)
		if !ok {
			return nil, false
		}
		if identity == nil && to.config.serviceKey() == serving.config.serviceKey() {
			identity = found
		}
	}
	for _, to := range protected {
		h.server.authenticatorFor(to.config.Auth).removeCredentials(r.Header)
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
