package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Token describes a token. It contains neither the secret nor its hash.
type Token struct {
	ID    string             `json:"id"`
	Name  string             `json:"name"`
	Kind  cluster.TokenKind  `json:"kind"`
	Owner string             `json:"owner"` // "" if no signer owns the token
	State cluster.TokenState `json:"state"`
	// Node is the node through which the token was issued. Node and IssuedAt are empty if the
	// token is older than FormatRelease3.
	Node      string     `json:"node"`
	IssuedAt  *time.Time `json:"issued_at"`
	ExpiresAt time.Time  `json:"expires_at"`
	UsedBy    string     `json:"used_by"`
	// RevokedAt is null until the log has recorded the revocation.
	RevokedAt    *time.Time `json:"revoked_at"`
	RevokeReason string     `json:"revoke_reason"`
}

// tokenStatuses lists the tokens that have not expired, oldest first.
func tokenStatuses(in Input) []Token {
	all := in.Snapshot.Tokens()
	slices.SortFunc(all, func(a, b cluster.Token) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	statuses := []Token{}
	for _, k := range all {
		if !in.Now.Before(k.ExpiresAt) {
			continue
		}
		k.RevokeReason = verified.RevokeReason(in.Snapshot, in.View, &k)
		statuses = append(statuses, Token{
			ID: k.ID, Name: k.DisplayName(), Kind: k.Kind, Owner: k.Owner, State: k.State(in.Now), Node: k.Node,
			IssuedAt: optionalTime(k.IssuedAt), ExpiresAt: k.ExpiresAt, UsedBy: k.UsedBy,
			RevokedAt: optionalTime(k.RevokedAt), RevokeReason: k.RevokeReason,
		})
	}
	return statuses
}
