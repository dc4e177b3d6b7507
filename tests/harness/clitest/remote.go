package clitest

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// NoPeers stubs the node-to-node services of the control port. The tests act only as readers and
// never call them.
type NoPeers struct {
	rpc.PeerLog
	rpc.PeerLiveness
	rpc.PeerData
	rpc.PeerSecrets
	rpc.PeerRecovery
}

// NoSync stubs rpc.PeerSync.
type NoSync struct{ rpc.PeerSync }

// NoJoinServer stubs the service for joining nodes.
type NoJoinServer struct{ rpc.JoinServer }

// ReadTokens holds the fake cluster's tokens by ID.
type ReadTokens map[string]*cluster.Token

// Check implements rpc.ReadTokens.
func (t ReadTokens) Check(_ context.Context, id string, secret rpc.Secret) (*cluster.Token, error) {
	now := time.Now()
	if err := rpc.CheckToken(t[id], id, secret, cluster.TokenRead, now); err != nil {
		return nil, err
	}
	return t[id], nil
}

// WaitRevoked implements rpc.ReadTokens.
func (ReadTokens) WaitRevoked(ctx context.Context, _ string) error {
	<-ctx.Done()
	return nil
}
