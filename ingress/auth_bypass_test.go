package ingress

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
	testissuer "github.com/jaco-sh/jaco/tests/harness/rig/issuer"
)

// guardedSite is an ingress whose service has protected and open routes, for one login method.
type guardedSite struct {
	*testServer
	// received has the requests that reached the service.
	received chan *wireRequest
	// refusals are the statuses for a client that has not logged in.
	refusals []int
	// credentials returns the header with which the user ada logs in at a host.
	credentials func(host string) field
	// forwardsCredentials is set if the service receives that header.
	forwardsCredentials bool
}

// withRoutes adds the routes to config. The function protect adds the login to a route.
func (s *guardedSite) withRoutes(config Config, protect func(Route) Route) Config {
	s.received = make(chan *wireRequest, 1)
	web := recorder(s.t.(*testing.T), nil, s.received)
	stripped := func(r Route) Route { r.StripPath = true; return r }
	other := plain("app.example", "/admin/docs", web)
	other.Service = "docs"
	config.Routes = []Route{
		plain("app.example", "/", web), protect(plain("app.example", "/admin", web)), plain("app.example", "/admin/open", web), other,
		stripped(plain("app.example", "/v1", web)), stripped(plain("app.example", "/api", web)), protect(stripped(plain("app.example", "/api/keys", web))),
		protect(plain("closed.example", "/", web)), plain("closed.example", "/public", web),
		protect(plain("*.wild.example", "/", web)), plain("open.example", "/", web),
	}
	config.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	return config
}

func basicSite(t *testing.T) *guardedSite {
	store := &passwordStore{files: map[string]string{"1": passwordLine(t, "ada", "secret")}}
	s := &guardedSite{testServer: start(t, store.install), refusals: []int{401}, credentials: func(string) field {
		return field{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("ada:secret"))}
	}}
	s.set(s.withRoutes(Config{PasswordFiles: []edgestate.PasswordFile{{Deployment: "shop", Secret: "users", Digest: "1"}}}, func(r Route) Route {
		r.Auth = &desired.RouteAuth{Basic: "users"}
		return r
	}))
	return s
}

func forwardSite(t *testing.T) *guardedSite {
	s := &guardedSite{
		testServer: start(t, nil), refusals: []int{302}, forwardsCredentials: true,
		credentials: func(string) field { return field{"Cookie", "session=ada"} },
	}
	sso := replica(t, "sso", sessionService)
	s.set(s.withRoutes(Config{}, func(r Route) Route { return withForwardAuth(r, sso) }))
	return s
}

func oidcSite(t *testing.T) *guardedSite {
	w, sessions := startWithOIDC(t, nil), map[string]string{}
	s := &guardedSite{testServer: w.testServer, refusals: []int{401}, credentials: func(host string) field {
		return field{"Cookie", sessions[hostName(host)]}
	}}
	w.set(s.withRoutes(Config{}, func(r Route) Route { return withOIDC(r, "ops") }))
	for _, host := range []string{"app.example", "closed.example", "any.wild.example"} {
		w.issuer.QueueUser(testissuer.User{Subject: "ada", Token: map[string]any{"groups": []string{"ops"}}})
		sessions[host] = w.logIn(host, "/admin")
	}
	return s
}

// forEachLogin runs a subtest for each login method.
func forEachLogin(t *testing.T, test func(*testing.T, *guardedSite)) {
	for name, site := range map[string]func(*testing.T) *guardedSite{"basic": basicSite, "forward": forwardSite, "oidc": oidcSite} {
		t.Run(name, func(t *testing.T) { test(t, site(t)) })
	}
}

// try sends a request as a trusted proxy that has terminated TLS. It returns the status, and the request
// that reached the service or nil.
func (s *guardedSite) try(r wireRequest, version int) (int, *wireRequest) {
	r.headers = append(slices.Clone(r.headers), field{"X-Forwarded-Proto", "https"})
	status, _ := r.send(s.http, version, nil) // a reset stream has status 0
	select {
	case got := <-s.received:
		return status, got
	default:
		return status, nil
	}
}

// protectedTargets lists spellings of protected paths, by host.
var protectedTargets = map[string][]string{
	"app.example": {
		"/admin", "/admin/", "/admin?x=/open", "//admin", "/./admin", "/x/../admin", "/admin/../x", "/admin/open/../x", "/admin/docs/../../x",
		"/%61dmin", "/%2561dmin", "/admin%2Fx", "/x/%2e%2e/admin", "/x/..%252fadmin", "/admin/open/%252e%252e/x",
		"/admin;a", "/;a/admin", "/x/..;/admin", "/admin/open;a", `/admin\x`, `/x\..\admin`, "/x%5c..%5cadmin",
		"/Admin", "/ADMIN/x", "/admin/OPEN", "/adm\u0131n", "/Admin/docs", "/admin#x", "/admin%3Fx", "/admin%00x", "/admin%20", "//x/admin",
		"/%" + strings.Repeat("25", 2000) + "61dmin",
		"/v1/admin", "/v1//admin", "/v1/x/../%41dmin", "/api/keys", "/api/Keys", "/api//keys", "/api;a/keys;b", "/api/x/..;/keys", "/api/%252e%252e/keys",
	},
	"closed.example":     {"/", "/public/../x", "/public/..;/x", "/public/%252e%252e/x", `/public/..\x`, "/public%2Fx", "/Public", "/.well-known/acme-challenge/x"},
	"CLOSED.example.:80": {"/"},
	"any.wild.example":   {"/", "/x"},
	"ANY.Wild.example.":  {"/"},
}

func TestLoginCoversAllPaths(t *testing.T) {
	forEachLogin(t, func(t *testing.T, s *guardedSite) {
		for version := 1; version <= 2; version++ {
			for host, targets := range protectedTargets {
				for _, target := range targets {
					r := wireRequest{method: "GET", host: host, target: target}
					if status, got := s.try(r, version); got != nil || !slices.Contains(s.refusals, status) {
						t.Errorf("HTTP/%d %s %.60q: status %d, and the service received %v", version, host, target, status, got)
					}
					r.headers = []field{s.credentials(host)}
					if status, got := s.try(r, version); got == nil {
						t.Errorf("HTTP/%d %s %.60q with a login: status %d", version, host, target, status)
					}
				}
			}
			for _, target := range []string{"/", "/admins", "/admin/open/x", "/admin/docs", "/v1/x", "/api/x", "/a%2Fb"} {
				if status, got := s.try(wireRequest{method: "GET", host: "app.example", target: target}, version); got == nil {
					t.Errorf("HTTP/%d, open path %s: status %d", version, target, status)
				}
			}
		}
	})
}

// requestKinds returns requests of every kind for closed.example.
func requestKinds() map[string]wireRequest {
	kinds := map[string]wireRequest{
		"websocket": {headers: []field{{"Connection", "Upgrade"}, {"Upgrade", "websocket"}, {"Sec-WebSocket-Version", "13"}, {"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="}}},
		"h2c":       {target: "/x", headers: []field{{"Connection", "Upgrade, HTTP2-Settings"}, {"Upgrade", "h2c"}, {"HTTP2-Settings", ""}}},
		"gRPC":      {method: "POST", target: "/pkg.Service/Call", headers: []field{{"Content-Type", "application/grpc"}, {"TE", "trailers"}}, body: make([]byte, 5), chunked: true},
		"preflight": {method: "OPTIONS", headers: []field{{"Origin", "http://app.example"}, {"Access-Control-Request-Method", "POST"}}},
		"expect":    {method: "PUT", headers: []field{{"Expect", "100-continue"}}, body: []byte("x")},
		"tunnel":    {method: "CONNECT", target: "closed.example:80"},
		"asterisk":  {method: "OPTIONS", target: "*"},
		"absolute":  {host: "open.example", target: "http://closed.example/"},
		"identity":  {headers: []field{{"Remote-User", "ada"}, {"X-Forwarded-User", "ada"}}},
		"rewritten": {headers: []field{{"X-Forwarded-Uri", "/public"}, {"X-Original-URL", "/public"}, {"X-Forwarded-Host", "open.example"}}},
		"empty":     {headers: []field{{"Authorization", "Basic Og=="}, {"Cookie", "session="}}},
		"malformed": {headers: []field{{"Authorization", "Basic !"}, {"Cookie", "=;\""}}},
	}
	for _, method := range []string{"HEAD", "POST", "DELETE", "TRACE", "CONNECT", "PROPFIND", "get"} {
		kinds[method] = wireRequest{method: method}
	}
	for name, r := range kinds {
		for part, fallback := range map[*string]string{&r.method: "GET", &r.host: "closed.example", &r.target: "/"} {
			if *part == "" {
				*part = fallback
			}
		}
		kinds[name] = r
	}
	return kinds
}

func TestLoginCoversAllRequests(t *testing.T) {
	forEachLogin(t, func(t *testing.T, s *guardedSite) {
		for name, r := range requestKinds() {
			for version := 1; version <= 2; version++ {
				if name == "absolute" && version == 2 {
					continue // :authority names the host, and that host is open
				}
				// net/http itself responds to "OPTIONS *". Some of the requests are invalid in HTTP/2.
				status, got := s.try(r, version)
				if got != nil || !slices.Contains(s.refusals, status) && name != "asterisk" && (version == 1 || status != 0 && status != 400) {
					t.Errorf("HTTP/%d %s: status %d, and the service received %v", version, name, status, got)
				}
			}
		}
		for name, version := range map[string]int{"websocket": 1, "gRPC": 2, "HEAD": 2, "preflight": 1} {
			r := requestKinds()[name]
			r.headers = append(r.headers, s.credentials(r.host))
			if status, got := s.try(r, version); got == nil || !slices.Equal(valuesOf(got, headerUser), []string{"ada"}) {
				t.Errorf("%s with a login: status %d, and the service received %v", name, status, got)
			}
		}
	})
}

// valuesOf returns the values of the headers and trailers that a CGI program would read as name.
func valuesOf(r *wireRequest, name string) (values []string) {
	variable := strings.NewReplacer("-", "_", ".", "_", "~", "_")
	for _, f := range slices.Concat(r.headers, r.trailers) {
		if strings.EqualFold(variable.Replace(f.name), variable.Replace(name)) {
			values = append(values, f.value)
		}
	}
	return values
}

func TestClientsCannotSetIdentity(t *testing.T) {
	var forged []field
	for _, name := range []string{"Remote-User", "remote-user", "REMOTE_USER", "Remote.User", "Remote~User", "Remote-Groups", "Remote_Email", "Remote-Name"} {
		forged = append(forged, field{name, "forged"})
	}
	grpc := field{"Content-Type", "application/grpc"}
	attempts := []struct {
		version int
		request wireRequest
	}{
		{1, wireRequest{headers: forged}},
		{2, wireRequest{headers: forged}},
		{2, wireRequest{headers: append(slices.Clone(forged), grpc)}},
		{1, wireRequest{headers: []field{{"Connection", "Remote-User, keep-alive"}}}},
		{1, wireRequest{trailers: forged, chunked: true, body: []byte("x")}},
		{2, wireRequest{trailers: forged, chunked: true, body: []byte("x")}},
		{2, wireRequest{headers: []field{grpc}, trailers: forged, chunked: true, body: []byte("x")}},
	}
	forEachLogin(t, func(t *testing.T, s *guardedSite) {
		for host, want := range map[string][]string{"closed.example": {"ada"}, "any.wild.example": {"ada"}, "open.example": nil} {
			for i, attempt := range attempts {
				r := attempt.request
				r.method, r.host, r.target = "POST", host, "/"
				if want != nil {
					r.headers = append(slices.Clone(r.headers), s.credentials(host))
				}
				status, got := s.try(r, attempt.version)
				if got == nil {
					t.Fatalf("%s, attempt %d: status %d", host, i, status)
				}
				if !slices.Equal(valuesOf(got, headerUser), want) || slices.ContainsFunc(slices.Concat(got.headers, got.trailers), func(f field) bool { return f.value == "forged" }) {
					t.Errorf("%s, attempt %d: the service received %v", host, i, got)
				}
				if want != nil && (valuesOf(got, s.credentials(host).name) != nil) != s.forwardsCredentials {
					t.Errorf("%s, attempt %d: wrong credentials in %v", host, i, got)
				}
			}
		}
	})
}

// A header that forward auth lists is removed even if the auth service does not set it. Other services
// still receive it.
func TestListedHeadersAreRemoved(t *testing.T) {
	s := forwardSite(t)
	for target, want := range map[string][]string{"/admin": nil, "/": nil, "/admin/docs": {"forged"}} {
		_, got := s.try(wireRequest{method: "GET", host: "app.example", target: target, headers: []field{s.credentials(""), {"X_Team", "forged"}}}, 1)
		if got == nil || !slices.Equal(valuesOf(got, "X-Team"), want) {
			t.Errorf("%s: the service received %v", target, got)
		}
	}
}

// A path that could match two protected routes needs both logins.
func TestAmbiguousPathNeedsBothLogins(t *testing.T) {
	store := &passwordStore{files: map[string]string{"1": passwordLine(t, "bob", "secret")}}
	w := start(t, store.install)
	web := replica(t, "web", showHeaders(headerUser))
	config := basicConfig(web, "1")
	config.Routes = append(config.Routes, withForwardAuth(plain("a.example", "/admin", web), replica(t, "sso", sessionService)))
	w.set(config)
	password := withPassword("bob", "secret")
	for want, edits := range map[int][]func(*http.Request){302: {password}, 401: {withSession}, 200: {password, withSession}} {
		if got := w.get("a.example", "/Admin", edits...); got.status != want {
			t.Errorf("status %d, want %d", got.status, want)
		}
	}
}

func TestBrokenAuthServiceFailsClosed(t *testing.T) {
	received := make(chan *wireRequest, 16)
	web := recorder(t, nil, received)
	responding := func(text string) []Backend {
		return []Backend{tcp(t, "sso", func(conn net.Conn) {
			_, _ = conn.Read(make([]byte, 4096))
			_, _ = io.WriteString(conn, text)
		})}
	}
	unready, stopping := replica(t, "unready", identify("")), replica(t, "stopping", identify(""))
	unready.Ready, stopping.Stopping = false, true
	for name, test := range map[string]struct {
		backends []Backend
		status   int
	}{
		"removed":   {nil, 503},
		"unready":   {[]Backend{unready, stopping}, 503},
		"stopped":   {[]Backend{dead(t, "sso")}, 502},
		"slow":      {[]Backend{replica(t, "sso", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))}, 504},
		"closing":   {responding(""), 502},
		"not HTTP":  {responding("200 OK\r\n\r\n"), 502},
		"only 100":  {responding("HTTP/1.1 100 Continue\r\n\r\n"), 502},
		"upgrading": {responding("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"), 502},
		"truncated": {responding("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nx"), 502},
		"too long":  {responding("HTTP/1.1 200 OK\r\n\r\n" + strings.Repeat("x", maxAuthResponse+1)), 502},
		"failing":   {responding("HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n"), 500},
		"unchanged": {responding("HTTP/1.1 304 Not Modified\r\n\r\n"), 304},
	} {
		t.Run(name, func(t *testing.T) {
			timeout := waitTimeout
			if test.status == http.StatusGatewayTimeout {
				timeout = 100 * time.Millisecond
			}
			w := start(t, func(o *Options) { o.AuthTimeout = timeout })
			w.set(Config{Routes: []Route{withForwardAuth(plain("a.example", "/", web), test.backends...)}})
			if got := w.get("a.example", "/", withSession); got.status != test.status || len(received) > 0 {
				t.Errorf("status %d, want %d; the service received %d requests", got.status, test.status, len(received))
			}
		})
	}
}
