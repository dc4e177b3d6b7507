package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// timestampCorrector corrects replica timestamps that lie in the future. The log's time never
// decreases. If a leader's clock was ahead and is then corrected, the log's time stands still until
// the clock catches up, and all events in between get nearly the same future timestamp. Each such
// timestamp is replaced by the time at which this scheduler first saw it.
type timestampCorrector struct {
	seen map[timestampKey]time.Time
}

// timestampKey identifies one timestamp in a replica's record.
type timestampKey struct {
	replica string
	event   string
	at      time.Time
}

// correct returns the replicas with their future timestamps corrected. It does not modify its
// argument.
func (d *timestampCorrector) correct(replicas []cluster.Replica, now time.Time) []cluster.Replica {
	before, latest := d.seen, now.Add(clockSlack)
	d.seen = nil
	mended := replicas
	for i := range replicas {
		r := replicas[i]
		if len(before) == 0 && !r.StartedAt.After(latest) && !r.HealthyAt.After(latest) && !r.FinishedAt.After(latest) {
			continue
		}
		for event, at := range map[string]*time.Time{"started": &r.StartedAt, "healthy": &r.HealthyAt, "finished": &r.FinishedAt} {
			key := timestampKey{r.ID, event, *at}
			first, known := before[key] // a correction stays in effect after the clock has caught up
			if !known && !at.After(latest) {
				continue
			}
			if !known || first.After(latest) { // the clock may be set back twice
				first = now
			}
			if d.seen == nil {
				d.seen, mended = map[timestampKey]time.Time{}, slices.Clone(replicas)
			}
			d.seen[key], *at = first, first
		}
		if d.seen != nil {
			mended[i] = r
		}
	}
	return mended
}

// rolloutStartTime returns the start time for a rollout that this plan begins. A rollout recognises
// its own replicas by their creation times. The start time is therefore later than every existing
// timestamp, but no later than the time that the log will assign to this plan.
func (in *Input) rolloutStartTime() time.Time {
	if in.Now.After(in.Logged) {
		return in.Now
	}
	return in.Logged.Add(time.Nanosecond)
}
