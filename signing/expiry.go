package signing

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/signing/signature"
)

// Expiry is the time at which a signer or a signing key can no longer sign.
type Expiry struct {
	Signer string
	Key    string // a fingerprint, or "" for the signer's valid_until
	At     time.Time
}

// Expiries lists the signers and keys that have an expiry date. It omits revoked keys, and keys that outlast their signer.
func (t *Trust) Expiries() (all []Expiry) {
	for i := range t.Signers {
		s := &t.Signers[i]
		if !s.ValidUntil.IsZero() {
			all = append(all, Expiry{Signer: s.Name, At: s.ValidUntil})
		}
		for _, k := range s.Keys {
			if at := signature.Key(k).ExpiresAt(); !at.IsZero() && s.validAt(at) && !t.isRevokedOrSuspended(k.Fingerprint) {
				all = append(all, Expiry{Signer: s.Name, Key: k.Fingerprint, At: at})
			}
		}
	}
	return all
}

// RootExpiresAt returns the time from which too few root signers can sign to change the policy, or zero for never.
func (t *Trust) RootExpiresAt() time.Time {
	all := t.Expiries()
	slices.SortFunc(all, func(a, b Expiry) int { return a.At.Compare(b.At) })
	for _, e := range all {
		if slices.Contains(t.Root, e.Signer) && len(t.forRootSigners().usableRoot(e.At.Add(time.Second))) < t.RootThreshold {
			return e.At
		}
	}
	return time.Time{}
}
