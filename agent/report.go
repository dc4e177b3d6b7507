package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// Failed reports are retried with a backoff from reportRetryMin to reportRetryMax. At most
// maxEvents audit events are queued meanwhile.
const (
	reportRetryMin = 100 * time.Millisecond
	reportRetryMax = time.Second
	reportTimeout  = 15 * time.Second
	maxEvents      = 256
)

// reportResendDelay is how long to wait for an accepted report to appear in the local state before
// sending it again. Replication is never that slow. If the report is still missing, the leader
// either did not write it or recreated the replica between two reconciliation passes.
const reportResendDelay = 30 * time.Second

// reporter sends the loop's reports to the cluster. It sends the first report immediately, batches
// later reports, and does not repeat a report within reportResendDelay. It keeps only the latest
// pending report for each replica.
type reporter struct {
	to      Reporter
	cfg     Config
	log     *slog.Logger
	wake    chan struct{}
	backoff wait.Backoff

	mu      sync.Mutex // guards the fields below
	pending map[string]pendingReport
	acked   map[string]ack // the last accepted report, by replica ID
	events  []cluster.Event
	volumes *cluster.ReportVolumes // the pending volume report, or nil
	node    *NodeStatus            // the latest status
	ackNode *NodeStatus
}

// pendingReport is a replica report that the cluster state does not reflect yet.
type pendingReport struct {
	report cluster.ReplicaReport
	// since is the time from which the replica has continuously had a pending report.
	since time.Time
	after time.Time // set if the report was already accepted; do not resend before this time
}

// ack records when the cluster accepted a report.
type ack struct {
	report cluster.ReplicaReport
	at     time.Time
}

func newReporter(to Reporter, cfg Config, log *slog.Logger) *reporter {
	return &reporter{
		to: to, cfg: cfg, log: log,
		backoff: wait.Backoff{Min: reportRetryMin, Max: reportRetryMax},
		wake:    make(chan struct{}, 1),
		pending: map[string]pendingReport{},
		acked:   map[string]ack{},
	}
}

// setPending replaces the pending replica reports and the pending volume report, which may be nil.
// It queues the audit events, which are sent after the reports. The reporter forgets every replica
// that is missing from the map assigned.
func (r *reporter) setPending(now time.Time, reports []cluster.ReplicaReport, volumes *cluster.ReportVolumes,
	assigned map[string]bool, events []cluster.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := make(map[string]pendingReport, len(reports))
	for _, rep := range reports {
		w := pendingReport{report: rep, since: now}
		if acked, ok := r.acked[rep.ID]; ok && sameReport(acked.report, rep) {
			w.after = acked.at.Add(reportResendDelay) // the local state has not caught up yet
		}
		if old, ok := r.pending[rep.ID]; ok {
			w.since = old.since
		}
		wanted[rep.ID] = w
	}
	maps.DeleteFunc(r.acked, func(id string, _ ack) bool { return !assigned[id] })
	r.pending, r.volumes = wanted, volumes
	r.recordLocked(events)
	if len(wanted)+len(events) > 0 || volumes != nil {
		wait.Wake(r.wake)
	}
}

// A report is overdue if the cluster has not accepted it for reportOverdue. Unreported lists at most maxUnreported.
const (
	reportOverdue = 10 * time.Second
	maxUnreported = 50
)

// Unreported returns the IDs of the replicas whose records in the cluster state are out of date, sorted. Their reports are
// overdue, or they are among the missedExits.
func (a *Agent) Unreported() []string {
	ids := a.missed.replicas()
	if r := a.reporter.Load(); r != nil {
		ids = append(ids, r.overdue(time.Now())...)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return ids[:min(len(ids), maxUnreported)]
}

func (r *reporter) overdue(now time.Time) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, w := range r.pending {
		acked, wasAccepted := r.acked[id]
		if wasAccepted && sameReport(acked.report, w.report) {
			continue
		}
		if now.Sub(w.since) >= reportOverdue && now.Sub(acked.at) >= reportOverdue {
			ids = append(ids, id)
		}
	}
	return ids
}

// nodeState sets the node status to report, and queues the related audit events.
func (r *reporter) nodeState(s NodeStatus, events ...cluster.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.node = &s
	r.recordLocked(events)
	wait.Wake(r.wake)
}

// recordLocked queues audit events. If the queue is full, it drops the oldest.
func (r *reporter) recordLocked(events []cluster.Event) {
	r.events = append(r.events, events...)
	if n := len(r.events) - maxEvents; n > 0 {
		r.log.Error("dropped audit events, because they cannot be sent to the cluster", "events", n)
		r.events = slices.Clone(r.events[n:])
	}
}

func (r *reporter) run(ctx context.Context) error {
	failures := 0
	for ctx.Err() == nil {
		sent, nextDue, err := r.send(ctx)
		switch {
		case err != nil && ctx.Err() != nil:
		case err != nil:
			if failures == 0 {
				r.log.Warn("cannot send reports to the cluster; will retry", "error", err)
			}
			wait.Sleep(ctx, r.backoff.Delay(failures))
			failures++
		case sent:
			failures = 0
			wait.Sleep(ctx, r.cfg.Coalesce)
		default:
			r.idle(ctx, nextDue)
		}
	}
	return nil
}

// idle blocks until there may be something to send. A positive delay limits the wait.
func (r *reporter) idle(ctx context.Context, delay time.Duration) {
	var due <-chan time.Time
	if delay > 0 {
		t := time.NewTimer(delay)
		defer t.Stop()
		due = t.C
	}
	select {
	case <-ctx.Done():
	case <-due:
	case <-r.wake:
	}
}

// send sends everything that is due, in this order: the node status, replica reports, the volume
// report, and audit events. A failed call does not block the later calls. The returned delay is the
// time until the next postponed report is due, or 0 if no report is postponed.
func (r *reporter) send(ctx context.Context) (sent bool, delay time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var errs []error
	try := func(done func(), err error) {
		if err != nil {
			errs = append(errs, err)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		done()
		sent = true
	}
	if s := r.dueNode(); s != nil {
		try(func() { r.ackNode = s }, r.to.NodeState(ctx, *s))
	}
	reports, delay := r.dueReports(time.Now())
	if len(reports) > 0 {
		try(func() { r.ackLocked(reports) }, r.to.Report(ctx, &cluster.ReportReplicas{Node: r.cfg.Node, Reports: reports}))
	}
	r.mu.Lock()
	events, volumes := slices.Clone(r.events), r.volumes
	r.mu.Unlock()
	if volumes != nil {
		try(func() {
			if r.volumes == volumes {
				r.volumes = nil
			}
		}, r.to.Volumes(ctx, volumes))
	}
	if len(events) > 0 {
		// The oldest events may have been dropped during the call.
		try(func() { r.events = slices.Clone(r.events[min(len(events), len(r.events)):]) }, r.to.Record(ctx, events))
	}
	return sent, delay, errors.Join(errs...)
}

func (r *reporter) dueNode() *NodeStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.node
	if s == nil || r.ackNode != nil && *r.ackNode == *s {
		return nil
	}
	return s
}

// dueReports returns the pending reports that are due, and the time until the next report becomes
// due. A transient phase is due only after it has lasted for Config.Transient.
func (r *reporter) dueReports(now time.Time) (due []cluster.ReplicaReport, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.pending {
		left := w.after.Sub(now)
		if isTransientPhase(w.report) {
			left = max(left, w.since.Add(r.cfg.Transient).Sub(now))
		}
		if left <= 0 {
			due = append(due, w.report)
		} else if delay == 0 || left < delay {
			delay = left
		}
	}
	slices.SortFunc(due, func(a, b cluster.ReplicaReport) int { return cmp.Compare(a.ID, b.ID) })
	return due, delay
}

func isTransientPhase(rep cluster.ReplicaReport) bool {
	return (rep.Phase == cluster.Starting || rep.Phase == cluster.Preparing || rep.Phase == cluster.Stopping) && rep.Reason == ""
}

func (r *reporter) ackLocked(reports []cluster.ReplicaReport) {
	for _, rep := range reports {
		r.acked[rep.ID] = ack{report: rep, at: time.Now()}
		if w, ok := r.pending[rep.ID]; ok && sameReport(w.report, rep) {
			delete(r.pending, rep.ID)
		}
	}
}

// sameReport compares two reports, ignoring the digits in their reasons.
func sameReport(a, b cluster.ReplicaReport) bool {
	same := sameReason(a.Reason, b.Reason)
	a.Reason, b.Reason = "", ""
	return same && a == b
}

// phaseRank orders phases for the agent's reports, which only move a replica forward. Healthy and
// Unhealthy have the same rank, so that they can alternate.
//
// Package cluster is less strict, and accepts a report that moves a replica back from Healthy to
// Running. The agent must not send such a report. A restarted agent has forgotten that an early
// healthcheck passed, and sees the container as Running until the engine has its first result.
// Reporting Running would take a healthy replica out of service.
func phaseRank(p cluster.Phase) int {
	switch p {
	case cluster.Assigned:
		return 0
	case cluster.Preparing:
		return 1
	case cluster.Starting:
		return 2
	case cluster.Running:
		return 3
	case cluster.Healthy, cluster.Unhealthy:
		return 4
	case cluster.Stopping:
		return 5
	default: // final phases
		return 6
	}
}

// changesRecord reports whether rep would change the record r. It returns false for a report that
// would move the replica to an earlier phase.
func changesRecord(r cluster.Replica, rep cluster.ReplicaReport) bool {
	if r.Phase.Final() || phaseRank(rep.Phase) < phaseRank(r.Phase) {
		return false
	}
	if rep.Phase != r.Phase {
		return true
	}
	return differs(rep.ContainerID, r.ContainerID) ||
		differs(rep.ImageDigest, r.ImageDigest) ||
		differs(rep.Address, r.Address) ||
		differs(string(rep.Addresses), string(r.Addresses)) ||
		rep.Ports.Reported && rep.Ports != r.Ports ||
		rep.Check != r.Check ||
		rep.Reason != "" && !sameReason(rep.Reason, r.Reason) ||
		!rep.StartedAt.IsZero() && !rep.StartedAt.Equal(r.StartedAt)
}

func differs(report, recorded string) bool { return report != "" && report != recorded }

// sameReason compares two reasons, ignoring digits. Errors contain ports, durations and request
// numbers that differ in every attempt, and each change would cost a raft log entry.
func sameReason(a, b string) bool {
	strip := func(s string) string {
		return strings.Map(func(r rune) rune {
			if r >= '0' && r <= '9' {
				return -1
			}
			return r
		}, s)
	}
	return strip(a) == strip(b)
}
