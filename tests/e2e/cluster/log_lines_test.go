package cluster

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer

// TestLongLogLines reads a line above gRPC's default message limit from another node, first from
// the container and then from its saved log.
func TestLongLogLines(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Images: []rig.Image{stage.NewPeerImage(t)}})
	deploy := func(extra string) {
		c.Deploy(map[string]string{stage.Path("shop"): stage.PeerCompose(stage.Peers{Name: "web", Replicas: 2, Networks: []string{"front"}, Extra: extra})})
		c.Settle(deployTime)
	}
	want := strings.Repeat("0123456789", 500_000)
	check := func(when string) {
		for _, m := range c.Members() {
			got := m.Jaco("status", "logs", "shop/web", "--slot", "2", "--merge-streams", "--no-prefix", "--grep", "^0123")
			if got != want {
				t.Errorf("%s, %s returned %d lines with %d bytes, want one line with %d", when, m.Name(), strings.Count(got, "\n")+1, len(got), len(want))
			}
		}
	}
	deploy("    environment: {LONG_LINE: '500000'}\n")
	check("while the container runs")
	deploy("")
	check("after its removal")
}
