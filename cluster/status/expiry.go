package status

import (
	"time"
)

// ExpiryNotice is how long before an expiry status warns of it. For a key or a signer, the warning also lasts
// that long afterwards.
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

// NextExpiryWarning returns the next time after now at which an expiry warning starts, or zero.
func (s *Status) NextExpiryWarning(now time.Time) time.Time {
	for _, e := range s.Expiries {
		if at := e.At.Add(-ExpiryNotice); at.After(now) {
			return at
		}
	}
	return time.Time{}
}
