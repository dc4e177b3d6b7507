package oidc

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

const (
	// sessionLifetime is how long a login lasts.
	sessionLifetime = 12 * time.Hour
	// maxCookie limits the size of the session cookie's value, in bytes. Browsers accept 4,096 bytes,
	// and some proxies allow only as much for all headers of a response.
	maxCookie = 3072
	// justLoggedIn is how long after a login another redirect to the issuer could be part of a loop.
	justLoggedIn = time.Minute
	// maxShownGroups limits the groups that a refusal shows.
	maxShownGroups = 20
)

// session is the content of SessionCookie. Fields may be added but never renamed.
type session struct {
	User
	Expires int64 `json:"x"` // Unix time
	// Filter is set if the user's groups did not fit in the cookie. It is the digest of the
	// Domain.Groups to which they were reduced.
	Filter string `json:"f,omitempty"`
	Gap    gap    `json:"m,omitempty"`
}

func (session) purpose() string { return "session" }

func (d Domain) groupsDigest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", d.Groups))
	return fmt.Sprintf("%x", sum[:8])
}

// newSession returns the value of a user's session cookie. It returns false if the value is too
// large even without the groups that no rule of the domain names.
func (c *credentials) newSession(user claims, domain Domain, now time.Time) (string, bool) {
	s := session{User: user.User, Gap: user.gap, Expires: now.Add(sessionLifetime).Unix()}
	value := seal(c, domain.Name, s)
	if len(value) > maxCookie {
		s.Filter = domain.groupsDigest()
		s.Groups = slices.DeleteFunc(slices.Clone(s.Groups), func(group string) bool {
			_, named := slices.BinarySearch(domain.Groups, group)
			return !named
		})
		value = seal(c, domain.Name, s)
	}
	return value, len(value) <= maxCookie
}

// sessionOf returns the request's session, if it has a valid one.
func (c *credentials) sessionOf(r *Request, now time.Time) (session, bool) {
	s, ok := unseal[session](c, r.domain.Name, r.session)
	return s, ok && now.Unix() < s.Expires
}

// Authenticate returns the request's user if auth.OIDC admits that user. Otherwise it sends a response
// and returns false. It contacts neither the issuer nor jacod.
func (c *Client) Authenticate(w http.ResponseWriter, r *Request, auth *desired.RouteAuth) (User, bool) {
	s, rule := c.current(), auth.OIDC
	if s.credentials == nil {
		serveUnavailable(w)
		return User{}, false
	}
	found, loggedIn := s.credentials.sessionOf(r, c.options.Now())
	admitted := loggedIn && rule.Admits(found.Email, found.Groups)
	switch {
	case admitted && isUnlistedPersonalAccount(s.settings, found.User):
		servePage(w, http.StatusForbidden, page{Title: "Access denied", Logout: true, Text: "You are logged in as " + found.Email +
			", which is a personal Google account. Log out, and use an account that your organization manages. " +
			"An administrator can also add the address to oidc.personal_accounts in cluster.yaml."})
	case admitted && (r.isReadOnly() || !r.isCrossOrigin() || auth.CORS.Allows(r.http.Header.Get("Origin"))):
		return found.User, true
	case admitted:
		servePage(w, http.StatusForbidden, page{Title: "Request refused", Text: "The request came from a page on another domain."})
	case !loggedIn, found.Filter != "" && found.Filter != r.domain.groupsDigest(): // the rule may now name an omitted group
		c.startLogin(w, r, &s)
	case found.Gap == gapUserInfo && time.Unix(found.Expires, 0).Sub(c.options.Now()) < sessionLifetime-justLoggedIn:
		c.startLogin(w, r, &s)
	case found.Gap == gapUserInfo: // the missing claims might admit the user
		setCookie(w, SessionCookie, "", -1)
		servePage(w, http.StatusBadGateway, page{Title: "Login failed", Text: "The login provider did not send your details.", Login: r.origin() + r.http.URL.RequestURI()})
	default:
		serveRefusal(w, &found)
	}
	return User{}, false
}

// serveRefusal responds to a user that the rule does not admit.
func serveRefusal(w http.ResponseWriter, user *session) {
	text := "You are logged in as " + cmp.Or(user.Email, user.Name, user.Subject) + ". This account may not open this page."
	if user.Email == "" {
		text += " The login provider sent no verified email address."
	}
	switch n := len(user.Groups); {
	case user.Gap == gapGroups:
		text += " The login provider sent no groups, because your account has too many."
	case n == 0:
		text += " The login provider sent no matching groups."
	case n > maxShownGroups:
		text += fmt.Sprintf(" Your groups are %s and %d more.", strings.Join(user.Groups[:maxShownGroups], ", "), n-maxShownGroups)
	default:
		text += " Your groups are " + strings.Join(user.Groups, ", ") + "."
	}
	servePage(w, http.StatusForbidden, page{Title: "Access denied", Text: text + " If your access has just changed, log out and in again.", Logout: true})
}

// logout deletes the session cookie. It does not redirect, because the issuer would log the user in
// again at once. A link on another site only leads to a confirmation.
func logout(w http.ResponseWriter, r *Request) {
	if r.isCrossOrigin() {
		servePage(w, http.StatusOK, page{Title: "Log out", Text: "Do you want to log out of " + r.domain.Name + "?", Logout: true})
		return
	}
	setCookie(w, SessionCookie, "", -1)
	servePage(w, http.StatusOK, page{Title: "Logged out", Text: "You have logged out of " + r.domain.Name + ".", Login: r.origin() + "/"})
}
