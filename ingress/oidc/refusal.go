package oidc

import (
	"context"
	"crypto/rand"
	"net/http"
	"strings"

	"golang.org/x/oauth2"
)

// maxIssuerRedirects limits the redirects that confirmRefusal follows.
const maxIssuerRedirects = 5

// reportRefusal handles a browser that the issuer has sent back with an error instead of a code. Any
// client can make up such an error, so it becomes a problem only if the issuer repeats it to this node.
func (c *Client) reportRefusal(r *Request, s *state, f *flow) {
	query := r.http.URL.Query()
	c.options.Log.Warn("the OIDC issuer refused a login", "domain", r.domain.Name,
		"error", shorten(query.Get("error")), "description", shorten(query.Get("error_description")))
	code, description := c.confirmRefusal(r.http.Context(), s.oauthConfig(r, f))
	if code == "" {
		return
	}
	advice := "check that the client at the issuer may use the authorization code flow"
	switch code {
	case "invalid_scope":
		advice = "list only scopes in oidc.scopes that the issuer has assigned to the client"
	case "server_error", "temporarily_unavailable":
		advice = "read the issuer's log"
	}
	c.setLoginProblem(s, &setupError{"the issuer refuses to start a login (" + shorten(code+" "+description) + "); " + advice})
}

// confirmRefusal starts a login as a browser would. It returns the error with which the issuer redirects
// to the callback, or "" if the issuer does anything else.
func (c *Client) confirmRefusal(ctx context.Context, config *oauth2.Config) (code, description string) {
	client := *c.http
	client.CheckRedirect = func(next *http.Request, earlier []*http.Request) error {
		if strings.HasPrefix(next.URL.String(), config.RedirectURL) {
			code, description = next.URL.Query().Get("error"), next.URL.Query().Get("error_description")
		} else if len(earlier) < maxIssuerRedirects {
			return nil
		}
		return http.ErrUseLastResponse
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, authorizationURL(config, rand.Text(), newFlow()), http.NoBody)
	if err != nil {
		return "", ""
	}
	response, err := client.Do(request)
	if err != nil {
		c.requestRefresh() // reports an issuer that is down
		return "", ""
	}
	response.Body.Close()
	return code, description
}
