package diagnosis

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
)

// addressWarnings returns a warning for each node whose address has changed.
func addressWarnings(in Input) []string {
	changes := map[string]liveness.AddressChange{}
	if in.Soft.FromLeader != nil {
		maps.Copy(changes, in.Soft.FromLeader.AddressChanges)
	}
	if own := in.Soft.AddressChange; own == nil {
		if !changes[in.Soft.Node].Cloned { // the report is not from this machine
			delete(changes, in.Soft.Node)
		}
	} else if _, known := changes[in.Soft.Node]; !known {
		changes[in.Soft.Node] = *own
	}
	var out []string
	for _, node := range slices.Sorted(maps.Keys(changes)) {
		out = append(out, status.DescribeAddressChange(node, changes[node]))
	}
	return out
}

// ignoredPingsLag is how long a probe may still count the packets that a node sent before it failed.
const ignoredPingsLag = 30 * time.Second

// runsWhileDown reports whether a node that is recorded as Down is the answering node, or has a working tunnel.
func runsWhileDown(in Input, n *cluster.Node) bool {
	if n.State != cluster.NodeDown {
		return false
	}
	return n.Name == in.Soft.Node || slices.ContainsFunc(in.Snapshot.Nodes(), func(from cluster.Node) bool { return reachedSince(in, from.Name, n) })
}

// reachedSince reports whether a live node's last probe shows that a node ran after it entered its state.
func reachedSince(in Input, from string, to *cluster.Node) bool {
	probe := probeOf(in, from, to.Name)
	if !probe.TunnelWorks() || !isKnownToRun(in, from) {
		return false
	}
	probed := probeTime(in, from, meshOf(in, from))
	if probe.IgnoresPings {
		probed = probed.Add(-ignoredPingsLag)
	}
	return probed.After(to.Since)
}

// probeTime returns when a node last probed its peers, on the leader's clock.
func probeTime(in Input, node string, mesh *edgestate.MeshStatus) time.Time {
	last, _ := lastHeartbeat(in, node)
	return time.Unix(mesh.PeersAt, 0).Add(-last.ClockOffset)
}

// cutOffReason explains why the heartbeats of a running node may not reach the leader.
func cutOffReason(in Input, node string) string {
	leader, _ := in.Snapshot.Node(in.Soft.Leader)
	return status.DescribeCutOff(node, status.Node{Name: in.Soft.Leader, Address: leader.Address}, node == in.Soft.Node)
}

// lastHeartbeat returns a node's last heartbeat to the leader.
func lastHeartbeat(in Input, node string) (last liveness.LastHeartbeat, heard bool) {
	if in.Soft.FromLeader != nil {
		last, heard = in.Soft.FromLeader.Nodes[node]
	}
	return last, heard
}
