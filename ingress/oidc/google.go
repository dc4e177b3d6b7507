package oidc

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

const googleIssuer = "https://accounts.google.com"

// isPersonalGoogleAccount reports whether a user's address is on a domain whose owner does not manage
// the account. Anyone who once received mail at an address can register a Google account with it, and
// Google reports the address as verified from then on.
func isPersonalGoogleAccount(settings *desired.OIDC, user User) bool {
	if settings == nil || settings.Issuer != googleIssuer || user.HostedDomain != "" {
		return false
	}
	return !strings.HasSuffix(user.Email, "@gmail.com") && !strings.HasSuffix(user.Email, "@googlemail.com")
}

// withoutDomains returns a copy of the rule without entries such as "*@example.com".
func withoutDomains(rule *desired.OIDCRule) *desired.OIDCRule {
	narrowed := *rule
	narrowed.Emails = slices.DeleteFunc(slices.Clone(rule.Emails), func(entry string) bool { return strings.HasPrefix(entry, "*@") })
	return &narrowed
}
