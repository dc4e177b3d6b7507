package oidc

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/jaco-sh/jaco/tests/harness/rig/issuer"
)

// faultyIssuer answers a request with respond. If that returns nil, the mock issuer answers.
type faultyIssuer struct {
	next    http.RoundTripper
	respond func(*http.Request) *http.Response
}

func (f *faultyIssuer) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.respond != nil {
		if response := f.respond(r); response != nil {
			return response, nil
		}
	}
	return f.next.RoundTrip(r)
}

func newFaultyCluster(t *testing.T) (*cluster, *faultyIssuer) {
	c := newCluster(t)
	faults := &faultyIssuer{next: c.transport}
	c.transport = faults
	return c, faults
}

func reply(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body))}
}

// fail makes an endpoint respond with a status and a body.
func (f *faultyIssuer) fail(path string, status int, body string) {
	f.respond = func(r *http.Request) *http.Response {
		if r.URL.Path != path {
			return nil
		}
		return reply(status, body)
	}
}

// refuseScope makes the issuer refuse logins that request a scope, as Keycloak does.
func (f *faultyIssuer) refuseScope(scope string) {
	f.respond = func(r *http.Request) *http.Response {
		query := r.URL.Query()
		if r.URL.Path != mockoidc.AuthorizationEndpoint || !strings.Contains(query.Get("scope"), scope) {
			return nil
		}
		response := reply(http.StatusFound, "")
		response.Header.Set("Location", query.Get("redirect_uri")+"?"+url.Values{"state": {query.Get("state")}, "error": {"invalid_scope"}}.Encode())
		return response
	}
}

func TestLoginContinuesWithoutTheAutomaticScope(t *testing.T) {
	c, faults := newFaultyCluster(t)
	n := c.readyNode()
	if first := n.newBrowser().step(site).location(); !strings.Contains(first, scopeGroups) {
		t.Fatalf("the login begins at %s", first)
	}
	faults.refuseScope(scopeGroups)
	wantStatus(t, "login", n.newBrowser().logIn(ada()), 200)
	wantProblem(t, n.Client, "")
}

func TestInvalidScopeIsReported(t *testing.T) {
	c, faults := newFaultyCluster(t)
	n := c.readyNode()
	b := n.newBrowser()
	authorize, _ := url.Parse(b.step(site).location())
	wantStatus(t, "a made-up error", b.step(site+CallbackPath+"?error=server_error&state="+authorize.Query().Get("state")), 403)
	wantProblem(t, n.Client, "")

	faults.refuseScope("profile")
	wantStatus(t, "a refused scope", b.open(site), 403)
	wantProblem(t, n.Client, "list only scopes in oidc.scopes")
	settings := *c.settings
	settings.Scopes = []string{"email"}
	c.settings = &settings
	wantStatus(t, "after the remedy", c.readyNode().newBrowser().logIn(ada()), 200)
}

func TestRefusedTokenRequestIsReported(t *testing.T) {
	c, faults := newFaultyCluster(t)
	n := c.readyNode()
	for status, body := range map[int]string{401: `{"error": "access_denied"}`, 403: "<html>blocked</html>", 429: "{}", 503: ""} {
		faults.fail(mockoidc.TokenEndpoint, status, body)
		wantStatus(t, body, n.newBrowser().logIn(ada()), 502)
		wantProblem(t, n.Client, "token endpoint")
		faults.respond = nil
		wantStatus(t, "after the outage", n.newBrowser().logIn(ada()), 200)
		wantProblem(t, n.Client, "")
	}
	faults.fail(mockoidc.TokenEndpoint, 403, `{"error": "invalid_grant"}`)
	wantStatus(t, "a wrong code", n.newBrowser().logIn(ada()), 400)
	wantProblem(t, n.Client, "")
}

// GitLab sends the claim groups only from the userinfo endpoint.
func TestUserinfoOutageLeavesNoCookie(t *testing.T) {
	c, faults := newFaultyCluster(t)
	n, user := c.readyNode(), issuer.User{Subject: "1", Info: jwt.MapClaims{"groups": []string{"ops"}}}
	faults.fail(mockoidc.UserinfoEndpoint, 503, "")
	b, late := n.newBrowser(), n.newBrowser()
	if wantStatus(t, "during the outage", b.logIn(user), 502); b.session() != "" {
		t.Error("the browser has a session")
	}
	wantProblem(t, n.Client, "userinfo endpoint")
	wantStatus(t, "a user with groups in the token", late.logIn(issuer.User{Subject: "2", Token: jwt.MapClaims{"groups": []string{"ops"}}}), 200)

	faults.respond = nil
	wantStatus(t, "after the outage", b.logIn(user), 200)
	wantProblem(t, n.Client, "")
	c.advance(time.Hour)
	c.rule.Groups, c.rule.Emails = nil, []string{"*@example.com"}
	wantStatus(t, "a rule that needs the missing claim", late.step(site), 302)
}

func TestEntraIssuerTemplate(t *testing.T) {
	c, faults := newFaultyCluster(t)
	c.settings.Issuer = "https://entra.test/organizations/v2.0"
	faults.respond = func(*http.Request) *http.Response {
		return reply(200, `{"issuer": "https://entra.test/{tenantid}/v2.0"}`)
	}
	n := c.newNode(nil)
	n.refresh(t.Context())
	wantProblem(t, n.Client, "your tenant's ID in place of {tenantid}")
}

func TestRefusalNamesItsCause(t *testing.T) {
	n := newCluster(t).readyNode()
	for want, token := range map[string]jwt.MapClaims{
		"Your groups are /ops.":    {"groups": []string{"/ops"}},                                                                                                                // Keycloak
		"no verified email":        {"email": "ada@example.com", "email_verified": false},                                                                                       // Authentik
		"account has too many":     {"_claim_names": map[string]string{"groups": "s"}, "_claim_sources": map[string]map[string]string{"s": {"endpoint": "https://graph.test"}}}, // Entra
		"sent no matching groups.": {},
	} {
		if got := n.newBrowser().logIn(issuer.User{Subject: "1", Token: token}); got.StatusCode != http.StatusForbidden || !strings.Contains(got.body, want) {
			t.Errorf("status %d, want %q in:\n%s", got.StatusCode, want, got.body)
		}
		if reported := n.Problem() != nil; reported != (token["_claim_names"] != nil) {
			t.Errorf("%s: the problem is %v", want, n.Problem())
		}
	}
}

func TestLongTargetSurvivesTheLogin(t *testing.T) {
	n := newCluster(t).readyNode()
	link := func(size int) string { return "/?" + strings.Repeat("a", size-2) }
	b := n.newBrowser()
	replaced, last := b.callback(site+link(2000), ada()), b.callback(site+link(maxLongTarget), ada())
	if got := b.open(last); !strings.Contains(got.body, link(maxLongTarget)+" ") {
		t.Errorf("the longest link leads to %.100s", got.body)
	}
	other := n.newBrowser()
	for name, got := range map[string]response{"another tab": b.step(replaced), "too long": other.step(other.callback(site+link(maxLongTarget+1), ada()))} {
		if !strings.Contains(got.body, "Open it again") {
			t.Errorf("%s: status %d and %s", name, got.StatusCode, got.body)
		}
	}
	wantStatus(t, "the second attempt", other.step(site+link(maxLongTarget+1)), 200)
}

func TestListedOriginMayWrite(t *testing.T) {
	c := newCluster(t)
	c.origins = []string{"https://ui.app.example"}
	b := c.readyNode().newBrowser()
	b.logIn(ada())
	for origin, status := range map[string]int{c.origins[0]: 200, "https://other.app.example": 403} {
		wantStatus(t, origin, b.send(http.MethodPost, site, "Origin", origin, "Sec-Fetch-Site", "same-site"), status)
	}
}
