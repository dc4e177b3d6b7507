package scheduler

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A triggered job runs by a schedule or on request. It has one slot, in which its runs follow each
// other. Which run is due depends on the schedule, the current time, and the time up to which the
// schedule has been processed (cluster.Service.Decided). One run makes up for all earlier missed
// runs, however long the outage was. Each request gets its own run.

const (
	// keptRuns is the number of runs whose records are kept.
	keptRuns = 10
	// missedAfter is how late a run may start before it counts as missed. It allows for a leader
	// election.
	missedAfter = time.Minute
)

// triggered reports whether s is a job that runs by a schedule or on request.
func (s *service) triggered() bool { return s.spec != nil && s.spec.Triggered() }

// hasTriggers reports whether a deployment has a triggered job.
func (p *pass) hasTriggers(deployment string) bool {
	first, _ := slices.BinarySearchFunc(p.services, cluster.ServiceKey{Deployment: deployment}, func(s *service, key cluster.ServiceKey) int { return compareKeys(s.key, key) })
	for _, s := range p.services[first:] {
		if s.key.Deployment != deployment {
			break
		}
		if s.triggered() {
			return true
		}
	}
	return false
}

// runJob starts the run that is due, and reports the result of the previous run.
func (p *pass) runJob(s *service) {
	p.removeSurplus(s)
	s.rec.Rollout = cluster.Rollout{}
	sl := &s.slots[0]
	running := sl.running()
	if running != nil && running.Due.IsZero() {
		if !running.Stop && !p.keepsForMigration(s, running) {
			p.stopReplica(s, sl, running, "the service now runs by schedule or on request")
		}
		return
	}
	if p.in.Format < cluster.FormatRelease2 && !p.in.Preview {
		s.addReason(reasonGate, otherReason("waiting until all nodes run a version of jacod that supports scheduled and requested jobs"))
		return
	}
	if p.in.Preview {
		return
	}
	p.adoptSchedule(s)
	request := p.nextRequest(s)
	switch decided, start := p.dueRun(s, sl, running); {
	case running != nil:
		s.rec.Decided = decided
		p.watchRun(s, sl, running)
	case !start.IsZero() && p.shouldRetryRun(sl.last) && sl.last.Request != cluster.RunID{}:
		p.repeatRun(s, sl) // a later scheduled run does not replace a requested run
	case request != nil && !p.shouldRetryRun(sl.last) && (start.IsZero() || dueDuringRun(sl.last, start) && request.CreatedAt.Before(start)):
		if start.IsZero() {
			s.rec.Decided = decided
		}
		p.startRun(s, sl, startDecision{due: request.SignedAt, request: request.ID, why: "requested by " + request.Signer + " with tag " + request.Tag})
	case !start.IsZero():
		if p.startRun(s, sl, startDecision{due: start, why: "scheduled for " + scheduleTime(start)}) {
			s.rec.Decided = decided
		}
	default:
		s.rec.Decided = decided
		p.repeatRun(s, sl)
	}
	p.pruneRuns(s, sl)
}

// running returns the slot's first active replica, or nil.
func (sl *slot) running() *cluster.Replica {
	if i := slices.IndexFunc(sl.replicas, active); i >= 0 {
		return sl.replicas[i]
	}
	return nil
}

// adoptSchedule restarts a job's schedule from the current time in two cases: the schedule has
// changed, or a clock that was ahead has marked future runs as processed. In the second case,
// alreadyRan prevents runs that started early from being repeated.
func (p *pass) adoptSchedule(s *service) {
	var all []string
	for _, schedule := range s.spec.Schedules {
		all = append(all, schedule.String())
	}
	sum := sha256.Sum256([]byte(strings.Join(all, "\n")))
	const enough = 8
	id := hex.EncodeToString(sum[:enough])
	if s.rec.Schedule != id || s.rec.Decided.After(p.now.Add(clockSlack)) {
		s.rec.Schedule, s.rec.Decided = id, p.now.UTC()
	}
}

// dueRun returns the time up to which the schedule is now processed (cluster.Service.Decided), and
// the scheduled time of the run to start now. The second result is zero if no run is due.
func (p *pass) dueRun(s *service, sl *slot, running *cluster.Replica) (decided, start time.Time) {
	decided = s.rec.Decided
	queued := false
	for i := range s.spec.Schedules {
		schedule := &s.spec.Schedules[i]
		if next := schedule.Next(p.now); !next.IsZero() {
			p.out.wakeAt(next)
		}
		due := schedule.Last(s.rec.Decided, p.now)
		if due.IsZero() {
			continue
		}
		decided = latest(decided, due)
		missed := p.now.Sub(due) > missedAfter && !dueDuringRun(sl.last, due)
		switch {
		case running != nil:
			queued = queued || schedule.Queue
		case alreadyRan(sl, due), missed && schedule.SkipMissed:
		default:
			start = latest(start, due)
		}
	}
	if queued {
		decided = s.rec.Decided // the queued run stays due until the current run has ended
	}
	return decided, start
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// dueDuringRun reports whether the given due time fell between the creation and the end of the
// given run.
func dueDuringRun(last *cluster.Replica, due time.Time) bool {
	return last != nil && due.After(last.CreatedAt) && !due.After(last.FinishedAt)
}

// alreadyRan reports whether the slot has a record of a run that was scheduled for the given time.
func alreadyRan(sl *slot, due time.Time) bool {
	return slices.ContainsFunc(sl.replicas, func(r *cluster.Replica) bool { return r.Due.Equal(due) && r.Request == cluster.RunID{} })
}

// startRun creates a run and reports whether it was created. If a prerequisite is missing, it adds
// the reason to s.
func (p *pass) startRun(s *service, sl *slot, v startDecision) bool {
	if why := p.unreadyDependency(s); why != "" {
		s.addReason(reasonGate, otherReason(why))
		return false
	}
	if why := p.missingAddresses(s); why != "" {
		s.addReason(reasonAddresses, noAddressReason(why))
	}
	if sl.waits {
		s.addReason(reasonVolume, sl.why)
		return false
	}
	return p.create(s, sl, s.spec, v)
}

// shouldRetryRun reports whether the slot's last run should be retried, because the run was lost or
// its node rejected the run. A rejected run is attempted at most maxStarts times. A requested run is
// not retried after a recovery has cancelled its request.
func (p *pass) shouldRetryRun(last *cluster.Replica) bool {
	return last != nil && !last.Due.IsZero() && (last.Phase == cluster.Lost || last.Phase == cluster.Rejected && last.Attempt+1 < maxStarts) &&
		(last.Request == cluster.RunID{} || slices.ContainsFunc(p.in.Requests, func(q cluster.TagRequest) bool { return q.ID == last.Request && q.Refused == "" }))
}

// repeatRun retries a run that was lost or rejected. A failed run is not retried: repeatRun adds
// the failure to the service's reasons, and the job waits for its next trigger.
func (p *pass) repeatRun(s *service, sl *slot) {
	last := sl.last
	if last == nil || last.Due.IsZero() || last.Succeeded() {
		return
	}
	if p.shouldRetryRun(last) {
		v := p.decideRestart(s, s.spec, last)
		if p.now.Before(v.at) {
			p.out.wakeAt(v.at)
			return
		}
		v.due, v.request = last.Due, last.Request
		p.startRun(s, sl, v)
		return
	}
	why := causeSuffix(last)
	if last.Stop {
		why = fmt.Sprintf(": it did not start within %s", progressDeadline)
	}
	s.addReason(reasonRun, reasonf(cluster.ServiceRunFailed, "%s failed on node %s%s", runText(last), last.Node, why))
}

// watchRun checks the unfinished run r, and stops it if it cannot start within progressDeadline. If
// a scheduled run was skipped because r is still running, watchRun adds that to the service's
// reasons.
func (p *pass) watchRun(s *service, sl *slot, r *cluster.Replica) {
	if r.Reason != "" && r.StartedAt.IsZero() && !r.Stop && p.isReady(r.Node) {
		if at := p.deadline(r.CreatedAt, progressDeadline); p.now.Before(at) {
			p.out.wakeAt(at)
		} else {
			p.stopReplica(s, sl, r, "the run cannot start"+causeSuffix(r))
		}
	}
	at, since := s.rec.Decided, r.Due
	if r.Request != (cluster.RunID{}) {
		since = r.CreatedAt
	}
	due := func(schedule desired.Schedule) bool { return schedule.Next(at.Add(-time.Nanosecond)).Equal(at) }
	if at.After(since) && slices.ContainsFunc(s.spec.Schedules, due) {
		s.addReason(reasonRun, reasonf(cluster.ServiceRunSkipped, "the run scheduled for %s was skipped, because %s is still in progress on node %s", scheduleTime(at), runText(r), r.Node))
	}
}

// pruneRuns removes the records of runs that were retried, and of runs older than the newest
// keptRuns runs.
func (p *pass) pruneRuns(s *service, sl *slot) {
	opener, kept, later := s.dependencyProof(), 0, new(cluster.Replica)
	for _, r := range slices.Backward(sl.replicas) {
		repeated := r.Due.Equal(later.Due) && r.Request == later.Request
		later = r
		if kept++; kept <= keptRuns && !repeated || !r.Phase.Final() || p.lost[r] || r == sl.dataRecord || r == opener {
			continue
		}
		p.out.remove(s, r, "the record of an old run is no longer needed")
	}
}

// runText identifies a run in a message.
func runText(r *cluster.Replica) string {
	if r.Request != (cluster.RunID{}) {
		return "the run requested at " + scheduleTime(r.Due)
	}
	return "the run scheduled for " + scheduleTime(r.Due)
}
