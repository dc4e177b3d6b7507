package node

import (
	"errors"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// TestJoinWithoutTokenNeedsMember checks the error for which the CLI asks for a token.
func TestJoinWithoutTokenNeedsMember(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	if _, err := n.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: freePort(t)}); !errors.Is(err, rpc.ErrNotInitialized) {
		t.Errorf("got the error %v, want ErrNotInitialized", err)
	}
	n.stop(t)
}
