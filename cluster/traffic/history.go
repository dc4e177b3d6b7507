package traffic

import (
	"math"
	"slices"
	"time"
)

// Window is the period that Summary.Recent covers.
const Window = 2 * time.Minute

// ReleasePeriod is how long after a release an outage is attributed to that release.
const ReleasePeriod = 15 * time.Minute

// span selects the newest requests of a service: those of a period, and older requests until there are enough.
type span struct {
	period   time.Duration
	requests int64
}

var (
	// mostSpan is the span in which most requests must fail, and mostLasts how long they must have been failing.
	mostSpan = span{30 * time.Second, 20}
	// riseSpan is the span in which the share of failures must be far above the usual share, for riseLasts.
	riseSpan = span{Window, 150}
	// pauseSpan is the span of served requests that separates an outage from earlier failures.
	pauseSpan = span{15 * time.Second, 20}
	// These spans show the end of an outage. A partial outage needs many requests for that, because a few requests
	// often succeed by chance.
	fullRecoverySpan    = span{20 * time.Second, 1}
	partialRecoverySpan = span{time.Minute, 150}
)

const (
	mostLasts = 15 * time.Second
	riseLasts = 45 * time.Second
	// A rise needs minRiseFailures, and a share that is riseMargin above the usual share. For ReleasePeriod after a
	// release, the share only needs to be releaseMargin above twice the usual share. In that period, minReleaseErrors
	// errors since the release can replace minRiseFailures.
	minRiseFailures  = 30
	minReleaseErrors = 20
	riseMargin       = 0.2
	releaseMargin    = 0.05
	// minRelapseErrors shows that a rollout has not repaired an outage, and expectedFailures that an outage has ended.
	minRelapseErrors = 5
	expectedFailures = 20

	// maxAge is how long the requests of a quiet service count.
	maxAge = time.Hour
	// verdictLifetime is how long a sample can begin or prolong an outage.
	verdictLifetime = 3 * SampleInterval
	// The usual counts are halved every usualHalfLife, as long as they keep riseSpan.requests.
	usualHalfLife = 15 * time.Minute
	// A service has long polls if one of longPollRatio requests gets its response after UnansweredTimeout.
	longPollRatio = 20
)

// history holds the newest requests of a service or a replica, and applies the rule for outages to them.
//
// A request fails if it gets an error or no response, or finds no replica. There is an outage if most requests keep
// failing, or if the share of failures stays far above the usual share.
type history struct {
	buckets []bucket // oldest first; they cover riseSpan
	ended   []bucket // the buckets before the last restart, which no rule reads
	// usual sums the requests that have left the buckets outside of an outage. Older requests weigh less.
	usual    Counts
	halvedAt time.Time
	// isUnusual keeps the requests that leave the buckets out of usual, where they would hide the next outage.
	isUnusual  bool
	releasedAt time.Time // when the first requests of the newest release arrived
}

// bucket sums the samples that arrived within SampleInterval of a time.
type bucket struct {
	at    time.Time // when the first sample arrived
	until time.Time // when the last sample arrived
	Counts
	failures Failures
}

// verdict describes the requests that show an outage.
type verdict struct {
	since    time.Time // by when the first failures had arrived
	servedAt time.Time // when the requests before them arrived; equal to since if that is unknown
	counts   Counts    // from since on
	failures int64     // also counts the failures before a pause
}

func (h *history) add(c Counts, f Failures, now time.Time) {
	if len(h.buckets) == 0 || now.Sub(h.newest().at) >= SampleInterval {
		h.expire(now)
		h.buckets = append(h.buckets, bucket{at: now})
	}
	h.newest().until = now
	h.newest().Add(c)
	h.newest().failures.Add(f)
}

func (h *history) newest() *bucket { return &h.buckets[len(h.buckets)-1] }

// expire moves the buckets that no rule needs into the usual counts.
func (h *history) expire(now time.Time) {
	old := len(h.buckets) - len(h.within(riseSpan, now))
	for old < len(h.buckets)-1 && now.Sub(h.buckets[old].at) > maxAge {
		old++
	}
	if now.Sub(h.halvedAt) >= usualHalfLife && h.usual.total() >= 2*riseSpan.requests {
		h.usual = h.usual.halved()
		h.halvedAt = now
	}
	for _, b := range h.buckets[:old] {
		if !h.isUnusual && !b.isBurst() {
			h.usual.Add(b.Counts)
		}
	}
	h.buckets = slices.Delete(h.buckets, 0, old)
}

// isBurst reports whether most of many requests got an error. That is never usual, even if it was too short for an
// outage.
func (b *bucket) isBurst() bool { return b.total() >= mostSpan.requests && 2*b.allErrors() > b.total() }

// within returns the buckets of a span.
func (h *history) within(s span, now time.Time) []bucket {
	var requests int64
	for i, b := range slices.Backward(h.buckets) {
		if now.Sub(b.at) >= s.period && requests >= s.requests {
			return h.buckets[i+1:]
		}
		requests += b.total()
	}
	return h.buckets
}

// since returns the buckets from a time on.
func (h *history) since(at time.Time) []bucket {
	first, _ := slices.BinarySearchFunc(h.buckets, at, func(b bucket, at time.Time) int { return b.until.Compare(at) })
	return h.buckets[first:]
}

// recent returns the buckets of the last Window.
func (h *history) recent(now time.Time) []bucket { return h.within(span{period: Window}, now) }

// recentTotals sums all requests of the last Window, even if an outage has ended during that time.
func (h *history) recentTotals(now time.Time) Counts {
	ended := history{buckets: h.ended}
	return sum(slices.Concat(ended.recent(now), h.recent(now)))
}

func sum(buckets []bucket) (all Counts) {
	for i := range buckets {
		all.Add(buckets[i].Counts)
	}
	return all
}

func failuresOf(buckets []bucket) (all Failures) {
	for i := range buckets {
		all.Add(buckets[i].failures)
	}
	return all
}

// known returns the usual counts together with the buckets.
func (h *history) known() Counts {
	all := sum(h.buckets)
	all.Add(h.usual)
	return all
}

func (h *history) usualShare() float64 {
	return share{h.usual.failed(), max(h.usual.total(), riseSpan.requests)}.rate()
}

// hasLongPolls reports whether responses after UnansweredTimeout are usual. Many unanswered requests are then no
// evidence of an outage: for example, after a restart all long polls wait at once.
func (h *history) hasLongPolls() bool {
	known := h.known()
	return known.Late*longPollRatio > known.Requests
}

// mostFail returns a verdict if most requests keep failing, and otherwise nil. An unanswered request counts less than
// an error, because it may be one of the first long polls.
func (h *history) mostFail(now time.Time) *verdict {
	failed := weighUnanswered(0.75)
	if h.hasLongPolls() {
		failed = Counts.allErrors
	}
	return h.exceeds(0.5, mostSpan, mostLasts, failed, now)
}

// weighUnanswered returns a function like Counts.failed, in which a request without a response has the given weight.
func weighUnanswered(weight float64) func(Counts) int64 {
	return func(c Counts) int64 {
		return c.allErrors() + int64(math.Ceil(weight*float64(c.failed()-c.allErrors())))
	}
}

// haveRisen returns a verdict if the share of failures stays far above the usual share, and otherwise nil.
func (h *history) haveRisen(now time.Time) *verdict {
	limit := h.usualShare() + riseMargin
	followsRelease := now.Sub(h.releasedAt) < ReleasePeriod && h.usual.total() >= riseSpan.requests
	if followsRelease {
		limit = min(limit, 2*h.usualShare()+releaseMargin)
	}
	failed := Counts.failed
	if h.hasLongPolls() {
		failed = weighUnanswered(1.0 / 3)
	}
	v := h.exceeds(limit, riseSpan, riseLasts, failed, now)
	if v == nil {
		return nil
	}
	releaseFails := followsRelease && sum(h.since(h.releasedAt)).allErrors() >= minReleaseErrors
	if releaseFails || v.failures >= minRiseFailures {
		return v
	}
	return nil
}

// exceeds returns a verdict if the share of failures in a span exceeds a limit, has done so for some time, and still
// does. If there are too few requests, the missing ones count as served. The time excludes a single burst.
func (h *history) exceeds(limit float64, s span, lasts time.Duration, failed func(Counts) int64,
	now time.Time) *verdict {
	isBad := func(b bucket) bool { return share{failed(b.Counts), b.total()}.rate() > limit }
	if len(h.buckets) < 2 || now.Sub(h.newest().at) > verdictLifetime || !isBad(*h.newest()) {
		return nil
	}
	start := len(h.buckets) - max(len(h.within(s, now)), 2)
	buckets := h.buckets[start:]
	var lasted time.Duration
	for i, b := range buckets[:len(buckets)-1] {
		if isBad(b) {
			lasted += buckets[i+1].at.Sub(b.at)
		}
	}
	all := sum(buckets)
	if lasted < lasts || (share{failed(all), max(all.total(), s.requests)}).rate() <= limit {
		return nil
	}
	first := start + onset(buckets, limit, failed)
	return &verdict{
		since:    h.buckets[first].until,
		servedAt: h.buckets[max(first-1, 0)].until,
		counts:   sum(h.buckets[first:]),
		failures: failed(sum(buckets[slices.IndexFunc(buckets, isBad):])),
	}
}

// onset returns the index of the bucket in which the present failures began. The newest bucket must exceed the limit.
// Failures before a pause have another cause: for example, they must not hide that a release began the outage.
func onset(buckets []bucket, limit float64, failed func(Counts) int64) int {
	first := len(buckets) - 1
	var between Counts
	for i, b := range slices.Backward(buckets) {
		if (share{failed(b.Counts), b.total()}).rate() > limit {
			first = i
			between = Counts{}
			continue
		}
		between.Add(b.Counts)
		isLong := buckets[first].at.Sub(b.at) >= pauseSpan.period && between.total() >= pauseSpan.requests
		if isLong && (share{failed(between), between.total()}).rate() <= limit/2 {
			break
		}
	}
	return first
}

// hasRecovered reports whether the requests of a span show the end of an outage with the given share of failures. Their
// share must be back within half of the rise, and within half of riseMargin. Status 404 shows no recovery,
// because a scanner gets it from a broken service too.
func (h *history) hasRecovered(s span, outageShare float64, now time.Time) bool {
	c := sum(h.within(s, now))
	limit := h.usualShare() + min(riseMargin, max(outageShare-h.usualShare(), releaseMargin))/2
	return share{c.failed(), c.total()}.rate() <= limit && c.total() >= s.requests && c.served() > 0
}

// hasStopped reports whether no request has failed for so long that an outage with the given share of failures would
// have caused expectedFailures.
func (h *history) hasStopped(outageShare float64, now time.Time) bool {
	s := span{fullRecoverySpan.period, int64(expectedFailures / max(outageShare, releaseMargin))}
	c := sum(h.within(s, now))
	return c.failed() == 0 && c.served() >= s.requests
}

// continues returns a verdict if requests still get errors after a restart of the history, about as they did in an
// outage with the given share of failures. The first bucket may have requests from before the repair.
func (h *history) continues(outageShare float64) *verdict {
	if len(h.buckets) < 2 {
		return nil
	}
	c := sum(h.buckets[1:])
	limit := max(outageShare/2, h.usualShare()+releaseMargin)
	if c.allErrors() < minRelapseErrors || (share{c.allErrors(), c.total()}).rate() <= limit {
		return nil
	}
	return &verdict{since: h.buckets[0].until, servedAt: h.buckets[0].until, counts: c}
}

// wasServedBefore reports whether requests were served, and none failed, in the pause before a time.
func (h *history) wasServedBefore(at time.Time) bool {
	earlier := history{buckets: h.buckets[:len(h.buckets)-len(h.since(at))]}
	c := sum(earlier.within(pauseSpan, at))
	return c.failed() == 0 && c.served() >= pauseSpan.requests
}

// restart forgets the requests of an outage that has ended.
func (h *history) restart() {
	h.ended = h.buckets
	h.buckets = nil
	h.isUnusual = false
}
