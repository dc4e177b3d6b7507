package ingress

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/jaco-sh/jaco/ingress/oidc"
)

// oidcRequestVar is the Caddy request variable that holds the *oidc.Request.
const oidcRequestVar = "jaco_oidc"

// oidcLogin is the authenticator for auth.oidc.
type oidcLogin struct{ *oidc.Client }

func newOIDCLogin(s *Server) oidcLogin {
	o := &s.options
	secret := o.Secret
	if secret == nil {
		secret = func(_ context.Context, secret string) ([]byte, error) { return []byte(secret), nil }
	}
	return oidcLogin{oidc.New(oidc.Options{
		Storage: o.Storage, Secret: secret, Cache: o.OIDCCache, Transport: cmp.Or(o.IssuerTransport, http.DefaultTransport),
		Changed: s.statusChanged.Broadcast, Now: o.Now, Log: o.Log,
	})}
}

// configure passes the settings to the client if any route needs them.
func (l oidcLogin) configure(config *Config, t *table) {
	if t.oidcDomains == nil {
		l.Set(nil)
	} else {
		l.Set(config.OIDC)
	}
}

// OIDCProblem returns why users cannot log in by OIDC on this node, or nil. Changed signals when the
// result may have changed.
func (s *Server) OIDCProblem() error { return s.oidc.Problem() }

func (l oidcLogin) authenticate(w http.ResponseWriter, r *http.Request, protected *route) (http.Header, bool) {
	request, found := caddyhttp.GetVar(r.Context(), oidcRequestVar).(*oidc.Request)
	if !found || !cameByTLS(r) {
		serveLoginError(w, http.StatusForbidden, "the login requires HTTPS")
		return nil, false
	}
	u, ok := l.Authenticate(w, request, protected.config.Auth)
	return user{id: u.Subject, email: u.Email, name: u.Name, groups: u.Groups}.identity(), ok
}

// removeCredentials does nothing, because interceptOIDC has already removed the cookies.
func (oidcLogin) removeCredentials(http.Header) {}

// oidcDomainsOf returns the sorted groups that the rules of each domain name. It has an entry for each
// domain with an OIDC login, and is nil if there is no such domain.
func oidcDomainsOf(routes []Route) map[string][]string {
	var domains map[string][]string
	for i := range routes {
		if r := &routes[i]; r.Auth != nil && r.Auth.OIDC != nil {
			if domains == nil {
				domains = map[string][]string{}
			}
			domains[r.Domain] = append(domains[r.Domain], r.Auth.OIDC.Groups...)
		}
	}
	for domain, groups := range domains {
		domains[domain] = sorted(groups)
	}
	return domains
}

// interceptOIDC runs before the route lookup. If the request's domain has an OIDC login, it removes the
// login's cookies, which the domain's open routes must not receive either, and serves the reserved
// paths. It reports whether it has sent a response.
func (h *handler) interceptOIDC(w http.ResponseWriter, r *http.Request, t *table) bool {
	host := hostName(r.Host)
	groups, found := t.oidcDomains[host]
	if _, parent, _ := strings.Cut(host, "."); t.hosts[host] == nil {
		groups, found = t.oidcDomains["*."+parent]
	}
	if !found {
		return false
	}
	request := oidc.NewRequest(r, oidc.Domain{Name: host, Groups: groups})
	switch {
	case !oidc.IsReserved(r.URL.Path):
		caddyhttp.SetVar(r.Context(), oidcRequestVar, request)
		return false
	case cameByTLS(r):
		h.server.oidc.ServeReserved(w, request, clientKey(clientOf(r), t.proxies))
	default:
		h.redirect(w, r)
	}
	return true
}
