package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
)

// A release runs beside the previous release, and opens the data of all. Data below cluster.FormatOldest
// passes one gate, so that the remaining code can ignore the older formats:
//
//   - cluster.State.Permits refuses every command except SetFormat.
//   - stateGuard keeps the agent, the edge's feed and the scheduler from changing anything.
//   - The node gets no vote from an older release; see identity.ProtocolRaftUpgrade.
//   - A leader first raises the log to cluster.FormatOldest.
//
// The raise is a log entry, so all nodes migrate at the same index, and a crash repeats it. A node that
// still runs an older release halts at that entry, and its containers keep running.

// errOldFormat is returned for a state below cluster.FormatOldest.
var errOldFormat = errors.New("this node's cluster state is from a release before " + cluster.OldestRelease)

// hasOldData reports whether this node's data directory is below cluster.FormatOldest. Unlike the
// state's format, that is known before a leader has reached the node. A joining node has no data yet.
func (m *member) hasOldData() bool {
	return m.dataFormat.Load() < cluster.FormatOldest && !m.roster.saved.Load().Joining
}

// oldDataText explains why a node with old data waits, and what to do.
func (m *member) oldDataText() string {
	return fmt.Sprintf("jacod %s does not run beside releases before %s, and the cluster's data is from such a release: "+
		"install the package of jacod %[1]s on every node; "+
		"until then, this node's containers keep running, but none are started or stopped",
		m.config.Version, cluster.OldestRelease)
}

// raftProtocol returns the protocol for the raft connections that this node opens.
func (m *member) raftProtocol() string {
	if m.hasOldData() {
		return identity.ProtocolRaftUpgrade()
	}
	return identity.ProtocolRaft
}

// leaveOldFormat returns once the log has reached cluster.FormatOldest. A leader calls it before it
// proposes anything else. It does not wait for the nodes that are down, or nothing would be scheduled.
func (m *member) leaveOldFormat(ctx context.Context) error {
	if state := m.state.Read(); state.Meta() != nil && state.Format() < cluster.FormatOldest {
		return m.raftLog.ProposeAsLeader(ctx, &cluster.SetFormat{Format: cluster.FormatOldest})
	}
	return m.raftLog.WaitSupportedFormat(ctx) // init writes the first entries of a new cluster
}
