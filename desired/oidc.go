package desired

import (
	"fmt"
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// OIDC is the cluster's client at an OpenID Connect issuer. Its JSON encoding is part of
// edgestate.State, so fields may be added but never renamed.
type OIDC struct {
	Issuer   string `json:"issuer"` // an https URL
	ClientID string `json:"client_id"`
	// ClientSecret is an armored age file, or the name of a secret file on the nodes (see
	// IsEncrypted).
	ClientSecret string `json:"client_secret"`
	// Scopes replaces the default scopes. The scope openid is requested in either case.
	Scopes []string `json:"scopes,omitempty"`
	// GroupsClaim is the claim that lists a user's groups.
	GroupsClaim string `json:"groups_claim"`
	// PersonalAccounts lists the addresses that may log in with a Google account that no organization manages.
	PersonalAccounts []string `json:"personal_accounts,omitempty"`
}

// OIDCRule selects the users that a login admits. A user must match at least one entry of either
// list. Its JSON encoding is part of edgestate.State, so fields may be added but never renamed.
type OIDCRule struct {
	Groups []string `json:"groups,omitempty"` // sorted
	// Emails is sorted, with ASCII letters in lower case. "*@example.com" matches all addresses of
	// that domain.
	Emails []string `json:"emails,omitempty"`
}

const (
	// maxOIDCEntries limits the length of each list in the OIDC settings.
	maxOIDCEntries = 500
	// maxOIDCText limits the size of a group, address, scope, claim or client ID, in bytes.
	maxOIDCText = 256
)

// Admits reports whether the rule admits a user. The address must be verified, or empty.
func (r *OIDCRule) Admits(email string, groups []string) bool {
	if slices.ContainsFunc(groups, func(group string) bool { return slices.Contains(r.Groups, group) }) {
		return true
	}
	email = lowerASCII(email)
	user, domain, found := strings.CutLast(email, "@")
	if !found || user == "" {
		return false
	}
	return slices.Contains(r.Emails, email) || slices.Contains(r.Emails, "*@"+domain)
}

// String describes the admitted users.
func (r *OIDCRule) String() string {
	var parts []string
	if len(r.Groups) > 0 {
		parts = append(parts, "groups "+strings.Join(r.Groups, ", "))
	}
	if len(r.Emails) > 0 {
		parts = append(parts, "emails "+strings.Join(r.Emails, ", "))
	}
	return strings.Join(parts, "; ")
}

// lowerASCII converts only ASCII letters to lower case. strings.ToLower would also turn the Kelvin
// sign into "k", and so make two different addresses equal.
func lowerASCII(text string) string {
	lower := []byte(text)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] = c + 'a' - 'A'
		}
	}
	return string(lower)
}

// readOIDC reads the section oidc.
func readOIDC(v *value, name string, rep *report) (o *OIDC, access DashboardAccess) {
	o = &OIDC{GroupsClaim: "groups"}
	isMapping := rep.fields(v, name, map[string]func(entry, string){
		"issuer":        func(e entry, name string) { o.Issuer = readIssuer(e.value, name, rep) },
		"client_id":     func(e entry, name string) { o.ClientID = readOIDCText(e.value, name, rep) },
		"client_secret": func(e entry, name string) { o.ClientSecret = readSecret(e.value, name, rep) },
		"scopes":        func(e entry, name string) { o.Scopes = readOIDCList(e.value, name, rep, readScope) },
		"groups_claim":  func(e entry, name string) { o.GroupsClaim = readOIDCText(e.value, name, rep) },
		"personal_accounts": func(e entry, name string) {
			o.PersonalAccounts = readOIDCList(e.value, name, rep, readEmailPattern)
		},
		"dashboard_users":   func(e entry, name string) { access.Users = readOIDCRule(e.value, name, rep) },
		"dashboard_readers": func(e entry, name string) { access.Readers = readDashboardReaders(e.value, name, rep) },
	})
	if isMapping {
		rep.required(v, name, "issuer", "client_id", "client_secret")
	}
	return o, access
}

func readIssuer(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	u, err := url.Parse(text)
	switch {
	case !ok:
	case err != nil || u.Scheme != "https" || u.Hostname() == "":
		rep.addf(v.line, name, "must be an https URL such as https://id.example.com")
	case u.User != nil || strings.ContainsAny(text, "?#"):
		rep.addf(v.line, name, "must not contain a user name, password, query or fragment")
	case strings.Contains(u.Path, "/.well-known/"):
		rep.addf(v.line, name, "is the URL of the discovery document; use the value of the field issuer in that document")
	}
	return text
}

// readOIDCRule reads the mapping auth.oidc of a route.
func readOIDCRule(v *value, name string, rep *report) *OIDCRule {
	rule := &OIDCRule{}
	if rep.fields(v, name, rule.readers(rep)) {
		requireUsers(v, name, rep)
	}
	return rule
}

// checkOIDC refuses an OIDC login on a route without TLS.
func (r *overlayRoute) checkOIDC(rep *report) {
	if r.Auth != nil && r.Auth.OIDC != nil && r.TLS.Mode == TLSOff {
		rep.addf(r.lines["auth"], join(r.name, "auth.oidc"), "the login needs HTTPS; remove tls: off, or write tls: internal if a trusted proxy terminates TLS")
	}
}

// readers returns the readers of the rule's fields.
func (r *OIDCRule) readers(rep *report) map[string]func(entry, string) {
	return map[string]func(entry, string){
		"groups": func(e entry, name string) { r.Groups = readOIDCList(e.value, name, rep, readOIDCText) },
		"emails": func(e entry, name string) { r.Emails = readOIDCList(e.value, name, rep, readEmailPattern) },
	}
}

// requireUsers reports a mapping that has neither groups nor emails.
func requireUsers(v *value, name string, rep *report) {
	if v.child("groups") == nil && v.child("emails") == nil {
		rep.addf(v.line, name, `set groups or emails to select the users who may log in, such as groups: [ops] or emails: ["*@example.com"]`)
	}
}

// readOIDCList reads a non-empty list. The result is sorted and has no duplicates.
func readOIDCList(v *value, name string, rep *report, read func(*value, string, *report) string) []string {
	if !rep.texts(v, name) {
		return nil
	}
	if len(v.items) == 0 || len(v.items) > maxOIDCEntries {
		rep.addf(v.line, name, "must have 1 to %d entries", maxOIDCEntries)
		return nil
	}
	var out []string
	for i, item := range v.items {
		out = append(out, read(item, fmt.Sprintf("%s[%d]", name, i), rep))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func readOIDCText(v *value, name string, rep *report) string {
	text, _ := rep.text(v, name)
	if len(text) > maxOIDCText || strings.ContainsFunc(text, unicode.IsControl) {
		rep.addf(v.line, name, "must have at most %d bytes, and no control characters", maxOIDCText)
	}
	return text
}

func readScope(v *value, name string, rep *report) string {
	text := readOIDCText(v, name, rep)
	if strings.ContainsFunc(text, unicode.IsSpace) {
		rep.addf(v.line, name, "%s contains a space; write each scope as its own entry", quoted(text))
	}
	return text
}

func readEmailPattern(v *value, name string, rep *report) string {
	text := readOIDCText(v, name, rep)
	address, err := mail.ParseAddress(text)
	if err != nil || address.Address != text || strings.Contains(strings.TrimPrefix(text, "*@"), "*") {
		rep.addf(v.line, name, `%s is neither an address such as ada@example.com nor a domain such as "*@example.com"`, quoted(text))
	}
	return lowerASCII(text)
}
