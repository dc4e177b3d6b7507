package forger

import (
	"context"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// RevokeToken implements rpc.PeerLog.
func (liar) RevokeToken(context.Context, string, string, string) (*rpc.RevokedToken, error) {
	return nil, errSilent
}

// WaitRevoked implements rpc.ReadTokens.
func (liar) WaitRevoked(context.Context, string) error { return errSilent }
