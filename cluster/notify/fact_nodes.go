package notify

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/desired"
)

// diskRecoveryDelay is how long a disk must have space before that is reported. A jacod that has just started has not
// measured Docker's disk yet.
const diskRecoveryDelay = time.Minute

// nodeFacts returns the facts about nodes that are down, short of disk space, drained or upgraded.
func nodeFacts(in *input) []fact {
	var facts []fact
	for i := range in.nodes {
		facts = append(facts, livenessFact(in, &in.nodes[i]), diskFact(&in.nodes[i]))
	}
	for i := range in.status.Nodes {
		if in.scope == nil { // a drain depends on all deployments
			facts = append(facts, drainFact(&in.status.Nodes[i]))
		}
		if f, found := upgradeFact(&in.status.Nodes[i]); found {
			facts = append(facts, f)
		}
	}
	return facts
}

// livenessFact returns the notification that a node is down, or that it is back.
func livenessFact(in *input, n *cluster.Node) fact {
	f := fact{subject: "node/" + n.Name, notice: notice{Kind: desired.NoticeNodeDown, Node: n.Name}}
	switch n.State {
	case cluster.NodeDown:
		f.value = "down " + n.Since.UTC().Format(time.RFC3339)
		f.notice.Text = fmt.Sprintf("node %s is down: %s", n.Name, downReason(in.status, n))
		if in.view != nil && in.view.Cluster.IngressNode(n.Name) {
			f.notice.Text += "\nIf clients can still reach it, take it out of DNS or the load balancer."
		}
	case cluster.NodeReady:
		f.value, f.healthy, f.recoveryOnly = "ready", true, true
		f.notice.Text = "node " + n.Name + " is back, and ready" + hiddenWrites(in.status, n.Name)
	case cluster.NodeNotReady, cluster.NodeSuspect:
		f.keepLast = true
	}
	return f
}

// hiddenWrites returns a line for each volume of a node that a backup has replaced on another node.
func hiddenWrites(st *status.Status, node string) (lines string) {
	for i := range st.Volumes {
		live := &st.Volumes[i]
		isRestored := live.Live && live.Origin == cluster.OriginBackup && live.AsOf != nil
		if !isRestored || live.Node == node {
			continue
		}
		// The old copy may have later writes even if its last known use precedes the backup, because a node
		// that is cut off keeps writing.
		if old := previousCopy(st.Volumes, live); old != nil && old.Node == node && !old.Removable {
			lines += fmt.Sprintf("\nIts volume %s may have writes since %s that %s/%s lacks. "+
				"To get them back, see docs/data/restore.md#recover-the-writes-since-the-backup",
				old.Engine, traffic.TimeText(*live.AsOf), st.Cluster.DisplayName(old.Deployment), old.Name)
		}
	}
	return lines
}

// previousCopy returns the copy that services used last before a live copy, or nil.
func previousCopy(volumes []status.Volume, live *status.Volume) (previous *status.Volume) {
	for i := range volumes {
		v := &volumes[i]
		isSameVolume := v.Deployment == live.Deployment && v.Name == live.Name
		wasUsed := !v.Live && v.UsedAt != nil
		if !isSameVolume || !wasUsed {
			continue
		}
		if previous == nil || v.UsedAt.After(*previous.UsedAt) {
			previous = v
		}
	}
	return previous
}

// diskFact returns the notification that a node's disk is nearly full or full, or that it has space again.
func diskFact(n *cluster.Node) fact {
	f := fact{subject: "disk/" + n.Name, notice: notice{Kind: desired.NoticeDegraded, Node: n.Name}}
	switch {
	case n.Cause == cluster.NodeDiskLow, n.Cause == cluster.NodeDiskFull:
		f.value, f.notice.Text = string(n.Cause), fmt.Sprintf("node %s: %s", n.Name, n.Reason)
		step := status.FullDiskStep()
		f.notice.Purpose = step.Text
		f.notice.Command = step.Command
		if n.Cause == cluster.NodeDiskLow { // after a full disk, Docker's disk is measured later than the other
			f.delay = diskRecoveryDelay
		}
	case n.State == cluster.NodeReady:
		f.value, f.healthy, f.recoveryOnly = "ok", true, true
		f.delay = diskRecoveryDelay
		f.notice.Text = "the disks of node " + n.Name + " have free space again"
	default:
		f.keepLast = true
	}
	return f
}

// drainFact returns the notification that a node has been drained, or that it is active again.
func drainFact(n *status.Node) fact {
	f := fact{subject: "drain/" + n.Name, value: n.Availability, notice: notice{Kind: desired.NoticeDrained, Node: n.Name}}
	switch {
	case n.Drain != nil && n.Drain.Done:
		f.value, f.notice.Text = "drained", "node "+n.Name+" is "+n.Drain.Summary()
	case n.Availability == string(desired.NodeActive):
		f.healthy, f.recoveryOnly = true, true
		f.notice.Text = "node " + n.Name + " is active again and accepts replicas"
	default:
		f.keepLast = true
	}
	return f
}

func downReason(s *status.Status, n *cluster.Node) string {
	for i := range s.Nodes {
		if s.Nodes[i].Name == n.Name && s.Nodes[i].Reason != "" {
			return s.Nodes[i].ShortReason()
		}
	}
	return "no heartbeat since " + n.Since.UTC().Format(time.RFC3339)
}
