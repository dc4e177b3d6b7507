package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// aloneAfter is how long a starting node waits for a leader before it uses the state on its own disk, and the time
// between later checks.
const aloneAfter = 10 * time.Second

// awaitAlone closes member.alone if no leader can exist, and the node has loaded the state that it had before it
// restarted. The agent then starts the replicas that the node was running.
func (m *member) awaitAlone(ctx context.Context) error {
	for warned := false; wait.Sleep(ctx, aloneAfter) && !m.isCurrent(); {
		leader, _ := m.consensus.Leader()
		if leader != "" || m.addressChange.Load() != nil || mayHaveQuorum(ctx, m.machine.Dial, m.info.Node, m.consensus.Servers()) {
			continue
		}
		err := m.consensus.Replay()
		if err == nil {
			err = m.guard.problem(m.state.Read())
		}
		if err == nil && !m.verifier.View().Removes(m.info.Node, m.state.Read().Nodes()) {
			m.logger.Warn("too few voters are reachable; starting the replicas that this node ran before")
			close(m.alone)
			return nil
		}
		if !warned && err != nil {
			warned = true
			m.logger.Warn("cannot start replicas without a leader", "error", err)
		}
	}
	return nil
}

// mayHaveQuorum reports whether a majority of the voters accepts connections, or the voters are unknown. A node that
// was removed while it was off gets no leader either, but the cluster has replaced its replicas.
func mayHaveQuorum(ctx context.Context, dial rpc.Dial, self string, servers []consensus.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var running atomic.Int64
	var dials sync.WaitGroup
	for _, server := range servers {
		switch {
		case !server.Voter:
		case server.Name == self:
			running.Add(1)
		default:
			dials.Go(func() {
				if conn, err := dial(ctx, "tcp", server.Address); err == nil {
					running.Add(1)
					conn.Close()
				}
			})
		}
	}
	dials.Wait()
	voters := len(consensus.Voters(servers))
	return voters == 0 || int(running.Load()) > voters/2
}
