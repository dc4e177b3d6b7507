package node

import (
	"context"
	"errors"
	"net"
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

// TestJoinWhileAChildHoldsThePort joins while a copy of each socket stays open, as in a child process before its exec.
// A join opens the control port twice.
func TestJoinWhileAChildHoldsThePort(t *testing.T) {
	first, worker := startTokenCluster(t)
	defer first.stop(t)
	worker.stop(t)
	joining := newTestNode(t)
	joining.config.Name = "n3"
	joining.adjust = func(m *Machine) {
		listen := m.Listen
		m.Listen = func(ctx context.Context, address string) (net.Listener, error) {
			port, err := listen(ctx, address)
			if err != nil {
				return nil, err
			}
			inherited, err := port.(*net.TCPListener).File()
			t.Cleanup(func() { _ = inherited.Close() })
			return port, err
		}
	}
	first.admitNode(t, joining).stop(t)
}
