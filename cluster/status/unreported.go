package status

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// addUnreported records a fault of a deployment if a node cannot report a change of one of its serving
// replicas, for example because the node's disk is full. It does the same if a node is silent, but the leader cannot
// record that. The log then says that the replica is healthy, whatever it does.
func (f routeFaults) addUnreported(in Input, nodes []Node) {
	reasons := map[string]string{} // by deployment
	for i := range nodes {
		node := nodes[i].Name
		last, _ := lastHeartbeat(in, node)
		if isSilent := last.Age > liveness.DefaultConfig().DownUnconfirmed && !last.Stopping; isSilent && nodes[i].State == cluster.NodeReady {
			for _, r := range in.Snapshot.ReplicasOnNode(node) {
				if r.Phase.Live() && !r.Stop {
					reasons[r.Deployment] = fmt.Sprintf("%s: slot %d is not known to be running, because node %s does not respond", r.Service, r.Slot, node)
				}
			}
		}
		for _, id := range last.Unreported {
			r, known := in.Snapshot.Replica(id)
			if serves := known && r.Node == node && r.Phase.Live() && !r.Stop; serves {
				reasons[r.Deployment] = fmt.Sprintf("%s: slot %d has changed, but node %s has not reported how; see `jaco status nodes`", r.Service, r.Slot, node)
			}
		}
	}
	for deployment, reason := range reasons {
		f.add(deployment, CodeUnreported, reason)
	}
}
