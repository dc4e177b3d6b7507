package liveness

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Values for Node.Reason. A reason must not contain fast-changing details, because every change of
// the text causes a raft log entry. The status output adds those details.
const (
	reasonEngine       = "Docker Engine is not responding"
	reasonShutdown     = cluster.NodeReasonStopping + ", because the machine is shutting down"
	reasonRefusedClaim = "rejects a commit or a raft log that the leader accepted"
)

// Assessment lists the actions that the leader should take after a call to Assess.
type Assessment struct {
	// Updates holds the node records to write, at most one per member. Write each with UpdateNode,
	// with Expect set to the record's ModifyIndex. Assess repeats an update until the stored record
	// matches the update.
	Updates []cluster.Node
	// Probes lists the probes to request now.
	Probes []Probe
	// Events lists the events to record. Each is returned only once.
	Events []cluster.Event
	// MassLossUntil is the time until which replicas on Down nodes must not be rescheduled, because
	// too many nodes failed at once. It is zero if there is no such pause. Pass it to the scheduler
	// before proposing Updates.
	MassLossUntil time.Time
	// NextAt is when to call Assess again if no message arrives. It is zero if no timer is needed.
	NextAt time.Time
}

// Probe is a request for a second node (the field By) to check whether it can reach a silent node
// (the field Node). Pass the answer to RecordProbe. If the second node does not answer, do not call
// RecordProbe; another node is asked one heartbeat later. For a node to become Down on time, a
// probe must take no longer than Config.Down - Config.ProbeAfter - Config.Heartbeat.
type Probe struct {
	Node string
	By   string
}

// Assess compares the stored member records with the heartbeats and probe results, and returns the
// resulting actions.
func (m *Monitor) Assess(at time.Time, members []cluster.Node) Assessment {
	members = slices.SortedFunc(slices.Values(members), func(a, b cluster.Node) int { return strings.Compare(a.Name, b.Name) })
	if !m.next.IsZero() && at.Sub(m.next) > m.config.Suspect {
		m.resumedAt = at
	}
	m.syncMembers(at, members)
	var a Assessment
	a.Events = m.checkClocks(at, members)
	live := m.probeCandidates(at, members)
	doubtful := 0
	for _, n := range members {
		tracked := m.nodes[n.Name]
		updated := m.assessNode(at, n, live)
		if updated != n {
			a.Updates = append(a.Updates, updated)
		}
		tracked.recordState(updated.State, at)
		if !m.isSilent(at, updated, m.config.ProbeAfter) {
			continue
		}
		if tracked.probe == nil || !tracked.probe.reachable {
			doubtful++
		}
		if by := m.nextProber(tracked, live, at); by != "" {
			a.Probes = append(a.Probes, Probe{Node: n.Name, By: by})
		}
	}
	var event *cluster.Event
	if a.MassLossUntil, event = m.detectMassLoss(at, members, doubtful); event != nil {
		a.Events = append(a.Events, *event)
	}
	m.next = m.nextDeadline(at, members)
	a.NextAt = m.next
	return a
}

// syncMembers starts tracking new members and stops tracking removed members.
func (m *Monitor) syncMembers(at time.Time, members []cluster.Node) {
	known := make(map[string]bool, len(members))
	for _, n := range members {
		known[n.Name] = true
		tracked := m.nodes[n.Name]
		if tracked == nil || tracked.member && tracked.createIndex != n.CreateIndex {
			tracked = &trackedNode{trackedSince: at, stableSince: at}
			m.nodes[n.Name] = tracked
		}
		if tracked.member {
			continue
		}
		n = n.WithLegacyFields()
		tracked.member, tracked.createIndex, tracked.clockWarning = true, n.CreateIndex, n.ClockWarning
		if m.assessed {
			// The node has just joined and needs time to catch up with the log.
			if tracked.heartbeatAt.IsZero() {
				tracked.excusedUntil = at.Add(m.config.Restart)
			}
			continue
		}
		tracked.trackedSince = m.start
		if n.State == cluster.NodeNotReady && (n.Cause == cluster.NodeStopping || n.Cause == cluster.NodeShutdown) && tracked.heartbeatAt.IsZero() {
			tracked.excusedUntil = m.start.Add(m.config.Restart) // the node announced its shutdown to the previous leader
		}
		if n.State == cluster.NodeDown {
			tracked.downSince = n.Since
			if tracked.downSince.After(m.start) {
				tracked.downSince = m.start
			}
		}
	}
	for name := range m.nodes {
		if !known[name] {
			delete(m.nodes, name)
		}
	}
	m.assessed = true
}

// probeCandidates returns the sorted names of the nodes that can be asked to probe a silent node.
// The list excludes the leader, and nodes that are silent or stopping.
func (m *Monitor) probeCandidates(at time.Time, members []cluster.Node) []string {
	var live []string
	for _, n := range members {
		if tracked := m.nodes[n.Name]; n.Name != m.config.Self && m.hasRecentHeartbeat(tracked, at, m.config.ProbeAfter) && !tracked.heartbeat.Stopping {
			live = append(live, n.Name)
		}
	}
	return live
}

// assessNode returns the member's record with its new state. Without new information the record is
// unchanged, so a Down node stays Down until it sends a heartbeat.
func (m *Monitor) assessNode(at time.Time, n cluster.Node, live []string) cluster.Node {
	tracked := m.nodes[n.Name]
	self := n.Name == m.config.Self
	if m.hasRecentHeartbeat(tracked, at, m.config.Suspect) || !tracked.heartbeatAt.IsZero() && (self || at.Before(tracked.excusedUntil)) {
		return m.applyRefusal(tracked, tracked.applyHeartbeat(n))
	}
	if !m.isSilent(at, n, m.config.Suspect) {
		return n
	}
	silence, probe := at.Sub(m.silentSince(tracked)), tracked.probe
	recent := probe != nil && at.Sub(probe.at) < m.config.Suspect
	denied, reached := recent && !probe.reachable, recent && probe.reachable
	gone := !tracked.unansweredAt.IsZero() && at.Sub(tracked.unansweredAt) < m.config.Suspect && silence >= m.config.DownUnanswered
	since := m.lastSeen(tracked).UTC().Format(time.RFC3339)
	overdue := silence >= m.minSilence(n.Name)
	switch {
	case overdue && denied && (gone || silence >= m.config.Down):
		setState(&n, cluster.NodeDown, cluster.NodeUnreachable, cluster.NodeReasonDown+since+" (confirmed by node "+probe.by+")")
	case overdue && !reached && len(live) == 0 && silence >= m.config.DownUnconfirmed:
		setState(&n, cluster.NodeDown, cluster.NodeUnreachable, cluster.NodeReasonDown+since+" (no other node is available to confirm this)")
	case probe != nil && probe.reachable:
		setState(&n, cluster.NodeSuspect, "", "reachable from node "+probe.by+" but not from the leader; check the network between this node and the leader")
	case n.State == cluster.NodeSuspect && tracked.heartbeatAt.IsZero():
		// An earlier leader marked the node Suspect. Keep the recorded reason, which states when
		// the silence began.
	default:
		setState(&n, cluster.NodeSuspect, cluster.NodeSilent, cluster.NodeReasonSilent+since)
	}
	return n
}

// minSilence returns Config.MinSilence for a node, or 0 if that is not set.
func (m *Monitor) minSilence(node string) time.Duration {
	if m.config.MinSilence == nil {
		return 0
	}
	return m.config.MinSilence(node)
}

// setState replaces the node's state and all of its explanation, including the clock warning.
func setState(n *cluster.Node, state cluster.NodeState, cause cluster.NodeCause, reason string) {
	n.State, n.Cause, n.Reason, n.ClockWarning = state, cause, reason, ""
}

// applyRefusal marks n as NotReady if the node refuses a claimed commit that the leader accepted,
// because the node would keep rejecting the replicas of that commit. The node's state is unchanged
// if the leader refuses the commit too.
func (m *Monitor) applyRefusal(tracked *trackedNode, n cluster.Node) cluster.Node {
	leader := m.nodes[m.config.Self]
	if leader == nil || tracked.heartbeat.Refusal == "" || leader.heartbeat.Refusal != "" || tracked.heartbeat.Claim != leader.heartbeat.Claim {
		return n
	}
	reason := reasonRefusedClaim
	if tracked.heartbeat.CatchingUp {
		reason = "catching up with the raft log"
	}
	n.State, n.Reason = cluster.NodeNotReady, cluster.JoinReasons(reason, n.Reason)
	return n
}

// isSilent reports whether a member has sent no heartbeat for at least the given duration. It is
// false for the leader, for Down nodes, and for nodes that may be silent because they are
// restarting or have just joined.
func (m *Monitor) isSilent(at time.Time, n cluster.Node, limit time.Duration) bool {
	tracked := m.nodes[n.Name]
	return n.State != cluster.NodeDown && n.Name != m.config.Self && !at.Before(tracked.excusedUntil) && at.Sub(m.silentSince(tracked)) >= limit
}

// lastSeen returns the time of the node's last heartbeat or, if there was none, when tracking
// began.
func (m *Monitor) lastSeen(tracked *trackedNode) time.Time {
	if tracked.heartbeatAt.IsZero() {
		return tracked.trackedSince
	}
	return tracked.heartbeatAt
}

// applyHeartbeat returns n updated from the node's last heartbeat. It keeps the recorded CPU and
// memory if the heartbeat omits them.
func (tracked *trackedNode) applyHeartbeat(n cluster.Node) cluster.Node {
	hb, wasLow := &tracked.heartbeat, n.Cause == cluster.NodeDiskLow
	setState(&n, cluster.NodeReady, "", hb.Reason)
	if !hb.Ready {
		n.State = cluster.NodeNotReady
		if n.Reason == "" {
			n.Reason = reasonEngine
		}
	}
	if hb.Fault != "" {
		n.State, n.Reason = cluster.NodeNotReady, cluster.JoinReasons(hb.Fault, n.Reason)
	}
	switch {
	case hb.Shutdown:
		setState(&n, cluster.NodeNotReady, cluster.NodeShutdown, reasonShutdown)
	case hb.Stopping:
		setState(&n, cluster.NodeNotReady, cluster.NodeStopping, cluster.NodeReasonStopping)
	case hb.EngineLost:
		n.Cause = cluster.NodeNoEngine
	case hb.DiskFull && n.State == cluster.NodeReady:
		n.Cause = cluster.NodeDiskFull
	case hb.DiskLow && n.State == cluster.NodeReady:
		n.Cause = cluster.NodeDiskLow
	case isDataDiskLow(hb.DiskUsed, wasLow) && n.State == cluster.NodeReady:
		n.Cause, n.Reason = cluster.NodeDiskLow, cluster.JoinReasons(reasonDataDiskLow, n.Reason)
	}
	n.Reason, n.ClockWarning = cluster.JoinReasons(n.Reason, tracked.clockWarning), tracked.clockWarning
	n.Version = hb.Version
	n.HostAddresses = cluster.NewHostAddresses(hb.HostAddresses)
	if hb.CPU != 0 {
		n.CPU = hb.CPU
	}
	if hb.Memory != 0 {
		n.Memory = hb.Memory
	}
	return n
}

const reasonDataDiskLow = "the disk that holds jacod's data directory is more than 90% full: free some space, or enlarge the disk"

// isDataDiskLow reports whether a disk is nearly full. The limit is lower for a disk that already was, so that the state
// does not flap. The usage is in percent, and may be nil.
func isDataDiskLow(used *float64, wasLow bool) bool {
	const enter, leave = 90, 85
	return used != nil && (*used > enter || wasLow && *used > leave)
}

// recordState records when the node became Down, or clears that time.
func (tracked *trackedNode) recordState(state cluster.NodeState, at time.Time) {
	switch {
	case state != cluster.NodeDown:
		tracked.downSince = time.Time{}
	case tracked.downSince.IsZero():
		tracked.downSince = at
	}
}

// nextProber returns the node that should probe a silent node now, or "" if no probe is due or
// possible. A node that answered the last probe request is asked again, which keeps Node.Reason
// stable. Otherwise the next candidate in name order is asked.
func (m *Monitor) nextProber(tracked *trackedNode, live []string, at time.Time) string {
	if len(live) == 0 || !tracked.probeRequestedAt.IsZero() && at.Sub(tracked.probeRequestedAt) < m.config.Heartbeat {
		return ""
	}
	answered := tracked.probe != nil && tracked.probe.by == tracked.prober && !tracked.probe.at.Before(tracked.probeRequestedAt)
	if !answered || !slices.Contains(live, tracked.prober) {
		next := slices.IndexFunc(live, func(by string) bool { return by > tracked.prober })
		tracked.prober = live[max(0, next)]
	}
	tracked.probeRequestedAt = at
	return tracked.prober
}

// detectMassLoss detects when so many nodes went down together that a network failure is the
// likelier cause: at least two nodes, and more than a third of all members. It returns the end of
// the pause in rescheduling, or zero. It also returns an event if a mass loss has just begun.
//
// Nodes that fail together become Down one by one, because their last heartbeats arrived at
// different times. Once any node is Down, silent nodes that no probe has reached are therefore
// counted as Down too. The parameter doubtful is the number of those nodes.
func (m *Monitor) detectMassLoss(at time.Time, members []cluster.Node, doubtful int) (time.Time, *cluster.Event) {
	var last time.Time
	for _, n := range members {
		if down := m.nodes[n.Name].downSince; down.After(last) {
			last = down
		}
	}
	if last.IsZero() { // no node is Down, so no pause is needed
		m.massLossUntil = time.Time{}
		return time.Time{}, nil
	}
	var gone []string
	for _, n := range members {
		if down := m.nodes[n.Name].downSince; !down.IsZero() && last.Sub(down) < m.config.MassPause {
			gone = append(gone, n.Name)
		}
	}
	mass := func(lost int) bool { return lost >= 2 && 3*lost > len(members) }
	until := last.Add(m.config.MassPause)
	var event *cluster.Event
	switch {
	case mass(len(gone)):
		if !m.massLossUntil.After(last) && last.After(m.start) {
			event = &cluster.Event{Type: cluster.EventMassLoss,
				Message: fmt.Sprintf("%d of %d nodes went down at once (%s); their replicas are not rescheduled until %s",
					len(gone), len(members), strings.Join(gone, ", "), until.UTC().Format(time.RFC3339))}
		}
		if until.After(m.massLossUntil) {
			m.massLossUntil = until
		}
	case mass(len(gone) + doubtful):
	default:
		until = m.massLossUntil
	}
	if !at.Before(until) {
		until = time.Time{}
	}
	return until, event
}

// nextDeadline returns the next time at which the assessment can change without a new message.
func (m *Monitor) nextDeadline(at time.Time, members []cluster.Node) time.Time {
	var next time.Time
	consider := func(t time.Time) {
		if t.After(at) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	consider(m.massLossUntil)
	for _, n := range members {
		tracked := m.nodes[n.Name]
		if n.Name == m.config.Self {
			continue
		}
		consider(tracked.excusedUntil)
		since := m.silentSince(tracked)
		for _, limit := range []time.Duration{m.config.ProbeAfter, m.config.Suspect, m.config.DownUnanswered, m.config.Down, m.config.DownUnconfirmed} {
			consider(since.Add(limit))
		}
		if n.State == cluster.NodeSuspect {
			consider(since.Add(m.minSilence(n.Name)))
		}
		if !tracked.probeRequestedAt.IsZero() {
			consider(tracked.probeRequestedAt.Add(m.config.Heartbeat))
		}
		if tracked.probe != nil {
			consider(tracked.probe.at.Add(m.config.Suspect))
		}
	}
	return next
}
