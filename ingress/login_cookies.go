package ingress

import (
	"net/http"
	"strings"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/ingress/cookies"
)

// Several auth services can have the same cookie names for the same parent domain, such as staging's and production's.
// The browser therefore gets a login cookie under a name such as authelia_session~sso--staging, and no other deployment
// can receive or overwrite it. The cookies of production's only auth service keep their names.

// ownerSeparator precedes the deployment in the name of such a cookie.
const ownerSeparator = "~"

// loginCookies decides which services receive the cookies of auth services.
type loginCookies struct {
	listed desired.LoginCookies
	auth   edgestate.AuthServices
}

// hasDefaultRule reports whether a cookie is a well-known login cookie for which cluster.yaml has no rule.
func (l *loginCookies) hasDefaultRule(name string) bool {
	_, isListed := l.listed.Hides(name, "", "")
	return l.auth.InUse && !isListed && desired.IsKnownLoginCookie(name)
}

// nameFor returns the name under which a service receives a browser's cookie, or "" if the cookie is hidden.
func (l *loginCookies) nameFor(name, deployment, service string) string {
	if hidden, _ := l.listed.Hides(name, deployment, service); hidden {
		return ""
	}
	if !l.hasDefaultRule(name) {
		return name
	}
	original, _, _ := strings.Cut(name, ownerSeparator)
	if name != l.browserName(original, deployment) {
		return ""
	}
	return original
}

// browserName returns the name under which a browser stores a deployment's login cookie.
func (l *loginCookies) browserName(name, deployment string) string {
	if !l.renames(deployment) {
		return name
	}
	return name + ownerSeparator + deployment
}

// filter removes the login cookies that a service may not receive from a request to that service.
func (l *loginCookies) filter(header http.Header, deployment, service string) {
	if len(l.listed) > 0 || l.auth.InUse {
		cookies.Rename(header, func(name string) string { return l.nameFor(name, deployment, service) })
	}
}

// renames reports whether addOwner can change a response of a deployment.
func (l *loginCookies) renames(deployment string) bool {
	return l.auth.InUse && deployment != l.auth.OnlyDeployment
}

// addOwner renames the login cookies in a deployment's response.
func (l *loginCookies) addOwner(header http.Header, deployment string) {
	if !l.renames(deployment) {
		return
	}
	for i, line := range header["Set-Cookie"] {
		name, rest, _ := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if l.hasDefaultRule(name) {
			original, _, _ := strings.Cut(name, ownerSeparator)
			header["Set-Cookie"][i] = l.browserName(original, deployment) + "=" + rest
		}
	}
}
