package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// tokenSyncTimeout is how long a request waits for a lagging node to learn of a new token.
const tokenSyncTimeout = 3 * time.Second

// effectiveToken returns the token with the given ID, or nil. The result also reflects revocations
// that follow from this node's cluster state and accepted trust policy.
func (m *member) effectiveToken(id string) *cluster.Token {
	return verified.EffectiveToken(m.state.Read(), m.verifier.View(), id)
}

// knowsOwner reports whether this node has accepted a trust.yaml that lists the token's owner.
func (m *member) knowsOwner(token *cluster.Token) bool {
	if token.Owner == "" {
		return true
	}
	view := m.verifier.View()
	if view == nil {
		return false
	}
	_, known := view.TokenOwners[token.Owner]
	return known
}

// token returns the token with the given ID, or nil. This node may lag behind the leader, so it
// waits up to tokenSyncTimeout for an unknown token or an unknown token owner to appear.
func (d admissionService) token(ctx context.Context, id string) *cluster.Token {
	ctx, cancel := context.WithTimeout(ctx, tokenSyncTimeout)
	defer cancel()
	m := d.member
	for {
		state, view := m.state.Changed(), m.verifier.Changed()
		token := m.effectiveToken(id)
		if token != nil && m.knowsOwner(token) {
			return m.effectiveToken(id) // the view may have changed in between
		}
		if token == nil && m.term.Load() != nil {
			return nil // the leader's state is complete
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-view:
		}
	}
}

// errTokensUnknown is returned while a node replays the raft log after a start. The node's state
// may then contain tokens that later entries revoke.
var errTokensUnknown = errors.New("this node has not caught up with a leader since it started, so it cannot verify tokens: " +
	"ask another node, or run `jaco status` on the node itself")

// Check implements rpc.ReadTokens.
func (d admissionService) Check(ctx context.Context, id string, secret rpc.Secret) (time.Time, error) {
	select {
	case <-d.member.current:
	case <-ctx.Done():
		return time.Time{}, ctx.Err()
	case <-time.After(tokenSyncTimeout):
		return time.Time{}, errTokensUnknown
	}
	stored := d.token(ctx, id)
	if err := rpc.CheckToken(stored, id, secret, cluster.TokenRead, d.member.clock()); err != nil {
		return time.Time{}, err
	}
	return stored.ExpiresAt, nil
}

// recheckToken returns an error if a token that passed Check was revoked or deleted since.
func (m *member) recheckToken(id string) error {
	switch token := m.effectiveToken(id); {
	case token == nil:
		return fmt.Errorf("%w: token %s no longer exists", cluster.ErrToken, id)
	case token.RevokeReason != "":
		return rpc.RevokedError(token)
	}
	return nil
}

// WaitRevoked implements rpc.ReadTokens.
func (d admissionService) WaitRevoked(ctx context.Context, id string) error {
	m := d.member
	for {
		state, view := m.state.Changed(), m.verifier.Changed()
		if err := m.recheckToken(id); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-view:
		}
	}
}
