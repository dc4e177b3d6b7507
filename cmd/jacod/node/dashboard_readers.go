package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/tokens"
)

// ingressTokens verifies the tokens of readers on the dashboard's domain. Unlike the control port,
// that domain is served while the node is still starting.
type ingressTokens struct{ node *Node }

var _ rpc.ReadTokens = ingressTokens{}

// Check implements rpc.ReadTokens.
func (t ingressTokens) Check(ctx context.Context, id string, secret rpc.Secret) (time.Time, error) {
	m := t.node.member.Load()
	if m == nil {
		return time.Time{}, rpc.ErrStarting
	}
	expires, err := m.tokens.Check(ctx, id, secret)
	if errors.Is(err, tokens.ErrNotCurrent) {
		err = fmt.Errorf("%w: %w", rpc.ErrStarting, err)
	}
	return expires, err
}

// WaitRevoked implements rpc.ReadTokens.
func (t ingressTokens) WaitRevoked(ctx context.Context, id string) error {
	m := t.node.member.Load()
	if m == nil {
		return rpc.ErrStarting
	}
	return m.tokens.WaitRevoked(ctx, id)
}
