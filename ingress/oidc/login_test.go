package oidc

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig/issuer"
)

func TestLoginAcrossNodes(t *testing.T) {
	c := newCluster(t)
	b := c.readyNode().newBrowser()
	c.issuer.QueueUser(ada())
	start := b.step(site + "/a%2Fb?x=1&y=2")
	request, _ := url.Parse(start.location())
	for name, want := range map[string]string{"code_challenge_method": "S256", "scope": "openid email profile groups", "redirect_uri": site + CallbackPath} {
		if got := request.Query().Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	b.via = c.readyNode()
	done := b.step(b.step(start.location()).location())
	for _, cookie := range slices.Concat(start.Cookies(), done.Cookies()) {
		if !cookie.Secure || !cookie.HttpOnly || cookie.Domain != "" || cookie.Path != "/" || cookie.MaxAge <= 0 || cookie.SameSite != http.SameSiteLaxMode {
			t.Errorf("the cookie has wrong attributes: %s", cookie.Raw)
		}
	}
	b.via = c.readyNode()
	if got, want := b.step(done.location()).body, site+"/a%2Fb?x=1&y=2 {1 ada@example.com Ada [dev ops]}"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRules(t *testing.T) {
	c := newCluster(t)
	c.rule = desired.OIDCRule{Groups: []string{"ops"}, Emails: []string{"*@corp.example", "kim@example.com"}}
	n := c.readyNode()
	for name, test := range map[string]struct {
		token, info jwt.MapClaims
		status      int
	}{
		"no claims":                {status: 403},
		"group":                    {token: jwt.MapClaims{"groups": []string{"a", "ops"}}, status: 200},
		"group as a string":        {token: jwt.MapClaims{"groups": "ops"}, status: 200},
		"group in another case":    {token: jwt.MapClaims{"groups": []string{"OPS"}}, status: 403},
		"groups of another type":   {token: jwt.MapClaims{"groups": map[string]bool{"ops": true}}, status: 403},
		"group from userinfo":      {info: jwt.MapClaims{"groups": []string{"ops"}}, status: 200},
		"userinfo of another user": {info: jwt.MapClaims{"sub": "2", "groups": []string{"ops"}}, status: 502},
		"address":                  {token: jwt.MapClaims{"email": "Kim@Example.com", "email_verified": true}, status: 200},
		"verified as a string":     {token: jwt.MapClaims{"email": "kim@example.com", "email_verified": "true"}, status: 200},
		"unverified address":       {token: jwt.MapClaims{"email": "kim@example.com", "email_verified": false}, status: 403},
		"no verification claim":    {token: jwt.MapClaims{"email": "kim@example.com"}, status: 403},
		"address from userinfo":    {info: jwt.MapClaims{"email": "x@corp.example", "email_verified": true}, status: 200},
		"another address verified": {token: jwt.MapClaims{"email": "kim@example.com"}, info: jwt.MapClaims{"email": "x@example.com", "email_verified": true}, status: 403},
		"another audience":         {token: jwt.MapClaims{"groups": "ops", "aud": "other"}, status: 502},
		"another issuer":           {token: jwt.MapClaims{"groups": "ops", "iss": "https://other.example"}, status: 502},
		"expired token":            {token: jwt.MapClaims{"groups": "ops", "exp": 1}, status: 502},
		"no subject":               {token: jwt.MapClaims{"groups": "ops", "sub": ""}, status: 502},
		"another nonce":            {token: jwt.MapClaims{"groups": "ops", "nonce": "x"}, status: 400},
	} {
		wantStatus(t, name, n.newBrowser().logIn(issuer.User{Subject: "1", Token: test.token, Info: test.info}), test.status)
	}
}

func TestRuleIsCheckedOnEachRequest(t *testing.T) {
	c := newCluster(t)
	b := c.readyNode().newBrowser()
	user := ada()
	user.Token["email"] = "<b>@example.com"
	wantStatus(t, "before the change", b.logIn(user), 200)
	c.rule.Groups = []string{"finance"}
	if got := b.step(site); got.StatusCode != http.StatusForbidden || !strings.Contains(got.body, "&lt;b&gt;@example.com") {
		t.Errorf("after the change: %d %s", got.StatusCode, got.body)
	}
	c.rule.Groups = nil
	wantStatus(t, "an empty rule", b.step(site), 403)
}

func TestOnlyNavigationsAreRedirected(t *testing.T) {
	b := newCluster(t).readyNode().newBrowser()
	for name, got := range map[string]response{
		"curl":      b.send("GET", site, "Accept", "*/*"),
		"fetch":     b.send("GET", site, "Accept", "text/html", "Sec-Fetch-Mode", "cors"),
		"form":      b.send("POST", site, "Accept", "text/html", "Sec-Fetch-Mode", "navigate"),
		"preflight": b.send("OPTIONS", site),
		"websocket": b.send("GET", site, "Accept", "text/html", "Upgrade", "websocket"),
	} {
		wantStatus(t, name, got, 401)
	}
}

func TestCrossOriginRequests(t *testing.T) {
	b := newCluster(t).readyNode().newBrowser()
	b.logIn(ada())
	for _, test := range []struct {
		method  string
		headers []string
		status  int
	}{
		{"GET", []string{"Sec-Fetch-Site", "cross-site"}, 200},
		{"GET", []string{"Upgrade", "websocket", "Origin", site}, 200},
		{"GET", []string{"Upgrade", "websocket", "Origin", "https://other.example"}, 403},
		{"GET", []string{"Upgrade", "websocket", "Origin", "http://app.example"}, 403},
		{"GET", []string{"Upgrade", "websocket", "Origin", "null"}, 403},
		{"CONNECT", []string{"Origin", "https://other.example"}, 403}, // a WebSocket over HTTP/2
		{"POST", []string{"Sec-Fetch-Site", "same-site"}, 403},
		{"POST", []string{"Sec-Fetch-Site", "same-origin", "Origin", "null"}, 200},
		{"POST", nil, 200},
	} {
		wantStatus(t, fmt.Sprint(test.method, test.headers), b.send(test.method, site+"/", test.headers...), test.status)
	}
}

func TestLoginReturnsToTheSameHost(t *testing.T) {
	n := newCluster(t).readyNode()
	long := strings.Repeat("x", maxTarget)
	for target, want := range map[string]string{
		"//other.example/x": "//other.example/x", `/\other.example`: "/%5Cother.example", "/a?" + long: "/a?" + long, "//" + long: "//" + long, "": "/",
	} {
		b := n.newBrowser()
		if got := b.step(b.callback(site+target, ada())).location(); got != site+want {
			t.Errorf("%.40s returns to %s, want %s", target, got, site+want)
		}
	}
}

func TestInvalidCallbacksDoNotReachTheIssuer(t *testing.T) {
	c := newCluster(t)
	n := c.readyNode()
	b, other := n.newBrowser(), n.newBrowser()
	callback := b.callback(site, ada())
	wantStatus(t, "a browser without cookies", other.step(callback), 400)
	other.step(site)
	wantStatus(t, "a browser with another login", other.step(callback), 400)
	wantStatus(t, "no state", b.step(site+CallbackPath+"?code=x"), 400)
	wantStatus(t, "a changed state", b.step(strings.Replace(callback, "state=", "state=AAAA", 1)), 400)
	wantStatus(t, "an error from the issuer", b.step(strings.Replace(callback, "code=", "error=", 1)), 403)
	wantStatus(t, "POST", b.send("POST", callback), 405)
	c.advance(flowLifetime)
	wantStatus(t, "too late", b.step(callback), 400)
	if got := c.issuer.Requests(mockoidc.TokenEndpoint); got != 0 || b.session() != "" || other.session() != "" {
		t.Errorf("%d token requests; sessions %q and %q", got, b.session(), other.session())
	}
}

func TestCodeOfAnotherLoginIsRefused(t *testing.T) {
	n := newCluster(t).readyNode()
	b := n.newBrowser()
	own, _ := url.Parse(b.callback(site, ada()))
	foreign, _ := url.Parse(n.newBrowser().callback(site, ada()))
	wantStatus(t, "callback", b.step(site+CallbackPath+"?state="+own.Query().Get("state")+"&code="+foreign.Query().Get("code")), 400)
	if err := n.Problem(); err != nil {
		t.Errorf("a client caused a problem in the status: %v", err)
	}
}

func TestTabsLogInAtOnce(t *testing.T) {
	b := newCluster(t).readyNode().newBrowser()
	first, second := b.callback(site+"/1", ada()), b.callback(site+"/2", ada())
	wantStatus(t, "the first tab", b.open(first), 200)
	wantStatus(t, "the second tab", b.open(second), 200)
}

func TestCallbacksAreRateLimited(t *testing.T) {
	c := newCluster(t)
	b := c.readyNode().newBrowser()
	callback := strings.Replace(b.callback(site, ada()), "code=", "code=x", 1)
	for range clientBurst {
		wantStatus(t, "within the limit", b.step(callback), 400)
	}
	before := c.issuer.Requests(mockoidc.TokenEndpoint)
	wantStatus(t, "over the limit", b.step(callback), 429)
	if c.issuer.Requests(mockoidc.TokenEndpoint) != before {
		t.Error("a refused callback reached the issuer")
	}
}

func TestExchangeLimiterBoundsAllClients(t *testing.T) {
	l, now, allowed := newExchangeLimiter(), time.Now(), 0
	for client, i := netip.MustParseAddr("10.0.0.0"), 0; i < 2*maxClients; client, i = client.Next(), i+1 {
		if l.allow(client, now) {
			allowed++
		}
	}
	if allowed != nodeBurst || len(l.clients) > maxClients {
		t.Errorf("%d exchanges were allowed, and %d clients are counted", allowed, len(l.clients))
	}
}

func TestSessionEnds(t *testing.T) {
	c := newCluster(t)
	n := c.readyNode()
	b := n.newBrowser()
	b.logIn(ada())
	present := func(via *node, target, value string) response {
		return via.newBrowser().send("GET", target, "Cookie", SessionCookie+"="+value)
	}
	wantStatus(t, "unchanged", present(n, site, b.session()), 200)
	wantStatus(t, "another domain", present(n, "https://other.example", b.session()), 401)
	wantStatus(t, "truncated", present(n, site, b.session()[:len(b.session())-4]), 401)
	state, _ := url.Parse(n.newBrowser().step(site).location())
	wantStatus(t, "a state as the cookie", present(n, site, state.Query().Get("state")), 401)
	for name, change := range map[string]func(*desired.OIDC){
		"issuer": func(o *desired.OIDC) { o.Issuer += "/2" }, "client_id": func(o *desired.OIDC) { o.ClientID += "2" },
		"client_secret": func(o *desired.OIDC) { o.ClientSecret += "2" }, "groups_claim": func(o *desired.OIDC) { o.GroupsClaim += "2" },
	} {
		changed, settings := c.newNode(nil), *c.settings
		change(&settings)
		changed.Set(&settings)
		changed.refresh(t.Context())
		wantStatus(t, "another "+name, present(changed, site, b.session()), 401)
	}
	c.advance(sessionLifetime)
	wantStatus(t, "expired", present(n, site, b.session()), 401)
}

func TestLogout(t *testing.T) {
	b := newCluster(t).readyNode().newBrowser()
	b.logIn(ada())
	b.send("GET", site+LogoutPath, "Sec-Fetch-Site", "cross-site")
	wantStatus(t, "after a link from another site", b.send("GET", site), 200)
	b.send("POST", site+LogoutPath, "Sec-Fetch-Site", "same-origin")
	wantStatus(t, "after the logout", b.send("GET", site), 401)
}

func TestUserWithManyGroups(t *testing.T) {
	c := newCluster(t)
	b, user := c.readyNode().newBrowser(), ada()
	var groups []string
	for i := range 1000 {
		groups = append(groups, fmt.Sprintf("department-%04d", i))
	}
	user.Token["groups"] = append(slices.Clone(groups), "ops")
	if got := b.logIn(user); !strings.HasSuffix(got.body, "[ops]}") || len(b.session()) > maxCookie {
		t.Errorf("got %q with a cookie of %d bytes", got.body, len(b.session()))
	}
	c.rule.Groups = groups[7:8]
	wantStatus(t, "after a new login for an omitted group", b.logIn(user), 200)
	c.rule.Groups = []string{"finance"}
	wantStatus(t, "after a new login for another group", b.logIn(user), 403)
	c.rule.Groups = groups
	if got := b.logIn(user); got.StatusCode != http.StatusForbidden || !strings.Contains(got.body, "too many") {
		t.Errorf("with too many named groups: %d %s", got.StatusCode, got.body)
	}
}

func FuzzNewRequest(f *testing.F) {
	for _, seed := range []string{"a=1;b=\"2\";  c", SessionCookie + "=x", "a=1; " + SessionCookie + "=AAAA; b=2;" + browserCookie + "=y", ";"} {
		f.Add(seed)
	}
	keys, err := newCredentials(&desired.OIDC{}, make([]byte, keySize), "secret")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, line string) {
		r := httptest.NewRequest(http.MethodGet, site, nil)
		r.Header["Cookie"] = []string{line}
		if _, ok := keys.sessionOf(NewRequest(r, Domain{}), time.Time{}); ok {
			t.Error("the cookie is a valid session")
		}
		if len(r.CookiesNamed(SessionCookie))+len(r.CookiesNamed(browserCookie)) > 0 {
			t.Errorf("the request still has %q", r.Header["Cookie"])
		}
		if got := r.Header.Get("Cookie"); !strings.Contains(line, "__Host-jaco") && got != strings.TrimLeft(line, " ") {
			t.Errorf("other cookies changed to %q", got)
		}
	})
}
