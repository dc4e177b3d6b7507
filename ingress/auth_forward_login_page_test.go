package ingress

import (
	"compress/gzip"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

const htmlPage = "<!doctype html><title>Login</title>"

// portal routes requests as Authelia does. It serves its login page, with status 200, for every path
// outside /api/.
var portal = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	switch {
	case strings.HasPrefix(r.URL.Path, "/api/"):
		sessionService(w, r)
	case r.URL.Path == "/compressed":
		w.Header().Set("Content-Encoding", "gzip")
		compressed := gzip.NewWriter(w)
		fmt.Fprint(compressed, htmlPage)
		compressed.Close()
	case r.URL.Path == "/with-cookie" && r.Header.Get("Cookie") == "":
		http.Redirect(w, r, "/set-cookie", http.StatusFound)
	default:
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(htmlPage))
	}
})

func TestForwardAuthIsNotSatisfiedByALoginPage(t *testing.T) {
	w := start(t, nil)
	web, sso := replica(t, "web", identify("web")), replica(t, "sso", portal)
	setPath := func(path string) {
		route := withForwardAuth(plain("a.example", "/", web), sso)
		route.Auth.Forward.Path = path
		w.set(Config{Routes: []Route{route}})
	}
	for _, path := range []string{"/", "/authz/forward-auth", "/compressed", "/with-cookie"} {
		setPath(path)
		for name, value := range map[string]string{"Accept": "*/*", "Range": "bytes=20-22"} {
			got := w.get("a.example", "/secret", func(r *http.Request) { r.Header.Set("Cookie", "visited=1"); r.Header.Set(name, value) })
			if got.status != http.StatusBadGateway {
				t.Errorf("auth path %s, %s: %s: status %d, want 502", path, name, value, got.status)
			}
		}
	}
	waitForLoginPageRoutes(t, w.server, edgestate.RoutePlace{Domain: "a.example", Path: "/"})

	setPath("/api/authz/forward-auth")
	waitForLoginPageRoutes(t, w.server)
	if got := w.get("a.example", "/secret", withSession); got.status != http.StatusOK {
		t.Errorf("with the correct path: status %d", got.status)
	}
}

func waitForLoginPageRoutes(t *testing.T, s *Server, want ...edgestate.RoutePlace) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for changed := s.Changed(); !slices.Equal(s.Status().LoginPageRoutes, want); {
		select {
		case <-changed:
			changed = s.Changed()
		case <-ctx.Done():
			t.Fatalf("the status lists %v, want %v", s.Status().LoginPageRoutes, want)
		}
	}
}

func TestForwardAuthAcceptsDecisionsInHTML(t *testing.T) {
	w := start(t, nil)
	web := replica(t, "web", identify("web"))
	for name, test := range map[string]struct {
		body, user string
		refusal    int
	}{
		"a short text":                {body: "OK", refusal: http.StatusFound},
		"a page with an identity":     {body: htmlPage, user: "ada", refusal: http.StatusFound},
		"a page that needs a session": {body: htmlPage, refusal: http.StatusUnauthorized},
	} {
		sso := replica(t, "sso", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			if r.Header.Get("Cookie") == "" {
				w.WriteHeader(test.refusal)
			} else if test.user != "" {
				w.Header().Set("Remote-User", test.user)
			}
			fmt.Fprint(w, test.body)
		}))
		w.set(Config{Routes: []Route{withForwardAuth(plain("a.example", "/", web), sso)}})
		if got := w.get("a.example", "/", withSession); got.status != http.StatusOK {
			t.Errorf("%s: status %d, want 200", name, got.status)
		}
	}
}
