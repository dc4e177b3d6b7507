package desired

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// LoginCookie is a cookie that only some services may receive. Its JSON encoding is part of
// edgestate.State, so fields may be added but never renamed.
type LoginCookie struct {
	// Name is the cookie's name. A final * matches any suffix.
	Name string `json:"name"`
	// Services lists the services that receive the cookie, as SERVICE.DEPLOYMENT.
	Services []string `json:"services"`
}

// maxLoginCookies limits the cookies, and the services of one cookie.
const maxLoginCookies = 64

var loginCookieName = lazyRegexp(`^[\w.-]{1,200}\*?$`)

// LoginCookies is the section ingress.login_cookies.
type LoginCookies []LoginCookie

// Hides reports whether a cookie must be removed from a request to a service, and whether the list has that cookie.
func (list LoginCookies) Hides(name, deployment, service string) (hidden, isListed bool) {
	for _, c := range list {
		if prefix, anySuffix := strings.CutSuffix(c.Name, "*"); name == prefix || anySuffix && strings.HasPrefix(name, prefix) {
			if slices.Contains(c.Services, service+"."+deployment) {
				return false, true
			}
			isListed = true
		}
	}
	return isListed, isListed
}

// IsKnownLoginCookie reports whether a cookie has the default name of a session of Authelia or oauth2-proxy. The latter
// splits a large session into numbered cookies.
func IsKnownLoginCookie(name string) bool {
	name = strings.TrimPrefix(name, "__Secure-")
	return strings.HasPrefix(name, "authelia_session") || strings.HasPrefix(name, "_oauth2_proxy")
}

// IsKnownAuthImage reports whether an image is Authelia or oauth2-proxy.
func IsKnownAuthImage(image string) bool {
	name := path.Base(ImageRepository(image))
	return name == "authelia" || name == "oauth2-proxy"
}

func readLoginCookies(v *value, name string, rep *report) (list LoginCookies) {
	rep.expect(name, yamlschema.Of(yamlschema.Object))
	if v.shape != mapping || len(v.entries) > maxLoginCookies {
		rep.addf(v.line, name, "must map at most %d cookie names to their auth services, as in {authelia_session: [authelia.sso]}", maxLoginCookies)
		return nil
	}
	for _, e := range sortedEntries(v) {
		here, cookie := join(name, e.key), LoginCookie{Name: e.key}
		if !loginCookieName().MatchString(e.key) {
			rep.addf(e.line, here, "not a cookie name of letters, digits, _, . and -, with an optional * at the end")
		}
		if !rep.texts(e.value, here) {
			continue
		}
		if n := len(e.value.items); n == 0 || n > maxLoginCookies {
			rep.addf(e.line, here, "must list 1 to %d services", maxLoginCookies)
		}
		for i, item := range e.value.items {
			service, deployment, _ := strings.CutLast(item.text, ".")
			if !objectName.MatchString(service) || !objectName.MatchString(deployment) {
				rep.addf(item.line, fmt.Sprintf("%s[%d]", here, i), "%s is not of the form SERVICE.DEPLOYMENT", quoted(item.text))
			}
			cookie.Services = append(cookie.Services, item.text)
		}
		list = append(list, cookie)
	}
	return list
}
