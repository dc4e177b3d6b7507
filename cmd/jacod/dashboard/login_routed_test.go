package dashboard

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// visitor simulates a browser that connects through the ingress and keeps its cookie.
type visitor struct {
	handler http.Handler
	address string
	cookie  *http.Cookie
}

func (v *visitor) request(method, path, token string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "https://status.example.com"+path, strings.NewReader(url.Values{"token": {token}}.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("X-Forwarded-For", "6.6.6.6, "+v.address)
	if v.cookie != nil {
		r.AddCookie(v.cookie)
	}
	w := httptest.NewRecorder()
	v.handler.ServeHTTP(w, r)
	for _, cookie := range w.Result().Cookies() {
		v.cookie = cookie
	}
	return w
}

func TestLogin(t *testing.T) {
	now := noon
	d := New(example(t), func() time.Time { return now })
	handler := d.Remote()
	v := &visitor{handler: handler, address: "192.0.2.1"}
	for _, path := range append([]string{"/events", "/metrics", "/none", "/login"}, paths...) {
		for _, method := range []string{"GET", "HEAD"} {
			w := v.request(method, path, "")
			if body := w.Body.String(); w.Code != http.StatusUnauthorized || strings.Contains(body, sessionEndedText) || strings.Contains(body, "shop") || strings.Contains(body, "node-1") || !strings.Contains(body, "Log in") {
				t.Errorf("without a login %s %s: status %d: %s", method, path, w.Code, body)
			}
		}
	}
	if w := v.request("POST", "/login", "wrong"); w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "knows no such token") || v.cookie != nil {
		t.Errorf("a wrong token: %d %s", w.Code, w.Body)
	}
	if w := v.request("POST", "/login", "right"); w.Code != http.StatusSeeOther {
		t.Fatalf("the right token: %d %s", w.Code, w.Body)
	}
	if c := v.cookie; c == nil || !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteStrictMode || !c.Expires.Equal(noon.Add(time.Hour)) || strings.Contains(c.Value, "right") {
		t.Errorf("the cookie is %+v", c)
	}
	if w := v.request("GET", "/", ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "/deployments/shop") || !strings.Contains(w.Body.String(), "Log out") {
		t.Errorf("with a login: %d", w.Code)
	}
	if w := v.request("POST", "/deployments/shop", ""); w.Code == http.StatusOK {
		t.Errorf("POST: status %d", w.Code)
	}
	session := v.cookie
	now = noon.Add(time.Hour)
	if w := v.request("GET", "/", ""); w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), sessionEndedText) {
		t.Errorf("after the token has expired: %d %s", w.Code, w.Body)
	}
	now = noon
	v.request("POST", "/logout", "")
	v.cookie = session
	if w := v.request("GET", "/", ""); w.Code != http.StatusUnauthorized {
		t.Errorf("after the logout: %d", w.Code)
	}
}

// TestLoginIsLimited checks that too many failed logins lock out that client, and no other, for a
// minute.
func TestLoginIsLimited(t *testing.T) {
	now, s := noon, example(t)
	d := New(s, func() time.Time { return now })
	handler := d.Remote()
	v := &visitor{handler: handler, address: "2001:db8::1"}
	for range 2 * maxFailedLogins {
		v.request("POST", "/login", "wrong")
	}
	v.address = "2001:db8::2" // same /64 prefix
	if w := v.request("POST", "/login", "wrong"); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" || s.checks.Load() != maxFailedLogins {
		t.Errorf("after %d attempts, %d of which were checked: %d", 2*maxFailedLogins, s.checks.Load(), w.Code)
	}
	if w := (&visitor{handler: handler, address: "192.0.2.9"}).request("POST", "/login", "wrong"); w.Code != http.StatusUnauthorized {
		t.Errorf("another client: %d", w.Code)
	}
	now = now.Add(loginWindow)
	if w := v.request("POST", "/login", "wrong"); w.Code != http.StatusUnauthorized {
		t.Errorf("a minute later: %d", w.Code)
	}
}

// TestCrossSiteLoginIsRejected checks that a cross-site login request is rejected.
func TestCrossSiteLoginIsRejected(t *testing.T) {
	d := New(example(t), time.Now)
	r := httptest.NewRequest(http.MethodPost, "https://status.example.com/login", strings.NewReader("token=right"))
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	w := httptest.NewRecorder()
	d.Remote().ServeHTTP(w, r)
	if w.Code != http.StatusForbidden {
		t.Errorf("status %d, want 403", w.Code)
	}
}

func TestRevocationEndsSessionAndEventStream(t *testing.T) {
	s := example(t)
	synctest.Test(t, func(t *testing.T) {
		s.changed = make(chan struct{})
		d := New(s, func() time.Time { return noon })
		v := &visitor{handler: d.Remote(), address: "192.0.2.1"}
		v.request("POST", "/login", "right")
		ended := make(chan *httptest.ResponseRecorder)
		go func() { ended <- v.request("GET", "/events", "") }()
		synctest.Wait()

		s.revoked.Store(true)
		close(s.changed)
		began := time.Now()
		if body := (<-ended).Body.String(); body != ": hello\n\n"+changedEvent || time.Since(began) > eventDelay {
			t.Errorf("the stream ended %s after the revocation, with %.100q", time.Since(began), body)
		}
		w := v.request("GET", "/deployments/shop", "")
		if body := w.Body.String(); w.Code != http.StatusUnauthorized || !strings.Contains(body, "was revoked") || strings.Contains(body, "shop") {
			t.Errorf("after the revocation: %d %s", w.Code, body)
		}
	})
}
