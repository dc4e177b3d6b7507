package edgestate

import (
	"cmp"
	"reflect"
	"time"

	"github.com/jaco-sh/jaco/cluster/traffic"
)

const (
	// EdgeGrace is how long the edge may be disconnected, or its firewall not ready, before the
	// node is considered unable to run replicas. It is longer than a restart of the edge.
	EdgeGrace = 5 * time.Second
	// RecoveryDelay is how long the edge must work for an outage to be over. An edge that refuses
	// every configuration, or keeps crashing, works for a moment after each reconnection.
	RecoveryDelay = 3 * time.Second
	// RestoredAfter is how long the tracker withholds a configuration that is older than the edge's
	// current configuration. A raft log never shrinks, so if the log has not caught up by then, the
	// tracker assumes that it was restored from a backup.
	RestoredAfter = time.Minute
)

// Tracker holds, within jacod, the edge's desired configuration and the edge's latest report. It
// determines when containers may start, whether a configuration is too old to send to the edge, and
// what heartbeats report. It performs no I/O and never reads the clock. Create it with NewTracker.
type Tracker struct {
	// desired is the edge's desired configuration, or nil until it is known. It is replaced, never
	// modified.
	desired *State
	// checkedIndex is the newest raft index for which the desired configuration is known to be
	// current.
	checkedIndex uint64
	// trafficIndex is the newest raft index that the edge's DNS and routes are known to reflect.
	trafficIndex uint64
	// checkedClaim and trafficClaim are the numbers of the claims that correspond to those indexes.
	checkedClaim, trafficClaim uint64
	// networksIndex is the raft index at which the desired networks last changed. An edge report
	// for an earlier index does not cover the current networks.
	networksIndex uint64
	// initial is the configuration that the edge already had when this jacod process first
	// connected.
	initial *State
	// reported is set once the edge has sent its first report. The field initial is valid from then
	// on.
	reported bool
	// withheldSince is when the node's cluster state was first found to be older than the edge's
	// initial configuration. It is zero if the state is not older.
	withheldSince time.Time
	// report is the edge's latest report on the current connection. If report is nil,
	// disconnectReason explains why.
	report           *Report
	disconnectReason string
	// problem is why containers cannot be isolated now, or "" if they can.
	problem string
	// problemSince is when the latest outage began.
	problemSince time.Time
	// lastProblem is the problem that ended last, at workingSince.
	lastProblem  string
	workingSince time.Time
	// relapsed is set if the edge has failed again during the latest outage, within RecoveryDelay.
	relapsed bool
	// lastLoggedEvent is the number of the newest edge event from the current connection that is in
	// the audit log.
	lastLoggedEvent uint64
	// responses is the latest sample of the ingress, until a heartbeat takes it.
	responses traffic.Sample
}

// NewTracker returns a tracker for a jacod process that started at the given time.
func NewTracker(now time.Time) *Tracker {
	return &Tracker{disconnectReason: NotConnectedYet, problem: NotConnectedYet, problemSince: now}
}

// Desired returns the edge's desired configuration, or nil if it is not known yet. The caller must
// not modify it.
func (t *Tracker) Desired() *State { return t.desired }

// Previous returns the previous State to pass to Build.
func (t *Tracker) Previous() *State { return cmp.Or(t.desired, t.initial) }

// Report returns the edge's latest report, or nil while the edge is disconnected.
func (t *Tracker) Report() *Report { return t.report }

// HasReported reports whether the edge has sent its first report, which includes its existing
// configuration.
func (t *Tracker) HasReported() bool { return t.reported }

// RecordReport records a report from the edge. It reports whether the change calls for an immediate
// heartbeat.
func (t *Tracker) RecordReport(r *Report, now time.Time) (changed bool) {
	old := t.report
	changed = old == nil || old.Firewall != r.Firewall || old.Problem != r.Problem || old.Mode != r.Mode || !reflect.DeepEqual(old.Ingress, r.Ingress)
	if len(r.Responses) > 0 {
		t.responses, changed = r.Responses, true
	}
	if !t.reported { // this process has not configured any edge yet
		t.initial, t.reported = r.ResumedFrom, true
	}
	t.report, t.disconnectReason = r, ""
	t.recompute(now)
	return changed
}

// RecordDisconnect records that the edge is disconnected, and the reason. It reports whether the
// change calls for an immediate heartbeat.
func (t *Tracker) RecordDisconnect(reason string, now time.Time) (changed bool) {
	changed = t.report != nil || t.disconnectReason != reason
	t.report, t.disconnectReason, t.lastLoggedEvent = nil, reason, 0
	t.recompute(now)
	return changed
}

// SetDesired sets the edge's desired configuration. The configuration must be the result of Build
// for the cluster state at the given raft index or later, and for the view of the given claim or later.
//
// The edge may already have a newer configuration, from an earlier jacod process that had applied
// more of the log. SetDesired then withholds the given configuration and returns true. There are
// two exceptions:
//   - A configuration for another cluster is never withheld, because its indexes are unrelated.
//   - Withholding stops after RestoredAfter, because a restored log may take very long to reach the
//     old index.
func (t *Tracker) SetDesired(next *State, index, claim uint64, now time.Time) (withheld bool) {
	if t.desired == nil && t.shouldWithhold(next, now) {
		return true
	}
	if t.desired == nil || !t.desired.Same(next) {
		if t.desired == nil || !sameElements(t.desired.Networks, next.Networks, sameNetwork) {
			t.networksIndex = next.Index
		}
		t.desired = next
	}
	t.checkedIndex, t.checkedClaim = index, claim
	t.recompute(now)
	return false
}

func (t *Tracker) shouldWithhold(next *State, now time.Time) bool {
	if t.initial == nil || t.initial.Cluster != next.Cluster || t.initial.Index <= next.Index {
		t.withheldSince = time.Time{}
		return false
	}
	if t.withheldSince.IsZero() {
		t.withheldSince = now
	}
	if now.Sub(t.withheldSince) < RestoredAfter {
		return true
	}
	t.withheldSince = time.Time{}
	return false
}

// AwaitedIndex returns the raft index of the edge's configuration while SetDesired is withholding
// an older state, and otherwise 0.
func (t *Tracker) AwaitedIndex() uint64 {
	if t.withheldSince.IsZero() {
		return 0
	}
	return t.initial.Index
}

// recompute updates the fields trafficIndex and problem. An edge that has applied the desired
// configuration is also up to date with all later cluster states that produced the same
// configuration.
func (t *Tracker) recompute(now time.Time) {
	if t.report != nil && t.desired != nil && t.report.Names >= t.desired.Index {
		t.trafficIndex, t.trafficClaim = max(t.trafficIndex, t.checkedIndex), t.checkedClaim
	}
	problem := t.disconnectReason
	if t.report != nil {
		problem = t.report.isolationProblem()
	}
	switch {
	case problem == "" && t.problem != "":
		t.lastProblem, t.workingSince = t.problem, now
	case problem != "" && t.problem == "":
		if t.relapsed = now.Sub(t.workingSince) < RecoveryDelay; !t.relapsed {
			t.problemSince = now
		}
	}
	t.problem = problem
}

// isolationProblem returns why containers cannot be isolated, or "" if they can.
func (r *Report) isolationProblem() string {
	switch {
	case r.Problem != "":
		return "the edge cannot run: " + r.Problem
	case r.Firewall.Ready:
		return ""
	case r.Firewall.Reason != "":
		return "the firewall is not ready: " + r.Firewall.Reason
	}
	return "the firewall is not ready"
}

// Problem returns why the edge prevents the node from running replicas, or "" if it does not. A
// problem is ignored until the outage has lasted for EdgeGrace. After a relapse, the problem remains
// until the edge has worked for RecoveryDelay.
func (t *Tracker) Problem(now time.Time) string {
	if now.Sub(t.problemSince) < EdgeGrace {
		return ""
	}
	if t.problem == "" && t.relapsed && now.Sub(t.workingSince) < RecoveryDelay {
		return t.lastProblem
	}
	return t.problem
}

// Mesh returns the edge's status for the heartbeat.
func (t *Tracker) Mesh() *MeshStatus {
	if t.report == nil {
		return &MeshStatus{Firewall: FirewallStatus{Reason: t.disconnectReason}}
	}
	status := t.report.MeshStatus
	if t.report.Problem != "" {
		status.Firewall.Ready, status.Firewall.Reason = false, t.problem
	}
	return &status
}

// Traffic returns the status of the node's outgoing traffic for the heartbeat.
func (t *Tracker) Traffic() *TrafficStatus {
	status := &TrafficStatus{Index: t.trafficIndex, Claim: t.trafficClaim}
	if t.report != nil {
		status.Named, status.Busy = t.report.Named, t.report.Busy
	}
	return status
}

// TakeResponses returns the latest sample of the ingress, once.
func (t *Tracker) TakeResponses() (sample traffic.Sample) {
	sample, t.responses = t.responses, nil
	return sample
}

// LastLoggedEvent returns the number of the newest of the edge's events that is known to be in the
// log.
func (t *Tracker) LastLoggedEvent() uint64 { return t.lastLoggedEvent }

// MarkEventsLogged records that the events of a report, up to the given event number, are in the
// audit log. It does nothing if another edge process has since connected, because that process may
// number its events differently.
func (t *Tracker) MarkEventsLogged(report *Report, newest uint64) {
	if t.report != nil && t.report.PID == report.PID {
		t.lastLoggedEvent = max(t.lastLoggedEvent, newest)
	}
}
