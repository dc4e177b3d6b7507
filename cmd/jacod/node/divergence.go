package node

import (
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// findDiverged compares the nodes' audit chains, and stores the result for the leader's status.
func (t *term) findDiverged() liveness.Divergence {
	m := t.member
	diverged := liveness.Diverged(m.info.Node, m.state.Read(), m.raftLog.Voters(), t.soft())
	t.diverged.Store(&diverged)
	return diverged
}

// lastDiverged returns the last result of findDiverged.
func (t *term) lastDiverged() liveness.Divergence {
	if diverged := t.diverged.Load(); diverged != nil {
		return *diverged
	}
	return nil
}

// repairIfListed makes this node fetch the cluster state again if it is among the diverged nodes.
func (m *member) repairIfListed(diverged liveness.Divergence) {
	if diverged.Concerns(m.info.Node, m.state.Read()) && m.consensus.Halted() == nil && m.consensus.Discard() {
		wait.Wake(m.reopen)
	}
}
