package node

import (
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
		"an earlier reply":                 {at: 99, peer: edgestate.PeerStatus{Node: "n2", MTU: 1420}},
		"no reply":                         {at: 101, peer: edgestate.PeerStatus{Node: "n2"}},
		"another node's reply":             {at: 101, peer: edgestate.PeerStatus{Node: "n3", MTU: 1420}},
	} {
		if got := answersOverMesh(&edgestate.MeshStatus{PeersAt: test.at, Peers: []edgestate.PeerStatus{test.peer}}, down); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
