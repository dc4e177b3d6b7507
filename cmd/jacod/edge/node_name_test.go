package edge

import (
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// TestEdgeTakesTheStoredName joins a node under another name than the running edge started with.
func TestEdgeTakesTheStoredName(t *testing.T) {
	directory := t.TempDir()
	socket, _ := runTestEdge(t, directory, testIngress{})
	if err := datadir.SaveMembership(directory, datadir.Membership{Node: "shop-prod"}); err != nil {
		t.Fatal(err)
	}
	state := edgeState(1)
	state.Node, state.Nodes[0].Name = "shop-prod", "shop-prod"
	stream := dialEdge(t, socket)
	if err := stream.Send(state); err != nil {
		t.Fatal(err)
	}
	awaitReport(t, stream, applied(1))
}
