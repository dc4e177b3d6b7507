package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Gap is a period in which no plan was computed, for example because the clock jumped ahead, the
// machine was suspended or there was no leader. Rollouts could not progress during a gap, so it
// does not count towards their deadlines.
type Gap struct {
	From     time.Time
	Duration time.Duration
}

// gapThreshold is the longest interval between two plans that is not considered a Gap. While a
// deadline is pending, plans are normally at most longestWait apart.
const gapThreshold = 2 * longestWait

// gapDetector detects gaps between plans.
type gapDetector struct {
	last   time.Time // time of the latest plan, or the log's time when the term began
	newest Gap
}

// observe records the time at which a plan is computed, and returns the most recent gap.
func (g *gapDetector) observe(now time.Time) Gap {
	if away := now.Sub(g.last); !g.last.IsZero() && away > gapThreshold {
		g.newest = Gap{From: g.last, Duration: away}
	}
	g.last = now
	return g.newest
}

// deadline returns the time at which an operation times out, given its start time and its timeout.
// If the most recent gap in scheduling interrupted the operation, the deadline is extended by the
// length of that gap.
func (in *Input) deadline(since time.Time, patience time.Duration) time.Time {
	at := since.Add(patience)
	if gap := in.Gap; !since.After(gap.From) && at.After(gap.From) {
		at = at.Add(gap.Duration)
	}
	return at
}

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
