package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

// A release runs beside the previous release, and opens the data of all. Data below cluster.FormatOldest
// passes one gate, so that the remaining code can ignore the older formats:
//
//   - cluster.State.Permits refuses every command except SetFormat.
//   - stateGuard keeps the agent and the scheduler from changing anything. Only the edge follows the state.
//   - The node gets no vote from an older release; see identity.ProtocolRaftUpgrade.
//   - A leader first raises the log to cluster.FormatOldest.
//
// The raise is a log entry, so all nodes migrate at the same index, and a crash repeats it. A node that
// still runs an older release halts at that entry, and its containers keep running.

// errOldFormat is returned for a state below cluster.FormatOldest.
var errOldFormat = errors.New("this node's cluster state is from a release before " + cluster.OldestRelease)

// dataFormat is the log format of this node's data directory. Unlike the state's format, it is known
// before a leader has reached the node.
type dataFormat struct {
	dataDir   string
	version   string // of this jacod
	verifier  *verifier.Verifier
	isJoining func() bool
	logger    *slog.Logger

	current atomic.Uint32
}

// load reads the format from the data directory.
func (f *dataFormat) load() error {
	stored, err := datadir.LoadFormat(f.dataDir, f.version)
	f.current.Store(stored.Format)
	return err
}

// raise implements consensus.Config.RaiseFormat. It raises the version of the trust store as well as the
// format file. Release 0.1 does not read the format file, but it does check the trust store's version,
// and so refuses to start its agent.
func (f *dataFormat) raise(format uint32) error {
	if f.current.Load() >= format {
		return nil
	}
	if err := f.verifier.RaiseFormat(format); err != nil {
		return err
	}
	if err := datadir.SaveFormat(f.dataDir, datadir.Format{Format: format, Jacod: f.version}); err != nil {
		return err
	}
	f.current.Store(format)
	f.logger.Info("upgraded the format of the data directory; older versions of jacod cannot use it",
		"format", format, "jacod", f.version)
	return nil
}

// isOld reports whether the data is below cluster.FormatOldest. A joining node has no data yet.
func (f *dataFormat) isOld() bool {
	return f.current.Load() < cluster.FormatOldest && !f.isJoining()
}

// oldDataText explains why a node with old data waits, and what to do.
func (f *dataFormat) oldDataText() string {
	return fmt.Sprintf("jacod %s does not run beside releases before %s, and the cluster's data is from such a release: "+
		"install the package of jacod %[1]s on every node; "+
		"until then, this node's containers keep running, but none are started or stopped",
		f.version, cluster.OldestRelease)
}

// raftProtocol returns the protocol for the raft connections that this node opens.
func (f *dataFormat) raftProtocol() string {
	if f.isOld() {
		return identity.ProtocolRaftUpgrade()
	}
	return identity.ProtocolRaft
}

// leaveOldFormat returns once the log has reached cluster.FormatOldest. A leader calls it before it
// proposes anything else. It does not wait for the nodes that are down, or nothing would be scheduled.
func leaveOldFormat(ctx context.Context, log *raftlog.Client) error {
	if state := log.State.Read(); state.Meta() != nil && state.Format() < cluster.FormatOldest {
		return log.ProposeAsLeader(ctx, &cluster.SetFormat{Format: cluster.FormatOldest})
	}
	return log.WaitSupportedFormat(ctx) // init writes the first entries of a new cluster
}
