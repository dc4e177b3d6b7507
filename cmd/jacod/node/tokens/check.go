package tokens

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
func (s *Service) effectiveToken(id string) *cluster.Token {
	return verified.EffectiveToken(s.State.Read(), s.Verifier.View(), id)
}

// knowsOwner reports whether this node has accepted a trust.yaml that lists the token's owner.
func (s *Service) knowsOwner(token *cluster.Token) bool {
	if token.Owner == "" {
		return true
	}
	view := s.Verifier.View()
	if view == nil {
		return false
	}
	_, known := view.TokenOwners[token.Owner]
	return known
}

// Lookup returns the token with the given ID, or nil. This node may lag behind the leader, so it
// waits up to tokenSyncTimeout for an unknown token or an unknown token owner to appear.
func (s *Service) Lookup(ctx context.Context, id string) *cluster.Token {
	ctx, cancel := context.WithTimeout(ctx, tokenSyncTimeout)
	defer cancel()
	for {
		state, view := s.State.Changed(), s.Verifier.Changed()
		token := s.effectiveToken(id)
		if token != nil && s.knowsOwner(token) {
			return s.effectiveToken(id) // the view may have changed in between
		}
		if token == nil && s.RaftLog.Leading() {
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

// ErrNotCurrent is returned while a node replays the raft log after a start. The node's state
// may then contain tokens that later entries revoke.
var ErrNotCurrent = errors.New("this node has not caught up with a leader since it started, so it cannot verify tokens: " +
	"ask another node, or run `jaco status` on the node itself")

// Check implements rpc.ReadTokens.
func (s *Service) Check(ctx context.Context, id string, secret rpc.Secret) (*cluster.Token, error) {
	select {
	case <-s.Current:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(tokenSyncTimeout):
		return nil, ErrNotCurrent
	}
	stored := s.Lookup(ctx, id)
	if err := rpc.CheckToken(stored, id, secret, cluster.TokenRead, s.Clock()); err != nil {
		return nil, err
	}
	return stored, nil
}

// Recheck returns an error if a token that passed Check was revoked or deleted since.
func (s *Service) Recheck(id string) error {
	switch token := s.effectiveToken(id); {
	case token == nil:
		return fmt.Errorf("%w: token %s no longer exists", cluster.ErrToken, id)
	case token.RevokeReason != "":
		return rpc.RevokedError(token)
	}
	return nil
}

// WaitRevoked implements rpc.ReadTokens.
func (s *Service) WaitRevoked(ctx context.Context, id string) error {
	for {
		state, view := s.State.Changed(), s.Verifier.Changed()
		if err := s.Recheck(id); err != nil {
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
