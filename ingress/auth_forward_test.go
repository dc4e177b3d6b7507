package ingress

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

// withForwardAuth returns r with forward auth by the given replicas.
func withForwardAuth(r Route, backends ...Backend) Route {
	r.Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "sso", Port: 9091, Path: "/check?group=ops", Headers: []string{"Remote-User", "X-Team"}}}
	r.AuthBackends = backends
	return r
}

// sessionService is an auth service that admits requests with the cookie session=ada.
var sessionService = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	if cookie, err := r.Cookie("session"); err != nil || cookie.Value != "ada" {
		w.Header().Set("Set-Cookie", "state=1")
		w.Header().Set("Location", "https://sso.example/")
		w.WriteHeader(http.StatusFound)
		fmt.Fprint(w, "log in")
		return
	}
	w.Header().Set("Set-Cookie", "session=refreshed")
	w.Header().Set("Remote-User", "ada")
	w.Header().Set("X-Unlisted", "private")
	w.WriteHeader(http.StatusAccepted)
})

func withSession(r *http.Request) { r.Header.Set("Cookie", "session=ada") }

func TestForwardAuth(t *testing.T) {
	w := start(t, nil)
	web := replica(t, "web", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // first sends 100 Continue, if the client expects it
		w.Header().Set("Set-Cookie", "cart=1")
		fmt.Fprintf(w, "%v%v%s", r.Header["Remote-User"], r.Header["X-Unlisted"], body)
	}))
	// Requests fail over from the replica that is down.
	w.set(Config{Routes: []Route{withForwardAuth(plain("a.example", "/", web), dead(t, "down"), replica(t, "sso", sessionService))}})
	got := w.get("a.example", "/")
	if got.status != 302 || got.body != "log in" || got.header.Get("Location") != "https://sso.example/" || got.header.Get("Set-Cookie") != "state=1" {
		t.Errorf("without a session: %+v", got)
	}
	for _, expect := range []string{"", "100-continue"} {
		got = w.get("a.example", "/", withSession, func(r *http.Request) {
			r.Method, r.Body, r.ContentLength = http.MethodPost, io.NopCloser(strings.NewReader("body")), 4
			r.Header.Set("Expect", expect)
		})
		if got.status != 200 || got.body != "[ada][]body" || !slices.Equal(got.header["Set-Cookie"], []string{"session=refreshed", "cart=1"}) || got.header.Get("Remote-User") != "" {
			t.Errorf("with a session and Expect: %q: %+v", expect, got)
		}
	}
}

// The auth service receives the ingress's description of a request, even from behind a trusted proxy.
func TestForwardAuthRequest(t *testing.T) {
	w := start(t, nil)
	received := make(chan *wireRequest, 1)
	route := withForwardAuth(plain("*.a.example", "/app", replica(t, "web", identify("web"))), recorder(t, nil, received))
	route.StripPath = true
	w.set(Config{Routes: []Route{route}, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	sent := wireRequest{method: "POST", host: "X.A.example.:8443", target: "/app/a%2Fb?group=all", body: []byte("body"), headers: []field{
		{"Cookie", "a=b"}, {"Authorization", "Bearer c"}, {"X-Forwarded-For", "192.0.2.7"}, {"X-Forwarded-Proto", "https"},
		{"X-Forwarded-Uri", "/public"}, {"X_Forwarded_Uri", "/public"}, {"X-Forwarded-Host", "public.example"}, {"X-Forwarded-Method", "OPTIONS"},
		{"X-Original-URL", "/public"}, {"X-Original-Method", "OPTIONS"}, {"X-Real-IP", "10.0.0.1"}, {"Remote_User", "root"}, {"X-Team", "ops"},
		{"Connection", "X-Forwarded-Uri, Upgrade, X-Hop"}, {"X-Hop", "1"}, {"Upgrade", "websocket"},
	}}
	if status, err := sent.send(w.http, 1, nil); status != 200 {
		t.Fatalf("status %d, %v", status, err)
	}
	want := &wireRequest{method: "GET", host: "x.a.example:8443", target: "/check?group=ops", headers: []field{
		{"Authorization", "Bearer c"}, {"Cookie", "a=b"}, {"X-Forwarded-For", "192.0.2.7"}, {"X-Forwarded-Host", "x.a.example:8443"},
		{"X-Forwarded-Method", "POST"}, {"X-Forwarded-Proto", "https"}, {"X-Forwarded-Uri", "/app/a%2Fb?group=all"}, {"X-Real-Ip", "192.0.2.7"},
	}}
	if diff := cmp.Diff(want, <-received, cmp.AllowUnexported(wireRequest{}, field{})); diff != "" {
		t.Errorf("auth request (-want +got):\n%s", diff)
	}
	sent.host = "public.example,.a.example"
	if status, _ := sent.send(w.http, 1, nil); status != 404 {
		t.Errorf("two labels: status %d, want 404", status)
	}
	sent.host = "public,x.a.example"
	if status, _ := sent.send(w.http, 1, nil); status != 400 {
		t.Errorf("a list of hosts: status %d, want 400", status)
	}
}

// A stopping replica of the auth service is reported as busy until its checks have ended.
func TestAuthReplicaDrains(t *testing.T) {
	w := start(t, nil)
	departures, web := NewDepartures(w.server), replica(t, "web", identify("web"))
	busy := make(chan []string, 2)
	var sso Backend
	sso = replica(t, "sso", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		for _, stopping := range []bool{false, true} {
			b := sso
			b.Stopping = stopping
			if err := w.server.Set(t.Context(), Config{Routes: []Route{withForwardAuth(plain("a.example", "/", web), b)}}); err != nil {
				t.Error(err)
			}
			departures.Follow()
			replicas, _ := departures.Busy()
			busy <- replicas
		}
	}))
	w.set(Config{Routes: []Route{withForwardAuth(plain("a.example", "/", web), sso)}})
	if got := w.get("a.example", "/"); got.status != 200 {
		t.Fatalf("status %d", got.status)
	}
	if before, after := <-busy, <-busy; len(before) > 0 || !slices.Equal(after, []string{"sso"}) {
		t.Errorf("busy replicas: %v before the stop, %v after it", before, after)
	}
}

func TestLoginCookieReachesOnlyItsService(t *testing.T) {
	w := start(t, nil)
	echo := replica(t, "echo", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["Cookie"]) }))
	portal, imitation := plain("sso.example", "/", echo), withForwardAuth(plain("c.example", "/", echo), replica(t, "other", sessionService))
	portal.Service, imitation.Deployment = "sso", "other"
	w.set(Config{
		Routes:       []Route{withForwardAuth(plain("a.example", "/", echo), replica(t, "sso", sessionService)), plain("b.example", "/", echo), portal, imitation},
		LoginCookies: desired.LoginCookies{{Name: "session*", Services: []string{"sso.shop"}}},
	})
	const all = `session=ada; cart="a b"; session_1=x`
	for host, want := range map[string]string{"a.example": `[cart="a b"]`, "b.example": `[cart="a b"]`, "sso.example": "[" + all + "]", "c.example": "log in"} {
		if got := w.get(host, "/", sending("Cookie", all)); got.body != want {
			t.Errorf("%s: got %q, want %q", host, got.body, want)
		}
	}
}

func TestPreflightPassesTheLogin(t *testing.T) {
	w := start(t, nil)
	web := replica(t, "web", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["Remote-User"]) }))
	sso := replica(t, "sso", sessionService)
	api, admin := withForwardAuth(plain("a.example", "/", web), sso), withForwardAuth(plain("a.example", "/admin", web), sso)
	api.Auth.CORS = &desired.CORSRule{Origins: []string{"https://ui.example"}}
	w.set(Config{Routes: []Route{api, admin}})
	preflight := func(r *http.Request) {
		r.Method, r.Header = http.MethodOptions, http.Header{"Origin": {"https://ui.example"}, "Access-Control-Request-Method": {"PUT"}, "Remote-User": {"ada"}}
	}
	if got := w.get("a.example", "/", preflight); got.status != 200 || got.body != "[]" {
		t.Errorf("a preflight: %+v", got)
	}
	for name, change := range map[string]func(*http.Request){
		"another origin":  func(r *http.Request) { r.Header.Set("Origin", "https://other.example") },
		"another method":  func(r *http.Request) { r.Method = http.MethodGet },
		"no preflight":    func(r *http.Request) { r.Header.Del("Access-Control-Request-Method") },
		"a body":          func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("x")) },
		"method override": sending("X_HTTP_Method_Override", "DELETE"),
		"another route":   func(r *http.Request) { r.URL.Path = "/Admin" },
	} {
		if got := w.get("a.example", "/", preflight, change); got.status != 302 {
			t.Errorf("%s: status %d", name, got.status)
		}
	}
}

func TestRequestPassesEachLoginMethod(t *testing.T) {
	store := &passwordStore{files: map[string]string{"1": passwordLine(t, "team", "secret")}}
	w := start(t, store.install)
	sso := replica(t, "sso", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header["Authorization"] != nil {
			t.Error("the auth service received the password")
		}
		sessionService(w, r)
	}))
	config := basicConfig(replica(t, "web", showHeaders("Remote-User", "Authorization")), "1")
	config.Routes[0] = withForwardAuth(config.Routes[0], sso)
	config.Routes[0].Auth.Basic = "users"
	w.set(config)
	password := withPassword("team", "secret")
	if got := w.get("a.example", "/", withSession); got.status != http.StatusUnauthorized {
		t.Errorf("with only a session: %+v", got)
	}
	if got := w.get("a.example", "/", password); got.status != http.StatusFound {
		t.Errorf("with only a password: %+v", got)
	}
	if got := w.get("a.example", "/", password, withSession); got.body != "[ada][]" {
		t.Errorf("with both: %+v", got)
	}
}
