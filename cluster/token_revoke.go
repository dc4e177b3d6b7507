package cluster

import "fmt"

// ErrTokenRevoked is returned for a revoked token. It wraps ErrToken.
var ErrTokenRevoked = fmt.Errorf("%w: revoked", ErrToken)

// KindRevokeToken is the kind of RevokeToken.
const KindRevokeToken CommandKind = "token-revoked"

// maxRevokeReason limits RevokeToken.Reason, in bytes.
const maxRevokeReason = 1024

// RevokeToken revokes a token. Revoking it again changes nothing. It needs FormatRevocation. Apply
// returns ErrInvalid if the reason is missing or too long, and ErrConflict if the token does not
// exist or was used.
type RevokeToken struct {
	ID     string
	Name   string // the token's display name, for the audit log
	Reason string
}

// Kind implements Command.
func (*RevokeToken) Kind() CommandKind { return KindRevokeToken }

func (t *applier) revokeToken(c *RevokeToken) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := t.needFormat(FormatRevocation); err != nil {
		return err
	}
	stored := tokens().get(t.txn, c.ID)
	switch {
	case c.Reason == "" || len(c.Reason) > maxRevokeReason:
		return fmt.Errorf("%w: the reason for revoking a token has %d bytes", ErrInvalid, len(c.Reason))
	case stored == nil:
		return fmt.Errorf("%w: token %q does not exist", ErrConflict, c.ID)
	case stored.UsedBy != "":
		return withCode(codeTokenUsed, fmt.Errorf("%w: token %s was already used by node %s: remove that node in cluster.yaml instead", ErrConflict, c.ID, stored.UsedBy))
	case stored.RevokeReason != "":
		return nil
	}
	k := *stored
	k.RevokedAt, k.RevokeReason, k.Checkpoint, k.ModifyIndex = t.now, c.Reason, nil, t.index
	t.changed = true
	return tokens().put(t.txn, k)
}

// issuerRemoved reports whether k is a join token whose issuing node was removed or replaced. The
// parameter member is the current member with the name k.Node, or nil.
func (k *Token) issuerRemoved(member *Node) bool {
	return k.Kind == TokenJoin && k.Node != "" && (member == nil || member.CreateIndex > k.CreateIndex)
}

// FindToken returns the token with the given ID or name, or nil. If several tokens share the name,
// it returns the newest, because only that token can be active.
func (s *Snapshot) FindToken(nameOrID string) *Token {
	var newest *Token
	for _, k := range s.Tokens() {
		if (k.ID == nameOrID || k.DisplayName() == nameOrID) && (newest == nil || k.CreateIndex > newest.CreateIndex) {
			newest = &k
		}
	}
	return newest
}

// IssuerRemoved reports whether the node that issued a token has left the cluster since.
func (s *Snapshot) IssuerRemoved(k *Token) bool {
	return k.issuerRemoved(nodes().get(s.tables, k.Node))
}
