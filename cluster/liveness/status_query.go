package liveness

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// StatusQuery selects the parts of a LeaderStatus. The zero value selects everything, which takes
// several kilobytes per node. Anything that all nodes ask for regularly must be Brief.
type StatusQuery struct {
	// Brief selects only Leader, Index, and the parts that the other fields ask for.
	Brief bool
	// Alerts adds the state of the repository sync, the services whose requests fail, and the heartbeats that AlertHeartbeats returns.
	Alerts bool
	// UpgradeVersion adds the UpgradeTurn for that version of jacod.
	UpgradeVersion string
}

// UpgradeTurn names the node that may upgrade to a version now, or the reason why no node may.
type UpgradeTurn struct {
	Version string `json:"version"`
	Node    string `json:"node,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

// AlertHeartbeats reduces heartbeats to their reports of expiring certificates. All ingress nodes report the
// same certificates, so a certificate is repeated only if it expires later.
func AlertHeartbeats(all map[string]LastHeartbeat) map[string]LastHeartbeat {
	type name struct{ deployment, secret string }
	alerts, expiry := map[string]LastHeartbeat{}, map[name]time.Time{}
	for _, node := range slices.Sorted(maps.Keys(all)) {
		mesh := all[node].Mesh
		if mesh == nil {
			continue
		}
		var kept edgestate.MeshStatus
		for _, c := range mesh.Ending {
			if key := (name{c.Deployment, c.Secret}); c.NotAfter.After(expiry[key]) {
				expiry[key], kept.Ending = c.NotAfter, append(kept.Ending, c)
			}
		}
		if len(kept.Ending) > 0 {
			alerts[node] = LastHeartbeat{Heartbeat: Heartbeat{Node: node, Mesh: &kept}}
		}
	}
	return alerts
}
