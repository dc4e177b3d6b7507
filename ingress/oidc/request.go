package oidc

import (
	"net/http"
	"strings"

	"github.com/jaco-sh/jaco/ingress/cookies"
)

// Browsers accept a cookie with the prefix __Host- only over HTTPS and for a single host.
const (
	// SessionCookie holds the encrypted session.
	SessionCookie = "__Host-jaco-session"
	// browserCookie holds a random value that ties a login in progress to the browser that started it.
	browserCookie = "__Host-jaco-login"
)

// Domain describes the domain of a request.
type Domain struct {
	// Name is the request's normalized host name.
	Name string
	// Groups lists the groups that the domain's rules name, sorted.
	Groups []string
}

// Request is an HTTPS request to a domain that has a route with an OIDC login.
type Request struct {
	http             *http.Request
	domain           Domain
	session, browser string // values of the cookies
}

// NewRequest wraps r, and moves this package's cookies out of its header, so that no service
// receives them.
func NewRequest(r *http.Request, domain Domain) *Request {
	request := &Request{http: r, domain: domain}
	cookies.Remove(r.Header, func(name, value string) bool {
		switch name {
		case SessionCookie:
			request.session = value
		case browserCookie:
			request.browser = value
		default:
			return false
		}
		return true
	})
	return request
}

// origin returns the origin that the client used.
func (r *Request) origin() string {
	return "https://" + strings.TrimSuffix(strings.ToLower(r.http.Host), ":443")
}

func (r *Request) isUpgrade() bool { return len(r.http.Header["Upgrade"]) > 0 }

// isNavigation reports whether a browser is loading a page, and can therefore follow a redirect to
// the issuer.
func (r *Request) isNavigation() bool {
	switch r.http.Header.Get("Sec-Fetch-Mode") {
	case "cors", "no-cors", "websocket":
		return false
	}
	return r.http.Method == http.MethodGet && !r.isUpgrade() && strings.Contains(r.http.Header.Get("Accept"), "text/html")
}

// isReadOnly reports whether the request has a safe method and does not open a WebSocket.
func (r *Request) isReadOnly() bool {
	method := r.http.Method
	return (method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions) && !r.isUpgrade()
}

// isCrossOrigin reports whether a page of another origin made the browser send the request.
// SameSite does not prevent that for other subdomains. http.CrossOriginProtection would pass all GET
// requests, including WebSockets.
func (r *Request) isCrossOrigin() bool {
	if site := r.http.Header.Get("Sec-Fetch-Site"); site != "" {
		return site != "same-origin" && site != "none"
	}
	origin := r.http.Header.Get("Origin")
	return origin != "" && origin != r.origin()
}

// setCookie sets a cookie for the given number of seconds. A negative number deletes the cookie.
// SameSite must be Lax, because the browser returns from the issuer's site.
func setCookie(w http.ResponseWriter, name, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}
