package mesh

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// dropPings is a host firewall that drops the pings to a node and to its containers.
const dropPings = `table inet own { chain pings { type filter hook prerouting priority 0; icmp type echo-request drop; }; }`

// droppedPings checks that status gives no advice while all nodes drop pings, but still names a blocked UDP port.
func droppedPings(f *trial) {
	stage.Full(f.t)
	nft := func(command string) {
		for _, node := range f.Rig.Nodes {
			_, err := node.Run(f.t.Context(), "nft", command)
			f.Check(err)
		}
	}
	awaitPeers := func(what string, holds func(edgestate.PeerStatus) bool) {
		f.Eventually(2*time.Minute, what, func(st *status.Status) (bool, string) {
			for _, n := range st.Nodes {
				if len(n.Peers) == 0 || slices.ContainsFunc(n.Peers, func(p edgestate.PeerStatus) bool { return !holds(p) }) {
					return false, fmt.Sprintf("%s: %+v", n.Name, n.Peers)
				}
			}
			return true, ""
		})
	}
	nft(dropPings)
	awaitPeers("all peers to ignore pings", func(p edgestate.PeerStatus) bool {
		if p.Reason != "" {
			f.t.Errorf("a working connection is reported: %+v", p)
		}
		return p.IgnoresPings
	})
	f.Settle(settleTime)

	f.Check(f.Rig.BlockUDP(f.t.Context(), f.Rig.Nodes[0], f.Rig.Nodes[1]))
	f.Eventually(2*time.Minute, "status to name the UDP port", func(st *status.Status) (bool, string) {
		warnings := strings.Join(st.Cluster.Warnings, "\n")
		return strings.Contains(warnings, "UDP port"), warnings
	})
	f.Check(f.Rig.Heal(f.t.Context()))
	nft("delete table inet own")
	awaitPeers("all peers to reply again", func(p edgestate.PeerStatus) bool { return p.MTU > 0 && p.Reason == "" })
	f.reached()
}
