package node

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/cluster/consensus"
)

func TestMayHaveQuorum(t *testing.T) {
	var servers []consensus.Server
	for _, name := range []string{"n1", "n2", "n3", "worker"} {
		servers = append(servers, consensus.Server{Name: name, Address: name, Voter: name != "worker"})
	}
	for _, test := range []struct {
		self      string
		accepting []string
		want      bool
	}{
		{"n1", nil, false},
		{"n1", []string{"worker"}, false},
		{"n1", []string{"n2"}, true},
		{"worker", []string{"n1"}, false},
		{"worker", []string{"n1", "n2"}, true},
	} {
		dial := func(_ context.Context, _, address string) (net.Conn, error) {
			if !slices.Contains(test.accepting, address) {
				return nil, syscall.ECONNREFUSED
			}
			conn, peer := net.Pipe()
			return conn, peer.Close()
		}
		if got := mayHaveQuorum(t.Context(), dial, test.self, servers); got != test.want {
			t.Errorf("%s reaches %v: got %t, want %t", test.self, test.accepting, got, test.want)
		}
	}
}
