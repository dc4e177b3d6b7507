package dashboard

import (
	"context"
	"net/http"
	"strings"
)

const (
	// userHeader is the header in which the ingress names the user that it has authenticated.
	userHeader = "Remote-User"
	// ingressLogoutPath is served by the ingress, which owns the session.
	ingressLogoutPath = "/.jaco/oidc/logout"
)

// Trusted returns the handler for requests that have passed the OIDC login of the ingress. It believes
// userHeader, so it must be served only on a socket to which the ingress sends no other requests.
func (d *Dashboard) Trusted() http.Handler {
	mux := http.NewServeMux()
	d.register(mux, d.requireUser, withSecurityHeaders)
	mux.Handle("POST /logout", withSecurityHeaders(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, ingressLogoutPath, http.StatusSeeOther)
	}))
	return mux
}

// requireUser serves a page to requests that name a user. The ingress checks the session only when a
// request starts, so an event stream ends after sessionLifetime at the latest.
func (d *Dashboard) requireUser(next http.HandlerFunc) http.Handler {
	return withSecurityHeaders(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(userHeader) == "" {
			http.Error(w, "The ingress did not name a user.", http.StatusUnauthorized)
			return
		}
		scope, admitted := d.source.UserScope(r.Header.Get("Remote-Email"), strings.Split(r.Header.Get("Remote-Groups"), ","))
		if !admitted {
			http.Error(w, "The section oidc of cluster.yaml gives this user no access.", http.StatusForbidden)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), sessionLifetime)
		defer cancel()
		next(w, withViewer(r.WithContext(ctx), viewer{scope: scope, recheck: func() error { return nil }}))
	})
}
