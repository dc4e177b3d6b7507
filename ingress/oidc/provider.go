package oidc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// issuerTimeout limits one request to the issuer.
	issuerTimeout = 10 * time.Second
	// maxResponse limits the size of the issuer's responses, in bytes.
	maxResponse = 1 << 20
	// maxErrorText limits how much of an error from the issuer is reported, in bytes.
	maxErrorText = 300
	scopeGroups  = "groups"
)

// provider is the issuer as its discovery document describes it.
type provider struct {
	*gooidc.Provider
	verifier *gooidc.IDTokenVerifier
	scopes   []string
	// addsGroupsScope is true if logins also request the scope groups. Some issuers refuse that scope, and
	// others require it, so by default it is requested only if the issuer lists it.
	addsGroupsScope bool
}

// discover reads the issuer's discovery document.
func (c *Client) discover(ctx context.Context, settings *desired.OIDC) (*provider, error) {
	found, err := gooidc.NewProvider(gooidc.ClientContext(ctx, c.http), settings.Issuer)
	if mismatch, ok := errors.AsType[*gooidc.IssuerMismatchError](err); ok {
		if strings.Contains(mismatch.Discovered, "{tenantid}") {
			return nil, fmt.Errorf("the OIDC issuer serves many tenants; set oidc.issuer to %q, with your tenant's ID in place of {tenantid}", shorten(mismatch.Discovered))
		}
		return nil, fmt.Errorf("the OIDC issuer calls itself %q; set oidc.issuer to exactly that URL", shorten(mismatch.Discovered))
	}
	if err == nil && (!strings.HasPrefix(found.Endpoint().AuthURL, "https://") || !strings.HasPrefix(found.Endpoint().TokenURL, "https://")) {
		err = errors.New("its authorization and token endpoints are not https URLs")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use the OIDC issuer %s; check oidc.issuer, and that this node can reach the issuer and trusts its certificate: %s",
			settings.Issuer, shorten(err.Error()))
	}
	return &provider{
		Provider: found, scopes: scopesFor(settings), addsGroupsScope: len(settings.Scopes) == 0 && listsGroupsScope(found),
		verifier: found.Verifier(&gooidc.Config{ClientID: settings.ClientID, Now: c.options.Now}),
	}, nil
}

// scopesFor returns the scopes that every login requests.
func scopesFor(settings *desired.OIDC) []string {
	if len(settings.Scopes) > 0 {
		others := slices.DeleteFunc(slices.Clone(settings.Scopes), func(scope string) bool { return scope == gooidc.ScopeOpenID })
		return append([]string{gooidc.ScopeOpenID}, others...)
	}
	return []string{gooidc.ScopeOpenID, gooidc.ScopeEmail, gooidc.ScopeProfile}
}

func listsGroupsScope(p *gooidc.Provider) bool {
	var document struct {
		Scopes []string `json:"scopes_supported"`
	}
	return p.Claims(&document) == nil && slices.Contains(document.Scopes, scopeGroups)
}

// oauthConfig returns the OAuth settings for a login on the request's domain.
func (s *state) oauthConfig(r *Request, f *flow) *oauth2.Config {
	scopes := s.provider.scopes
	if s.provider.addsGroupsScope && !f.NoGroupsScope {
		scopes = append(slices.Clip(scopes), scopeGroups)
	}
	return &oauth2.Config{
		ClientID: s.settings.ClientID, ClientSecret: s.credentials.secret, Scopes: scopes,
		Endpoint: s.provider.Endpoint(), RedirectURL: r.origin() + CallbackPath,
	}
}

// shorten returns the start of a text from the issuer, on one line.
func shorten(text string) string {
	return strings.Join(strings.Fields(strings.ToValidUTF8(display.Shorten(text, maxErrorText), "")), " ")
}

// issuerTransport refuses plain HTTP and limits the size of responses. The discovery document and
// redirects can name any URL, and go-oidc reads whole responses into memory.
type issuerTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t issuerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, errors.New("the URL does not use https")
	}
	response, err := t.next.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	}
	return response, err
}
