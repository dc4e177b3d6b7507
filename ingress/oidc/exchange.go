package oidc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"sync"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/time/rate"
)

// Any client can start a login and then send made-up codes, and each code costs a request to the
// issuer. These constants limit the codes per second and the bursts that one node accepts.
const (
	clientRate, clientBurst = 1, 30
	nodeRate, nodeBurst     = 20, 100
	// maxClients limits the number of clients whose codes are counted.
	maxClients = 10_000
)

// exchangeLimiter limits how often codes are exchanged for tokens.
type exchangeLimiter struct {
	mu      sync.Mutex // guards the fields below
	node    *rate.Limiter
	clients map[netip.Addr]*rate.Limiter
}

func newExchangeLimiter() *exchangeLimiter {
	return &exchangeLimiter{node: rate.NewLimiter(nodeRate, nodeBurst), clients: map[netip.Addr]*rate.Limiter{}}
}

// allow counts an exchange and reports whether it is within the limits. A client over its own limit
// does not use up the node's limit.
func (l *exchangeLimiter) allow(client netip.Addr, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clients[client] == nil {
		if len(l.clients) >= maxClients {
			clear(l.clients) // the node's limit still applies
		}
		l.clients[client] = rate.NewLimiter(clientRate, clientBurst)
	}
	return l.clients[client].AllowN(now, 1) && l.node.AllowN(now, 1)
}

// errInvalidCode means that the code does not belong to this login, has expired or was used before.
var errInvalidCode = errors.New("invalid authorization code")

// setupError is a failed login that the operator must fix.
type setupError struct{ text string }

func (e *setupError) Error() string { return e.text }

// exchange redeems an authorization code, and returns the user's verified claims.
func (c *Client) exchange(ctx context.Context, s *state, config *oauth2.Config, code string, f *flow) (claims, error) {
	ctx = gooidc.ClientContext(ctx, c.http)
	token, err := redeem(ctx, config, code, f.Verifier)
	if err != nil {
		return claims{}, err
	}
	raw, _ := token.Extra("id_token").(string)
	id, err := s.provider.verifier.Verify(ctx, raw)
	if err == nil && id.Subject == "" {
		err = errors.New("the claim sub is missing")
	}
	if err != nil {
		return claims{}, &setupError{"the last OIDC login failed because the ID token is invalid; check this node's clock and the client's settings at the issuer: " + shorten(err.Error())}
	}
	if id.Nonce != f.Nonce {
		return claims{}, fmt.Errorf("%w: the ID token has another login's nonce", errInvalidCode)
	}
	var fields claimFields
	if err := id.Claims(&fields); err != nil {
		return claims{}, fmt.Errorf("read the ID token: %w", err)
	}
	user := fields.claims(id.Subject, s.settings.GroupsClaim)
	if !user.complete() && s.provider.UserInfoEndpoint() != "" {
		// Some issuers put only the subject in the ID token. Missing claims never admit a user, so the
		// login can continue without them.
		info, err := s.userInfo(ctx, token, id.Subject)
		if user = user.merge(info); err != nil {
			c.options.Log.Warn("cannot read the OIDC userinfo endpoint; using only the ID token", "error", shorten(err.Error()))
			user.gap = gapUserInfo
			user.problem = &setupError{"the last OIDC login has only the claims of the ID token, because the issuer's userinfo endpoint failed; " +
				"check that this node can reach it: " + shorten(err.Error())}
		}
	}
	if !user.hasGroups && fields.refersElsewhere(s.settings.GroupsClaim) {
		user.gap = gapGroups
		user.problem = &setupError{"the issuer sent no groups for the last OIDC login, because the user has too many; " +
			"configure the issuer to send only the groups that are assigned to the application"}
	}
	return user, nil
}

// redeem sends a code to the token endpoint. Issuers differ in where they accept the client secret,
// and the discovery document does not describe individual clients. The automatic detection of package
// oauth2 would send each invalid code twice, and then report the secret as the cause.
func redeem(ctx context.Context, config *oauth2.Config, code, verifier string) (*oauth2.Token, error) {
	var refusal *oauth2.RetrieveError
	for _, style := range []oauth2.AuthStyle{oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams} {
		config.Endpoint.AuthStyle = style
		token, err := config.Exchange(ctx, code, oauth2.VerifierOption(verifier))
		refusal, _ = errors.AsType[*oauth2.RetrieveError](err)
		if refusal == nil || refusal.Response.StatusCode >= 500 {
			return token, err
		}
		if !refusesClient(refusal) && refusal.ErrorCode != "invalid_request" {
			break
		}
	}
	if refusesClient(refusal) {
		return nil, &setupError{"the last OIDC login failed because the issuer refused the client (" + refusal.ErrorCode +
			"); check oidc.client_id and client_secret"}
	}
	// Any client can send a wrong code, so that is not a problem to report. Issuers answer it with status 400,
	// or with another status and invalid_grant.
	if refusal.ErrorCode == "invalid_grant" || refusal.Response.StatusCode == http.StatusBadRequest {
		return nil, fmt.Errorf("%w: %w", errInvalidCode, refusal)
	}
	return nil, refusal
}

func refusesClient(refusal *oauth2.RetrieveError) bool {
	return refusal.ErrorCode == "invalid_client" || refusal.ErrorCode == "unauthorized_client"
}

// userInfo returns a user's claims from the userinfo endpoint.
func (s *state) userInfo(ctx context.Context, token *oauth2.Token, subject string) (claims, error) {
	info, err := s.provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil {
		return claims{}, err
	}
	if info.Subject != subject {
		return claims{}, errors.New("the response describes another user")
	}
	var fields claimFields
	if err := info.Claims(&fields); err != nil {
		return claims{}, err
	}
	return fields.claims(subject, s.settings.GroupsClaim), nil
}
