package ingress

import (
	"net/http"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/ingress/cookies"
)

// loginCookies decides which services receive the cookies of auth services.
type loginCookies struct {
	listed          desired.LoginCookies
	authDeployments []string
}

// hides reports whether a cookie must be removed from a request to a service.
func (l *loginCookies) hides(name, deployment, service string) bool {
	if hidden, isListed := l.listed.Hides(name, deployment, service); isListed {
		return hidden
	}
	isReceiver := len(l.authDeployments) == 0 || slices.Contains(l.authDeployments, deployment)
	return !isReceiver && desired.IsKnownLoginCookie(name)
}

// hideLoginCookies removes the login cookies that a service may not receive from a request to that service.
func (s *Server) hideLoginCookies(header http.Header, deployment, service string) {
	if l := &s.table.Load().loginCookies; len(l.listed)+len(l.authDeployments) > 0 {
		cookies.Remove(header, func(name, _ string) bool { return l.hides(name, deployment, service) })
	}
}
