package dashboard

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// logLine is in the log of the example cluster.
const logLine = "out of paper"

const logPath = "/deployments/shop/logs"

// postLogin submits the login form of the loopback listener. headers holds pairs of name and value.
func postLogin(handler http.Handler, token string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, "http://127.0.0.1:7080/login", strings.NewReader("deployment=shop&token="+token))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w
}

// logInLocally logs in as live.js does, and returns the session key.
func logInLocally(t *testing.T, handler http.Handler) string {
	t.Helper()
	w := postLogin(handler, "right", "Accept", "text/plain")
	if w.Code != http.StatusOK || w.Header().Get("Set-Cookie") != "" {
		t.Fatalf("login: status %d, cookie %q, want 200 and no cookie", w.Code, w.Header().Get("Set-Cookie"))
	}
	return w.Body.String()
}

func sendWithSession(handler http.Handler, method, path, key string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "http://127.0.0.1:7080"+path, nil)
	r.Header.Set(sessionHeader, key)
	handler.ServeHTTP(w, r)
	return w
}

// wantNoLogLines checks that requests with the session key get no log lines, but can read all other
// pages.
func wantNoLogLines(t *testing.T, handler http.Handler, key string) {
	t.Helper()
	for _, path := range append([]string{logPath + "?find=paper"}, paths...) {
		want := http.StatusOK
		if strings.HasPrefix(path, logPath) {
			want = http.StatusUnauthorized
		}
		w := sendWithSession(handler, http.MethodGet, path, key)
		if leaked := strings.Contains(w.Body.String(), logLine); leaked || w.Code != want {
			t.Errorf("%s: status %d, want %d; shows a log line: %t", path, w.Code, want, leaked)
		}
	}
}

func TestLoopbackLogsNeedLogin(t *testing.T) {
	s := example(t)
	handler := serve(t, s)
	wantNoLogLines(t, handler, "")
	wantNoLogLines(t, handler, "guessed")
	if w := postLogin(handler, "wrong", "Accept", "text/plain"); w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "no such token") {
		t.Errorf("login with a wrong token: %d %s", w.Code, w.Body)
	}

	key := logInLocally(t, handler)
	for _, path := range []string{"/deployments/shop", logPath} {
		if w := sendWithSession(handler, http.MethodGet, path, key); !strings.Contains(w.Body.String(), logLine) {
			t.Errorf("%s with a session: status %d and no log line", path, w.Code)
		}
	}
	sendWithSession(handler, http.MethodPost, "/logout", key)
	wantNoLogLines(t, handler, key)

	key = logInLocally(t, handler)
	s.revoked.Store(true)
	wantNoLogLines(t, handler, key)
	if w := sendWithSession(handler, http.MethodGet, logPath, key); !strings.Contains(w.Body.String(), "was revoked") {
		t.Errorf("the login form does not mention the revocation: %s", w.Body)
	}
}

func TestLoopbackLoginWithoutJavaScript(t *testing.T) {
	handler := serve(t, example(t))
	if w := postLogin(handler, "right"); !strings.Contains(w.Body.String(), logLine) || w.Header().Get("Set-Cookie") != "" {
		t.Errorf("with the right token: status %d, cookie %q, want the log and no cookie", w.Code, w.Header().Get("Set-Cookie"))
	}
	if w := postLogin(handler, "wrong"); w.Code != http.StatusUnauthorized || strings.Contains(w.Body.String(), logLine) {
		t.Errorf("with a wrong token: %d %s", w.Code, w.Body)
	}
}

// Another port of localhost is the same site, but not the same origin.
func TestLoopbackLoginRefusesOtherOrigins(t *testing.T) {
	if w := postLogin(serve(t, example(t)), "right", "Sec-Fetch-Site", "same-site"); w.Code != http.StatusForbidden {
		t.Errorf("status %d, want 403", w.Code)
	}
}
