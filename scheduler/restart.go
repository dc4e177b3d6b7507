package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// The back-off between restarts in one slot.
const (
	firstBackOff = time.Second
	maxBackOff   = time.Minute
	// healthyReset is how long a replica must have been healthy for the attempt count to be reset.
	healthyReset = 10 * time.Minute
	// clockBackOff is the delay after a node has rejected a replica because of a wrong clock. Such
	// a rejection does not count as an attempt. The delay gives the leader time to learn that the
	// node has refused the revision.
	clockBackOff = 10 * time.Second
)

// verdict is the decision on whether and when a slot gets its next replica.
type verdict struct {
	never   bool
	attempt int
	again   bool      // the replica is a restart of the previous one
	at      time.Time // earliest start; zero means now
	due     time.Time // the time for which a job's run is due
	request cluster.RunID
	why     string
}

// fill creates a replica in every empty slot, subject to dependencies, the restart policy and
// back-off.
func (p *pass) fill(s *service) {
	gate := p.unreadyDependency(s)
	for i := range s.slots {
		sl := &s.slots[i]
		if sl.current != nil || sl.old != nil || sl.waits {
			continue
		}
		if sl.stopping > 0 {
			p.awaitStop(s, sl)
			continue
		}
		spec := p.specToFill(s, sl, gate)
		if spec == nil {
			s.addReason(reasonGate, otherReason(gate))
			continue
		}
		if slices.ContainsFunc(sl.replicas, s.didWork(spec)) {
			continue
		}
		v := p.restart(s, spec, sl.last)
		switch {
		case v.never:
			if !sl.last.Succeeded() {
				s.addReason(reasonGaveUp, reasonf(cluster.ServiceGaveUp, "gave up on slot %d after %d restarts%s", sl.number, sl.last.Attempt, because(sl.last)))
			}
		case p.now.Before(v.at):
			p.out.wakeAt(v.at)
			d := decide(ActionWait, sl.last, v.why)
			p.out.note(d)
		default:
			p.create(s, sl, spec, v)
		}
	}
}

// awaitStop adds a reason to s if the slot waits for a replica to stop on a node that is not Ready.
func (p *pass) awaitStop(s *service, sl *slot) {
	for _, r := range sl.replicas {
		if active(r) && !p.acts(r.Node) {
			p.silent(s, sl, r)
		}
	}
}

// specToFill returns the spec for an empty slot, or nil if the slot must wait. While the current
// spec cannot start for the first time, the slot gets the previous spec if that may run. A slot
// that made room for the current spec waits for it, unless its dependency is falling back too.
func (p *pass) specToFill(s *service, sl *slot, gate string) *desired.Service {
	switch spec := s.fallback(); {
	case gate == "", spec != s.spec:
		return spec
	case s.opener() != nil, s.completed(sl): // the current spec has run, and only waits for a migration
	case sl.last != nil && (!sl.last.Stop || !s.madeRoom(sl.last) || p.gatePaused(s)):
		return s.rollbackSpec()
	}
	return nil
}

// restart decides whether and when a replica of spec follows last, the slot's most recent final
// replica.
//
// The next replica starts at once if last was stopped, ran another spec, predates the current
// rollout, or was lost. None of these counts as a failed attempt, and neither does a healthy
// replica that was ended manually.
//
// Otherwise the restart policy applies. If last never became healthy, the back-off counts from its
// end. If it did, the back-off counts from when it became healthy and is zero the first time. A
// replica that keeps crashing soon after it starts therefore waits longer each time.
func (p *pass) restart(s *service, spec *desired.Service, last *cluster.Replica) verdict {
	ro := &s.rec.Rollout
	switch {
	case last == nil:
		return verdict{why: "slot is empty"}
	case last.Stop:
		return verdict{why: "the replica before made room"}
	case last.SpecHash != spec.SpecHash:
		return verdict{why: "new spec"}
	case ro.State == cluster.RolloutProgressing && last.CreatedAt.Before(ro.StartedAt):
		return verdict{why: "rollout"}
	case last.Phase == cluster.Lost:
		return verdict{attempt: last.Attempt, again: true, why: "lost" + because(last)}
	case last.RejectedForTime():
		return verdict{attempt: last.Attempt, at: last.FinishedAt.Add(clockBackOff), why: "rejected" + because(last)}
	}
	policy := spec.Restart
	attempt := last.Attempt + 1
	if !spec.Job && ranFor(last) >= healthyReset || policy.Window > 0 && upFor(last) >= policy.Window {
		attempt = 0
	}
	switch {
	case policy.Condition == desired.RestartNone && last.Phase != cluster.Rejected,
		policy.Condition == desired.RestartOnFailure && last.Succeeded(),
		policy.MaxAttempts > 0 && attempt > policy.MaxAttempts:
		return verdict{never: true}
	}
	v := verdict{attempt: attempt, again: true, why: "ended" + because(last)}
	switch {
	case last.Drift && !last.HealthyAt.IsZero():
		v.attempt = last.Attempt // ended manually, which is not a failure
	case policy.Delay > 0:
		v.at = last.FinishedAt.Add(policy.Delay)
	case attempt == 0:
	case last.HealthyAt.IsZero(), spec.Job:
		v.at = last.FinishedAt.Add(backOff(last.Attempt))
	case last.Attempt > 0:
		v.at = last.HealthyAt.Add(backOff(last.Attempt - 1))
	}
	return v
}

// backOff returns the delay for an attempt. It doubles from firstBackOff up to maxBackOff.
func backOff(attempt int) time.Duration {
	d := firstBackOff
	for range attempt {
		if d *= 2; d >= maxBackOff {
			return maxBackOff
		}
	}
	return d
}

// ranFor returns the time from when a final replica became healthy until it ended, or 0 if it never
// became healthy.
func ranFor(r *cluster.Replica) time.Duration {
	if r.HealthyAt.IsZero() {
		return 0
	}
	return r.FinishedAt.Sub(r.HealthyAt)
}

// upFor returns the time from when a final replica started until it ended, or 0 if it never
// started.
func upFor(r *cluster.Replica) time.Duration {
	if r.StartedAt.IsZero() {
		return 0
	}
	return r.FinishedAt.Sub(r.StartedAt)
}

// lasted reports whether a final replica of spec had become stable before it ended.
func lasted(r *cluster.Replica, spec *desired.Service) bool {
	return !r.HealthyAt.IsZero() && !spec.Job && ranFor(r) >= monitorOf(spec, cluster.HasHealthcheck(spec))
}

// create places a new replica of spec in the slot, and reports whether it succeeded.
func (p *pass) create(s *service, sl *slot, spec *desired.Service, v verdict) bool {
	if p.out.full() || !p.admits(s, sl) {
		return false
	}
	q := p.request(s, spec)
	if !p.findHome(s, sl, spec) {
		return false
	}
	q.pin, q.slot, q.leaving, q.frees = sl.pin, sl, sl.old, false
	i := p.placeSlot(q)
	if i < 0 {
		p.noPlace(s, q)
		return false
	}
	p.useRoom(sl)
	if s.rec.Rollout.State == cluster.RolloutProgressing && p.triedInRollout(s, sl.last) && !sl.last.RejectedForTime() && !lasted(sl.last, s.spec) {
		s.rec.Rollout.Failures++
	}
	n := &p.nodes[i]
	r := cluster.Replica{
		ID:         cluster.ReplicaID(p.in.ClusterID, s.key.Deployment, s.key.Service, sl.number, s.rec.NextSerial),
		Deployment: s.key.Deployment,
		Service:    s.key.Service,
		Slot:       sl.number,
		Serial:     s.rec.NextSerial,
		Node:       n.name,
		Revision:   s.revisionOf(spec),
		SpecHash:   spec.SpecHash,
		Attempt:    v.attempt,
		Phase:      cluster.Assigned,
		Due:        v.due,
		Request:    v.request,
	}
	if v.again && p.in.Format >= cluster.FormatJobs {
		r.Restarts = cluster.RestartsAfter(sl.last)
	}
	s.recordRerun(r.Serial)
	s.rec.NextSerial++
	sl.touched, s.placed = true, n.name
	if hasVolume(spec) {
		sl.keeper = nil // the new replica's record now shows where the data is
	}
	p.occupyVolumes(s, sl, spec, n.name)
	p.book(s, spec, i, r.ID)
	p.charge(&s.quota, r.Node, 1)
	if sl.old != nil {
		s.quota.pairs++
		p.ends(s, sl.old)
	}
	p.out.create(r, n, v.why)
	p.out.dependOnService(s)
	return true
}

// node returns the node of the slot's old replica, or else of its last final replica, or "".
func (sl *slot) node() string {
	switch {
	case sl.old != nil:
		return sl.old.Node
	case sl.last != nil:
		return sl.last.Node
	}
	return ""
}
