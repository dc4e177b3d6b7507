package node

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// findDiverged compares the nodes' audit chains, and stores the result for the leader's status.
func (t *term) findDiverged() []string {
	m := t.member
	names := liveness.Diverged(m.info.Node, m.state.Read(), consensus.Voters(m.consensus.Servers()), t.soft())
	t.diverged.Store(&names)
	return names
}

// lastDiverged returns the last result of findDiverged.
func (t *term) lastDiverged() []string {
	if names := t.diverged.Load(); names != nil {
		return *names
	}
	return nil
}

// repairIfListed makes this node fetch the cluster state again if it is among the diverged nodes.
func (m *member) repairIfListed(diverged []string) {
	if slices.Contains(diverged, m.info.Node) && m.consensus.Halted() == nil && m.consensus.Discard() {
		wait.Wake(m.reopen)
	}
}
