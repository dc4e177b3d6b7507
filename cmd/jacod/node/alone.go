package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// aloneAfter is how long a node waits for a leader before it restarts its replicas itself, and the time between
// later checks.
const aloneAfter = 10 * time.Second

// leaderSource reports the leader that this node follows.
type leaderSource interface {
	Leader() (name, address string)
	LeaderChanged() <-chan struct{}
}

// isolation tracks whether this node has to work without a leader.
type isolation struct {
	first   chan struct{} // closed when the node is alone for the first time
	alone   atomic.Bool
	changed wait.Signal
}

var _ agent.Isolation = (*isolation)(nil)

// Alone implements agent.Isolation.
func (i *isolation) Alone() bool { return i.alone.Load() }

// Changed implements agent.Isolation.
func (i *isolation) Changed() <-chan struct{} { return i.changed.Changed() }

// run follows the leadership until ctx ends. The node is alone from the time that prepare returns true until it has
// a leader again.
func (i *isolation) run(ctx context.Context, leaders leaderSource, prepare func(context.Context) (bool, error), logger *slog.Logger) error {
	closeFirst, warned := sync.OnceFunc(func() { close(i.first) }), false
	var check <-chan time.Time
	for {
		changed := leaders.LeaderChanged()
		if leader, _ := leaders.Leader(); leader != "" {
			check, warned = nil, false
			i.set(false)
		} else if check == nil && !i.Alone() {
			check = time.After(aloneAfter)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			continue
		case <-check:
			check = nil
		}
		switch alone, err := prepare(ctx); {
		case alone:
			logger.Warn("too few voters are reachable; this node restarts its own replicas until it has a leader")
			closeFirst()
			i.set(true)
		case err != nil && !warned:
			warned = true
			logger.Warn("cannot start replicas without a leader", "error", err)
		}
	}
}

func (i *isolation) set(alone bool) {
	if i.alone.Swap(alone) != alone {
		i.changed.Broadcast()
	}
}

// prepareAlone reports whether no leader can exist, and this node may act on its own state. After a restart, it
// first loads the state that the node had before.
func (m *member) prepareAlone(ctx context.Context) (bool, error) {
	if m.addresses.Change() != nil || mayHaveQuorum(ctx, m.machine.Dial, m.info.Node, m.consensus.Servers()) {
		return false, nil
	}
	if !m.catchUp.isCurrent() {
		if err := m.consensus.Replay(); err != nil {
			return false, err
		}
	}
	if err := m.guard.problem(m.state.Read()); err != nil {
		return false, err
	}
	return !m.verifier.View().Removes(m.info.Node, m.state.Read().Nodes()), nil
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
