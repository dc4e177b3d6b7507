package traffic

import "time"

// releaseLag is how long after a release the samples may still have responses of the previous release.
const releaseLag = 2 * SampleInterval

// notFoundWatch finds a release that returns only status 404. That status is otherwise no failure, because scanners get
// it all day. The watch ends with the first request that the release serves.
type notFoundWatch struct {
	before      Counts // of the earlier releases
	counts      Counts // of this release
	first, last time.Time
	isConfirmed bool
}

// add adds a sample, and reports whether the watch must continue.
func (w *notFoundWatch) add(c Counts, now time.Time) bool {
	if w.first.IsZero() {
		w.first = now
	}
	w.last = now
	if now.Sub(w.first) < releaseLag && !w.isConfirmed {
		return true
	}
	w.counts.Add(c)
	hasEvidence := now.Sub(w.first) >= Window && w.counts.NotFound >= minUnservedRequests
	w.isConfirmed = w.isConfirmed || hasEvidence && byService.isClearlyWorse(w.counts, w.before)
	return w.counts.served() == 0
}
