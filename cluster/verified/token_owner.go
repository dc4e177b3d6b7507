package verified

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TokenOwner is a current or former signer in the trust.yaml that a node accepted.
type TokenOwner struct {
	// Removed is set if the accepted trust.yaml no longer lists the signer.
	Removed bool `json:"removed,omitempty"`
	// Person is set if the signer is neither a bot nor a forge.
	Person bool `json:"person,omitempty"`
	// RevokedThrough is a raft index. The signer's tokens that were issued at or before that index
	// are revoked.
	RevokedThrough uint64 `json:"revoked_through,omitempty"`
	// Compromised is set if the tokens were revoked because a key of the signer was compromised,
	// rather than because the signer was removed.
	Compromised bool `json:"compromised,omitempty"`
}

// EffectiveToken returns the token with the given ID, or nil. Removing a token's owner or issuing
// node can revoke the token before the log records the revocation. EffectiveToken sets RevokeReason
// in that case too, so a node enforces the trust.yaml that it accepted even without a leader.
func EffectiveToken(s *cluster.Snapshot, view *View, id string) *cluster.Token {
	k, found := s.Token(id)
	if !found {
		return nil
	}
	k.RevokeReason = RevokeReason(s, view, &k)
	return &k
}

// RevokeReason returns why a token is revoked, or "".
func RevokeReason(s *cluster.Snapshot, view *View, k *cluster.Token) string {
	if k.RevokeReason != "" || k.UsedBy != "" {
		return k.RevokeReason
	}
	if k.IssuerRemoved(s) {
		return "the issuing node " + k.Node + " was removed"
	}
	if view == nil || k.Owner == "" {
		return ""
	}
	switch owner := view.TokenOwners[k.Owner]; {
	case !owner.Removed && k.CreateIndex > owner.RevokedThrough:
		return ""
	case !owner.Removed && owner.Compromised:
		return "a key of its owner " + k.Owner + " was revoked as compromised"
	}
	return "its owner " + k.Owner + " was removed from trust.yaml"
}

// UnrecordedRevocations returns a RevokeToken command for each token that EffectiveToken considers
// revoked, but that is still active in the log. It returns nil while the view is behind the newest
// claim, because that claim may add a token's owner again.
func UnrecordedRevocations(s *cluster.Snapshot, view *View, now time.Time) []*cluster.RevokeToken {
	if last, _ := s.LastClaim(); view == nil || view.ClaimIndex < last.Index {
		return nil
	}
	var commands []*cluster.RevokeToken
	for _, k := range s.Tokens() {
		if reason := RevokeReason(s, view, &k); reason != "" && k.State(now) == cluster.TokenActive {
			commands = append(commands, &cluster.RevokeToken{ID: k.ID, Name: k.DisplayName(), Reason: reason})
		}
	}
	return commands
}

// MayHaveBots reports whether the trust policy has a bot or a forge as a signer, or is unknown.
func (v *View) MayHaveBots() bool {
	for _, signer := range v.TokenOwners {
		if !signer.Removed && !signer.Person {
			return true
		}
	}
	return len(v.TokenOwners) == 0
}
