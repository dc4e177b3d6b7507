package oidc

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig/issuer"
)

// fakeGoogle answers Google's discovery request with the endpoints of the test's issuer, so no request
// reaches Google.
type fakeGoogle struct {
	discovery string
	next      http.RoundTripper
}

func (g fakeGoogle) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host != "accounts.google.com" {
		return g.next.RoundTrip(r)
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(g.discovery))}, nil
}

func newGoogleNode(t *testing.T) *node {
	c := newCluster(t)
	c.settings.Issuer = googleIssuer
	c.rule = desired.OIDCRule{Emails: []string{"*@example.com", "*@gmail.com", "guest@example.com", "ex@example.org"}}
	c.settings.PersonalAccounts = []string{"guest@example.com", "stranger@example.net"}
	n := c.newNode(nil)
	n.http.Transport = fakeGoogle{next: n.http.Transport, discovery: fmt.Sprintf(`{"issuer": %q, "authorization_endpoint": %q, "token_endpoint": %q, "jwks_uri": %q}`,
		googleIssuer, c.issuer.AuthorizationEndpoint(), c.issuer.TokenEndpoint(), c.issuer.JWKSEndpoint())}
	if !n.refresh(t.Context()) {
		t.Fatal(n.Problem())
	}
	return n
}

func TestGooglePersonalAccountWithCompanyAddress(t *testing.T) {
	n := newGoogleNode(t)
	for _, test := range []struct {
		email, hostedDomain string
		status              int
	}{
		{"ada@example.com", "example.com", 200},
		{"former+x@example.com", "", 403},
		{"guest@example.com", "", 200},
		{"ex@example.org", "example.org", 200},
		{"ex@example.org", "", 403},
		{"stranger@example.net", "", 403},
		{"kim@gmail.com", "", 200},
	} {
		token := jwt.MapClaims{"iss": googleIssuer, "email": test.email, "email_verified": true}
		if test.hostedDomain != "" {
			token["hd"] = test.hostedDomain
		}
		wantStatus(t, test.email, n.newBrowser().logIn(issuer.User{Subject: "1", Token: token}), test.status)
	}
}
