package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// ExpiryNotice is how long before and after an expiry status warns of it.
const ExpiryNotice = 30 * 24 * time.Hour

// ExpiryKind is the kind of thing that expires.
type ExpiryKind string

// The kinds of expiries.
const (
	ExpiryKey    ExpiryKind = "key"
	ExpirySigner ExpiryKind = "signer"
	ExpiryToken  ExpiryKind = "token"
)

// Expiry describes a signing key, a signer or a long-lived read token that has an expiry date.
type Expiry struct {
	Kind ExpiryKind `json:"kind"`
	Name string     `json:"name"` // signer name or token name
	ID   string     `json:"id"`   // the key's fingerprint or the token's ID; "" for a signer
	At   time.Time  `json:"at"`
	// Warning is set from ExpiryNotice before the expiry. It includes the remedy.
	Warning string `json:"warning,omitempty"`
}

// expiries lists the expiries that are ahead or recent, soonest first. The parameter tokens is Status.Tokens.
func expiries(in Input, tokens []Token) (all []Expiry) {
	if in.View != nil {
		for _, e := range in.View.Expiries {
			kind := ExpiryKey
			if e.Key == "" {
				kind = ExpirySigner
			}
			all = append(all, Expiry{Kind: kind, Name: e.Signer, ID: e.Key, At: e.At.UTC()})
		}
	}
	for i := range tokens {
		k := &tokens[i]
		isLongLived := k.IssuedAt == nil || k.ExpiresAt.Sub(*k.IssuedAt) >= 2*ExpiryNotice
		if k.Kind == cluster.TokenRead && k.RevokedAt == nil && isLongLived {
			all = append(all, Expiry{Kind: ExpiryToken, Name: k.Name, ID: k.ID, At: k.ExpiresAt.UTC()})
		}
	}
	all = slices.DeleteFunc(all, func(e Expiry) bool { return in.Now.Sub(e.At) > ExpiryNotice })
	for i := range all {
		if e := &all[i]; e.At.Sub(in.Now) <= ExpiryNotice {
			e.Warning = e.describe(in)
		}
	}
	slices.SortStableFunc(all, func(a, b Expiry) int { return a.At.Compare(b.At) })
	return all
}

func (e *Expiry) describe(in Input) string {
	when := "expires at " + e.At.Format(time.RFC3339)
	if !in.Now.Before(e.At) {
		when = "expired at " + e.At.Format(time.RFC3339)
	}
	if e.Kind == ExpiryToken {
		return fmt.Sprintf("read token %s %s\nIssue a new token with `jaco bootstrap token --read`, another --name, and the same --ttl and limits. Then revoke this one.", e.Name, when)
	}
	text, remedy := fmt.Sprintf("the key %s of signer %s %s", e.ID, e.Name, when), "Extend or replace the key in a change of the trust policy."
	if e.Kind == ExpirySigner {
		text, remedy = fmt.Sprintf("signer %s %s", e.Name, when), "Change valid_until in trust.yaml, or remove the signer."
	}
	switch {
	case isRootExpired(in):
		return text
	case e.At.Equal(in.View.RootExpiresAt):
		remedy += " Afterwards, too few root signers are left to approve that change."
	}
	return text + "\n" + remedy
}

func isRootExpired(in Input) bool {
	return in.View != nil && !in.View.RootExpiresAt.IsZero() && in.Now.After(in.View.RootExpiresAt)
}

// expiryWarnings returns the warnings for the result of expiries.
func expiryWarnings(in Input, all []Expiry) (out []string) {
	for _, e := range all {
		out = append(out, e.Warning)
	}
	if isRootExpired(in) {
		out = append(out, rootExpiredText(in.View)+"\nCommit valid keys with a higher version in trust.yaml, and push. `jaco status sync` then prints the next step.")
	}
	return out
}

func rootExpiredText(view *verified.View) string {
	return "since " + view.RootExpiresAt.UTC().Format(time.RFC3339) + ", too many root signers have expired to approve a change of the trust policy"
}

// adviseReanchor replaces the remedy for a waiting policy change if too many root signers have expired to approve it.
func adviseReanchor(in Input, pending []Pending) {
	for i := range pending {
		if p := &pending[i]; p.Deployment == signing.TrustUnit && !p.Invalid && isRootExpired(in) {
			p.Reason = rootExpiredText(in.View) + "; check trust.yaml and keys/ in this commit yourself, and then run this as root on every node"
			p.Review, p.Command = "", "jaco bootstrap reanchor --commit "+p.Revision
		}
	}
}

// NextExpiryWarning returns the next time after now at which an expiry warning starts, or zero.
func (s *Status) NextExpiryWarning(now time.Time) time.Time {
	for _, e := range s.Expiries {
		if at := e.At.Add(-ExpiryNotice); at.After(now) {
			return at
		}
	}
	return time.Time{}
}
