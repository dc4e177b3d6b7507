package traffic

import (
	"slices"
	"time"
)

// Window is the period that Summary.Recent covers.
const Window = 2 * time.Minute

// minFailingErrors is the least number of failures in each minute of a failing service.
const minFailingErrors = 3

// minAbandoned is the least number of abandoned requests in each minute of a service that serves none.
const minAbandoned = 6

// window holds the samples of the last Window, and decides whether a service is failing.
type window struct {
	buckets []bucket // oldest first
	failing bool
	// hasNewFailures is set if a request has failed since the last call of advance.
	hasNewFailures bool
	// judgedFrom is when the current release converged. Earlier samples are only displayed.
	judgedFrom time.Time
}

// bucket sums the samples that arrived within SampleInterval of a time.
type bucket struct {
	at time.Time
	Counts
}

func (w *window) add(c Counts, now time.Time) {
	if len(w.buckets) == 0 || now.Sub(w.buckets[len(w.buckets)-1].at) >= SampleInterval {
		w.buckets = append(w.buckets, bucket{at: now})
	}
	w.buckets[len(w.buckets)-1].Add(c)
	w.hasNewFailures = w.hasNewFailures || c.Failures() > 0
}

// advance drops the expired buckets, updates w.failing, and returns the sum of the rest. A service starts to fail if
// both minutes of the window are bad, and the failures continue. It recovers once neither minute is bad, and more
// requests were served than have failed.
func (w *window) advance(now time.Time) Counts {
	w.buckets = slices.DeleteFunc(w.buckets, func(b bucket) bool { return now.Sub(b.at) >= Window })
	var all, earlier, later Counts
	for _, b := range w.buckets {
		switch all.Add(b.Counts); {
		case b.at.Before(w.judgedFrom):
		case now.Sub(b.at) < Window/2:
			later.Add(b.Counts)
		default:
			earlier.Add(b.Counts)
		}
	}
	// A burst of a few seconds also lies in both minutes, one minute after it has ended.
	isOngoing := w.hasNewFailures || later.served() == 0
	w.hasNewFailures = false
	switch isServed := earlier.served()+later.served() > earlier.Errors+later.Errors; {
	case earlier.isOutage() && later.isOutage() && isOngoing:
		w.failing = true
	case !earlier.isOutage() && !later.isOutage() && isServed:
		w.failing = false
	}
	return all
}

// isOutage reports whether most requests have failed. It ignores redirects and client errors. An unanswered request counts
// half, because each long poll is unanswered before it succeeds.
func (c Counts) isOutage() bool {
	if c.served() == 0 && c.Abandoned >= minAbandoned {
		return true
	}
	return c.Failures() >= minFailingErrors && 2*c.Errors+c.Unanswered > 2*c.Successes
}
