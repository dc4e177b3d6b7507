package oidc

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// maxName limits the size of a user's name in bytes. Users choose their names, and a longer name is
// ignored.
const maxName = 200

// User holds the claims that a session keeps.
type User struct {
	Subject string   `json:"s"`           // the issuer's permanent ID for the user
	Email   string   `json:"e,omitempty"` // empty unless the issuer has verified the address
	Name    string   `json:"n,omitempty"`
	Groups  []string `json:"g,omitempty"`
	// HostedDomain is Google's claim hd: the domain of the organization that manages the account.
	HostedDomain string `json:"h,omitempty"`
}

// claims is a user as one response of the issuer describes it.
type claims struct {
	User
	hasGroups bool // the response has the groups claim, even if the list is empty
	gap       gap
	problem   error // explains the gap to the operator
}

// gap is a known reason why a user's claims are incomplete. Sessions store it.
type gap string

const (
	gapUserInfo gap = "userinfo" // the userinfo endpoint failed
	gapGroups   gap = "groups"   // the issuer left out the groups, because the user has too many
)

// refersElsewhere reports whether the issuer has replaced a claim with a reference (OpenID Connect Core,
// section 5.6.2). Entra does so with the groups of a user who has more than 200.
func (f claimFields) refersElsewhere(claim string) bool {
	var sources map[string]string
	return json.Unmarshal(f["_claim_names"], &sources) == nil && sources[claim] != ""
}

// claimFields is an ID token's payload or a userinfo response.
type claimFields map[string]json.RawMessage

// claims extracts the user. It ignores claims of an unexpected type.
func (f claimFields) claims(subject, groupsClaim string) claims {
	c := claims{User: User{Subject: subject, HostedDomain: f.text("hd")}}
	if string(f["email_verified"]) == "true" || f.text("email_verified") == "true" { // Amazon Cognito sends a string
		c.Email = f.text("email")
	}
	if name := cmp.Or(f.text("name"), f.text("preferred_username")); len(name) <= maxName {
		c.Name = name
	}
	var groups []string
	if group := f.text(groupsClaim); group != "" { // some issuers send a single group as a string
		c.Groups, c.hasGroups = []string{group}, true
	} else if json.Unmarshal(f[groupsClaim], &groups) == nil && groups != nil {
		c.Groups, c.hasGroups = slices.Compact(slices.Sorted(slices.Values(groups))), true
	}
	return c
}

// text returns a claim if it is a string, and "" otherwise.
func (f claimFields) text(name string) string {
	var text string
	_ = json.Unmarshal(f[name], &text) // leaves text empty on failure
	return text
}

// complete reports whether all claims that a rule can test are present.
func (c claims) complete() bool { return c.Email != "" && c.hasGroups }

// merge fills in the missing claims from other.
func (c claims) merge(other claims) claims {
	c.Email, c.Name = cmp.Or(c.Email, other.Email), cmp.Or(c.Name, other.Name)
	c.HostedDomain = cmp.Or(c.HostedDomain, other.HostedDomain)
	if !c.hasGroups {
		c.Groups, c.hasGroups = other.Groups, other.hasGroups
	}
	return c
}

const googleIssuer = "https://accounts.google.com"

// isUnlistedPersonalAccount reports whether a user's address is on a domain whose owner does not manage the Google
// account, and the settings do not allow that. Anyone who once received mail at an address can register an account with
// it, and Google reports the address as verified from then on.
func isUnlistedPersonalAccount(settings *desired.OIDC, user User) bool {
	if settings == nil || settings.Issuer != googleIssuer || user.HostedDomain != "" {
		return false
	}
	gmail := []string{"*@gmail.com", "*@googlemail.com"}
	allowed := desired.OIDCRule{Emails: slices.Concat(settings.PersonalAccounts, gmail)}
	return !allowed.Admits(user.Email, nil)
}
