package drift

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestFirewallReload flushes all rules, as Debian's nftables.conf does, and follows the advice in the status.
func TestFirewallReload(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{stage.NewPeerImage(t)}})
	c.MeshReady(settleTime)
	node := c.Rig.Node()
	deployAfterReload := func(services ...stage.Peers) {
		t.Helper()
		nft(t, node, "flush ruleset\n")
		c.Commit(map[string]string{stage.Path("shop"): stage.PeerCompose(services...)})
		c.Push()
		c.Eventually(settleTime, "the advice to restart Docker", func(s *status.Status) (bool, string) {
			text := string(rig.Must[[]byte](t)(json.Marshal(s)))
			return strings.Contains(text, "restart Docker with `systemctl restart docker`"), text
		})
		c.Check(node.Engine.Restart(t.Context())) // the rig has no systemd
		c.Settle(settleTime)
	}
	web := stage.Peers{Name: "web", Replicas: 1, Networks: []string{"front"}}
	deployAfterReload(web)                                                                                    // a new network
	deployAfterReload(web, stage.Peers{Name: "api", Replicas: 1, Networks: []string{"front"}, Publish: 8080}) // a published port
}
