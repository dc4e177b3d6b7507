package scheduler

import "time"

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
