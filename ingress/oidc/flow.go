package oidc

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/netip"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// The paths that are reserved on each domain with an OIDC login.
const (
	// CallbackPath receives the browser from the issuer.
	CallbackPath = "/.jaco/oidc/callback"
	// LogoutPath ends the browser's session.
	LogoutPath = "/.jaco/oidc/logout"
)

const (
	// flowLifetime is how long a user may take at the issuer.
	flowLifetime = 15 * time.Minute
	// browserIDSize is the length of the result of rand.Text.
	browserIDSize = 26
)

// flow is a login in progress. It is encrypted into the state parameter, so that any number of tabs
// can log in at once with a single cookie. Fields may be added but never renamed.
type flow struct {
	Browser  string `json:"b"` // the value of browserCookie
	Nonce    string `json:"n"`
	Verifier string `json:"v"` // for PKCE
	Target   string `json:"t"` // the path and query to return to; starts with "/"
	Expires  int64  `json:"x"` // Unix time
	// LongTarget is the digest of a target that is too long for Target.
	LongTarget string `json:"l,omitempty"`
	// NoGroupsScope is set if the issuer has refused the scope groups, which the settings do not name.
	NoGroupsScope bool `json:"g,omitempty"`
}

func newFlow() *flow { return &flow{Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()} }

func (flow) purpose() string { return "flow" }

// startLogin responds to a request without a session. It redirects a browser to the issuer.
func (c *Client) startLogin(w http.ResponseWriter, r *Request, s *state) {
	if !r.isNavigation() {
		w.Header().Set("WWW-Authenticate", "OIDC")
		servePage(w, http.StatusUnauthorized, page{Title: "Login required", Text: "Open this site in a browser to log in."})
		return
	}
	c.requestRefresh()
	if s.provider == nil {
		serveUnavailable(w)
		return
	}
	f := newFlow()
	f.Browser, f.Expires = r.browser, c.options.Now().Add(flowLifetime).Unix()
	f.saveTarget(w, r.http.URL.RequestURI())
	if len(f.Browser) != browserIDSize {
		f.Browser = rand.Text()
	}
	setCookie(w, browserCookie, f.Browser, int(flowLifetime/time.Second))
	s.redirectToIssuer(w, r, f)
}

func (s *state) redirectToIssuer(w http.ResponseWriter, r *Request, f *flow) {
	redirect(w, authorizationURL(s.oauthConfig(r, f), seal(s.credentials, r.domain.Name, *f), f))
}

func authorizationURL(config *oauth2.Config, state string, f *flow) string {
	return config.AuthCodeURL(state, gooidc.Nonce(f.Nonce), oauth2.S256ChallengeOption(f.Verifier))
}

// IsReserved reports whether ServeReserved handles a path.
func IsReserved(path string) bool { return path == CallbackPath || path == LogoutPath }

// ServeReserved serves CallbackPath and LogoutPath. Logins are rate limited by the given client
// address.
func (c *Client) ServeReserved(w http.ResponseWriter, r *Request, client netip.Addr) {
	switch path, method := r.http.URL.Path, r.http.Method; {
	case path == CallbackPath && method == http.MethodGet:
		c.finishLogin(w, r, client)
	case path == LogoutPath && (method == http.MethodGet || method == http.MethodPost):
		logout(w, r)
	default:
		w.Header().Set("Allow", http.MethodGet)
		servePage(w, http.StatusMethodNotAllowed, page{Title: "Method not allowed", Text: "Use GET."})
	}
}

// finishLogin handles the browser's return from the issuer. It contacts the issuer only for a login
// that this browser has started.
func (c *Client) finishLogin(w http.ResponseWriter, r *Request, client netip.Addr) {
	s, now, query := c.current(), c.options.Now(), r.http.URL.Query()
	if s.credentials == nil || s.provider == nil {
		serveUnavailable(w)
		return
	}
	f, valid := unseal[flow](s.credentials, r.domain.Name, query.Get("state"))
	if !valid {
		c.requestRefresh() // another node may have newer credentials
		f.Target = "/"
	}
	target, whole := f.loadTarget(r.http)
	back := r.origin() + target // with the origin, a target such as //example.org stays on this host
	failed := func(status int, text string) {
		servePage(w, status, page{Title: "Login failed", Text: text, Login: back})
	}
	succeeded := func() {
		if !whole {
			servePage(w, http.StatusOK, page{Title: "Logged in", Text: "The link that you opened was too long to keep during the login. Open it again."})
			return
		}
		if f.LongTarget != "" {
			setTargetCookies(w, "")
		}
		redirect(w, back)
	}
	_, loggedIn := s.credentials.sessionOf(r, now)
	switch current := valid && now.Unix() < f.Expires && subtle.ConstantTimeCompare([]byte(f.Browser), []byte(r.browser)) == 1; {
	case !current && valid && loggedIn: // another tab has logged in
		succeeded()
	case !current:
		failed(http.StatusBadRequest, "The login has expired, or was started in another browser. This site needs cookies.")
	case !c.limiter.allow(client, now):
		failed(http.StatusTooManyRequests, "There are too many logins. Try again in a minute.")
	case query.Get("error") == "invalid_scope" && s.provider.addsGroupsScope && !f.NoGroupsScope:
		// Keycloak lists the scopes of all clients, and refuses those that this client does not have.
		c.options.Log.Info("the OIDC issuer refused a scope; repeating the login without the scope groups", "domain", r.domain.Name)
		f.NoGroupsScope = true
		s.redirectToIssuer(w, r, &f)
	case query.Get("code") == "":
		c.reportRefusal(r, &s, &f)
		failed(http.StatusForbidden, "The login provider refused the login: "+shorten(query.Get("error")+" "+query.Get("error_description")))
	default:
		if status, text := c.createSession(w, r, &s, &f); status != 0 {
			failed(status, text)
			return
		}
		succeeded()
	}
}

// createSession exchanges the request's code and sets the session cookie. If that fails, it returns
// the status and the text for the user.
func (c *Client) createSession(w http.ResponseWriter, r *Request, s *state, f *flow) (status int, text string) {
	ctx := r.http.Context()
	user, err := c.exchange(ctx, s, s.oauthConfig(r, f), r.http.URL.Query().Get("code"), f)
	if errors.Is(err, errInvalidCode) || ctx.Err() != nil {
		c.options.Log.Debug("OIDC login failed", "domain", r.domain.Name, "error", err)
		return http.StatusBadRequest, "The login provider did not confirm the login. It may have expired."
	}
	if err != nil {
		c.options.Log.Warn("OIDC login failed", "domain", r.domain.Name, "error", shorten(err.Error()))
		if _, explained := errors.AsType[*setupError](err); !explained {
			err = &setupError{"the last OIDC login failed at the issuer's token endpoint; check that the issuer is up, and that no proxy or " +
				"rate limit blocks this node: " + shorten(err.Error())}
		}
		c.setLoginProblem(s, err)
		c.requestRefresh() // reports an issuer that is down
		return http.StatusBadGateway, "The login provider is unavailable, or this site's login is not set up correctly."
	}
	c.setLoginProblem(s, user.problem)
	value, fits := s.credentials.newSession(user, r.domain, c.options.Now())
	if !fits {
		return http.StatusForbidden, "Your account is in too many of the groups that this site admits. The site's routes must name fewer groups."
	}
	c.options.Log.Info("OIDC login", "domain", r.domain.Name, "subject", user.Subject, "email", user.Email, "groups", len(user.Groups))
	setCookie(w, SessionCookie, value, int(sessionLifetime/time.Second))
	return 0, ""
}
