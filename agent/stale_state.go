package agent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/signing"
)

// newerContainer detects a cluster state that was restored from a backup older than this node's
// containers. It returns a reason if a container was created from a commit that the state does not
// contain, or "" otherwise. That cannot happen normally, because a commit enters the log before its
// containers run and stays in the history. In such a state, a missing assignment does not mean that a
// container should stop.
func newerContainer(snapshot Snapshot, containers map[string]engine.Container) string {
	for _, id := range slices.Sorted(maps.Keys(containers)) {
		c := containers[id]
		revision, err := signing.ParseHash(c.Labels[engine.LabelRevision])
		if err != nil {
			continue
		}
		switch known, err := snapshot.HadCommit(revision); {
		case err != nil:
			return fmt.Sprintf("container %s was created from commit %s, which this node cannot look up in the cluster's history: %v: "+
				"the node starts and stops nothing until it has that history; if it never will, remove the container", c.Name, revision.Short(), err)
		case !known:
			return fmt.Sprintf("container %s was created from commit %s, which is missing from the cluster state: the state is older than this node's containers, "+
				"so the node starts and stops nothing until the cluster accepts that commit; if it never will, remove the container", c.Name, revision.Short())
		}
	}
	return ""
}

// nextClaimIndex returns the raft index of the claim after the given claim, or 0 if there is none.
// If that claim is retired, it returns 1, which precedes every assignment.
func nextClaimIndex(snapshot Snapshot, verified uint64) uint64 {
	switch claims := snapshot.ClaimsAfter(verified); {
	case len(claims) == 0:
		return 0
	case claims[0].Number > verified+1:
		return 1
	default:
		return claims[0].Index
	}
}

// setStaleReason records why the cluster state is older than this node's containers, or "" if it is
// not. If the reason has changed, it reports the node's status.
func (l *loop) setStaleReason(reason string) {
	if reason == l.staleReason {
		return
	}
	l.staleReason = reason
	if reason != "" {
		l.Log.Error("the cluster state is older than this node's containers", "reason", reason)
	}
	l.reports.nodeState(l.nodeStatus())
}

// nodeStatus returns the node's status, assuming that the engine is reachable.
func (l *loop) nodeStatus() NodeStatus {
	return NodeStatus{
		Ready:    l.staleReason == "",
		Reason:   cmp.Or(l.staleReason, l.pressure.reason),
		Info:     l.info,
		DiskFull: l.pressure.exhausted,
		DiskLow:  l.pressure.reason != "",
	}
}
