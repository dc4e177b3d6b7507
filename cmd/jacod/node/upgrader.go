package node

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
	"github.com/jaco-sh/jaco/desired"
)

// openUpgrader creates the upgrader, which installs the jacod version that cluster.yaml requests.
func (m *member) openUpgrader() {
	if m.machine.Process == nil {
		return
	}
	m.upgrader = upgrade.New(upgrade.Deps{
		Node: m.info.Node, Process: m.machine.Process, Replace: m.machine.Replace,
		Wanted: func() *desired.Upgrade {
			if view := m.verifier.View(); view != nil {
				return view.Cluster.Upgrade
			}
			return nil
		},
		Changed: m.verifier.Changed, Look: m.upgradeSituation, Problem: m.healthProblem,
		Format: m.dataFormat.current.Load,
		Incompatible: func() string {
			return uncompilableProblem(m.config.Version, m.verifier.View(), m.state.Read())
		},
		Download: upgrade.DefaultDownloader(), Record: reporter{m}.Record, Beat: m.heartbeats.trigger,
		Clock: m.clock, Logger: m.logger.With("component", "upgrade"),
	})
}

// upgrade runs the upgrader, if there is one.
func (m *member) upgrade(ctx context.Context) error {
	if m.upgrader == nil {
		return nil
	}
	return m.upgrader.Run(ctx)
}

// upgradeStatus returns this node's upgrade progress, or nil if no upgrade is requested.
func (m *member) upgradeStatus() *liveness.UpgradeStatus {
	if m.upgrader == nil {
		return nil
	}
	return m.upgrader.Status()
}

// upgradeSituation collects the input for deciding which node upgrades next. All waiting nodes call
// it every few seconds, so only the node that the leader names fetches all heartbeats to check that.
func (m *member) upgradeSituation(context.Context) upgrade.Situation {
	leader, _ := m.consensus.Leader()
	query := indexOnly()
	if view := m.verifier.View(); view != nil && view.Cluster.Upgrade != nil {
		query.UpgradeVersion = view.Cluster.Upgrade.Version
	}
	status := m.queryLeader(leader, query)
	if status != nil && status.UpgradeTurn != nil && status.UpgradeTurn.Node == m.info.Node {
		status = m.leaderStatus(leader)
	}
	return m.situationWith(status)
}

// situationWith adds this node's list of nodes and voters to the leader's status, which may be nil.
func (m *member) situationWith(leader *liveness.LeaderStatus) upgrade.Situation {
	return upgrade.Situation{Nodes: m.state.Read().Nodes(), Voters: m.raftLog.Voters(), Leader: leader}
}

// healthProblem returns why this node is not Ready or lags behind the leader, or "".
func (m *member) healthProblem(context.Context) string {
	if why := m.notReady(); why != "" {
		return why
	}
	leader, _ := m.consensus.Leader()
	if leader == "" {
		return "the cluster has no leader"
	}
	status := m.queryLeader(leader, indexOnly())
	if status == nil {
		return fmt.Sprintf("the leader, %s, does not answer", leader)
	}
	if index := m.state.Read().Index(); index+consensus.CaughtUp < status.Index {
		return fmt.Sprintf("this node is %d raft log entries behind the leader", status.Index-index)
	}
	return ""
}

// uncompilableProblem returns why a version of jacod cannot take over the revisions that run, or "". The view may be nil.
func uncompilableProblem(version string, view *verified.View, state *cluster.Snapshot) string {
	if view == nil {
		return ""
	}
	for _, u := range view.Uncompilable {
		if u.Runs(state, view) {
			return fmt.Sprintf("the new version cannot compile revision %s, which runs: %s; correct the file, set upgrade.version "+
				"to the version that runs, and then request %s again in another commit", u.Revision.Short(), u.Reason, version)
		}
	}
	return ""
}
