package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

func TestAnswersOverMesh(t *testing.T) {
	down := cluster.Node{Name: "n2", Since: time.Unix(100, 0)}
	for name, test := range map[string]struct {
		at   int64
		peer edgestate.PeerStatus
		want bool
	}{
		"a reply after the node went Down": {at: 101, peer: edgestate.PeerStatus{Node: "n2", MTU: 1420}, want: true},
		"packets, but no reply to pings":   {at: 101, peer: edgestate.PeerStatus{Node: "n2", IgnoresPings: true}, want: true},
		"an earlier reply":                 {at: 99, peer: edgestate.PeerStatus{Node: "n2", MTU: 1420}},
		"no reply":                         {at: 101, peer: edgestate.PeerStatus{Node: "n2"}},
		"another node's reply":             {at: 101, peer: edgestate.PeerStatus{Node: "n3", MTU: 1420}},
	} {
		if got := answersOverMesh(&edgestate.MeshStatus{PeersAt: test.at, Peers: []edgestate.PeerStatus{test.peer}}, down); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// TestIsHostDown checks that refused connections and local errors do not count as an unreachable
// machine.
func TestIsHostDown(t *testing.T) {
	dial := func(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{dial(os.NewSyscallError("connect", syscall.ECONNREFUSED)), false},
		{dial(os.NewSyscallError("connect", syscall.ETIMEDOUT)), true},
		{dial(os.NewSyscallError("connect", syscall.EHOSTUNREACH)), true},
		{dial(os.NewSyscallError("connect", syscall.ENETUNREACH)), false},
		{dial(os.NewSyscallError("socket", syscall.EMFILE)), false},
		{fmt.Errorf("dial 10.0.0.1:7000: %w", context.DeadlineExceeded), true},
		{dial(context.Canceled), false},
		{errors.New("no such node"), false},
	} {
		if got := isHostDown(tt.err); got != tt.want {
			t.Errorf("%v: %t, want %t", tt.err, got, tt.want)
		}
	}
}
