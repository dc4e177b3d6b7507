package status

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Token describes a token. It contains neither the secret nor its hash.
type Token struct {
	ID    string             `json:"id"`
	Name  string             `json:"name"`
	Kind  cluster.TokenKind  `json:"kind"`
	Owner string             `json:"owner"` // "" if no signer owns the token
	State cluster.TokenState `json:"state"`
	// Node is the node through which the token was issued. Node and IssuedAt are empty if the
	// token was issued before release 0.3.
	Node      string     `json:"node"`
	IssuedAt  *time.Time `json:"issued_at"`
	ExpiresAt time.Time  `json:"expires_at"`
	UsedBy    string     `json:"used_by"`
	// RevokedAt is null until the log has recorded the revocation.
	RevokedAt    *time.Time `json:"revoked_at"`
	RevokeReason string     `json:"revoke_reason"`
	desired.ReadScope
}
