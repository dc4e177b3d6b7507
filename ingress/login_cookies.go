package ingress

import (
	"net/http"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/ingress/cookies"
)

// Staging's auth service has the same cookie names as production's, often for the same parent domain. The browser
// therefore gets staging's cookies under a name such as authelia_session~sso--staging, and neither service can receive or
// overwrite the other's session.

// ownerSeparator precedes the deployment in the name of such a cookie.
const ownerSeparator = "~"

// loginCookies decides which services receive the cookies of auth services.
type loginCookies struct {
	listed          desired.LoginCookies
	authDeployments []string
}

// hasDefaultRule reports whether a cookie is a well-known login cookie for which cluster.yaml has no rule.
func (l *loginCookies) hasDefaultRule(name string) bool {
	_, isListed := l.listed.Hides(name, "", "")
	return len(l.authDeployments) > 0 && !isListed && desired.IsKnownLoginCookie(name)
}

// nameFor returns the name under which a service receives a browser's cookie, or "" if the cookie is hidden.
func (l *loginCookies) nameFor(name, deployment, service string) string {
	if hidden, _ := l.listed.Hides(name, deployment, service); hidden {
		return ""
	}
	if !l.hasDefaultRule(name) {
		return name
	}
	original, owner, hasOwner := strings.Cut(name, ownerSeparator)
	isReceiver := owner == deployment
	if !hasOwner {
		isReceiver = !inFurtherEnvironment(deployment) && slices.Contains(l.authDeployments, deployment)
	}
	if !isReceiver {
		return ""
	}
	return original
}

// filter removes the login cookies that a service may not receive from a request to that service.
func (l *loginCookies) filter(header http.Header, deployment, service string) {
	if len(l.listed)+len(l.authDeployments) > 0 {
		cookies.Rename(header, func(name string) string { return l.nameFor(name, deployment, service) })
	}
}

// renames reports whether addOwner can change a response of a deployment.
func (l *loginCookies) renames(deployment string) bool {
	return len(l.authDeployments) > 0 && inFurtherEnvironment(deployment)
}

// addOwner renames the login cookies in a response of a further environment.
func (l *loginCookies) addOwner(header http.Header, deployment string) {
	if !l.renames(deployment) {
		return
	}
	for i, line := range header["Set-Cookie"] {
		name, rest, _ := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if l.hasDefaultRule(name) && !strings.Contains(name, ownerSeparator) {
			header["Set-Cookie"][i] = name + ownerSeparator + deployment + "=" + rest
		}
	}
}

// inFurtherEnvironment recognizes a name such as shop--staging.
func inFurtherEnvironment(deployment string) bool { return strings.Contains(deployment, "--") }
