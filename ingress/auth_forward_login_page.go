package ingress

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// Some auth services, such as Authelia, serve their login page with status 200 on every unknown path.
// A route with a wrong auth path would then admit every client.

// bodyNegotiationHeaders are not sent to an auth service. With them, a client could request a
// compressed or partial login page, which isWebPage would not recognize.
var bodyNegotiationHeaders = []string{"Accept-Encoding", "Range", "If-Range"}

// isLoginPage reports whether a response of the auth service has a 2xx status but is not a decision.
// That applies to a web page without any of the route's identity headers, unless the service refuses
// the same request without the client's credentials, as a web server with basic auth does.
func (a forwardAuth) isLoginPage(r *http.Request, protected *route, response *authResponse) (bool, error) {
	identifies := func(name string) bool { return response.header[name] != nil }
	if response.status/100 != 2 || !response.isWebPage() || slices.ContainsFunc(protected.config.Auth.Forward.Headers, identifies) {
		return false, nil
	}
	anonymous := r.WithContext(r.Context())
	anonymous.Header = http.Header{}
	control, err := a.check(r, protected, authRequestHeader(anonymous, protected))
	if err != nil {
		return false, err
	}
	// A redirect does not count, because a login page may redirect a client that has no cookie yet.
	return control.status != http.StatusUnauthorized && control.status != http.StatusForbidden, nil
}

// isWebPage reports whether the body is an HTML document. The content type is not enough, because
// many frameworks also use it for an empty body or the text "OK".
func (a *authResponse) isWebPage() bool {
	if !strings.Contains(strings.ToLower(a.header.Get("Content-Type")), "html") || len(a.body) == 0 {
		return false
	}
	body := bytes.ToLower(a.body)
	return a.header.Get("Content-Encoding") != "" || bytes.Contains(body, []byte("<html")) || bytes.Contains(body, []byte("<!doctype html"))
}

// loginPageRoutes returns the routes whose auth service last responded with a login page.
func (t *table) loginPageRoutes() []edgestate.RoutePlace {
	var found []edgestate.RoutePlace
	for _, r := range t.routes {
		if r.gotLoginPage.Load() && len(found) < edgestate.MaxLoginPageRoutes {
			found = append(found, edgestate.RoutePlace{Domain: r.config.Domain, Path: r.config.Path})
		}
	}
	return found
}
