package node

import (
	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
)

// startProblem returns why this node cannot start containers, or "". The parameter engine is nil until the
// engine has been checked, and edgeProblem is the result of edgefeed.Feed.Problem.
func startProblem(engine *agent.NodeStatus, edgeProblem string) string {
	if engine == nil || engine.Ready {
		return edgeProblem
	}
	return cluster.JoinReasons(edgeProblem, engine.Reason)
}
