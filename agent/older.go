package agent

import (
	"cmp"
	"fmt"

	"github.com/jaco-sh/jaco/signing"
)

// newerContainer returns a reason if some container was created from a commit that the state does
// not contain, or "" otherwise. A commit enters the log before any of its containers run, and is
// never deleted. Such a state was therefore restored from an older backup, and a missing assignment
// does not mean that a container should stop.
func newerContainer(snapshot Snapshot, containers map[string]Container) string {
	for _, id := range sortedKeys(containers) {
		c := containers[id]
		revision, err := signing.ParseHash(c.Labels[LabelRevision])
		if err == nil && !snapshot.HasObject(revision) {
			return fmt.Sprintf("container %s is of commit %s, which the cluster's state does not know: the state is older than what runs here, "+
				"and nothing is started or stopped until it has that commit; if it never will, remove the container", c.Name, revision.Short())
		}
	}
	return ""
}

// noteOlder reports the node's status when the state becomes, or stops being, older than the
// containers.
func (l *loop) noteOlder(reason string) {
	if reason == l.older {
		return
	}
	l.older = reason
	if reason != "" {
		l.Log.Error("the state is older than what runs here", "reason", reason)
	}
	l.reports.nodeState(l.status())
}

// status returns the node's status, assuming that the engine is reachable.
func (l *loop) status() NodeStatus {
	return NodeStatus{Ready: l.older == "", Reason: cmp.Or(l.older, l.pressure), Info: l.info}
}
