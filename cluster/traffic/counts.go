// Package traffic detects failing services from the HTTP responses of their replicas.
//
// Each ingress records responses, and its node sends the totals to the leader as a Sample in a heartbeat. The leader's
// Monitor sums the samples, and applies three rules:
//   - A canary fails if its replicas respond clearly worse than the old replicas do at the same time.
//   - A service or a replica is failing if most of its requests have failed for two minutes.
//   - A release has a regression if a service responds clearly worse than before that release.
//
// Only the first rule affects the scheduler, because any client can cause errors. The totals exist only in the
// leader's memory, so a new leader starts from zero, and inherits only the recorded faults. Missing samples neither
// cause a fault (guarantee G5) nor end one.
package traffic

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// An ingress sends a sample every SampleInterval while it receives requests, and every CanarySampleInterval while it
// routes requests to a canary.
const (
	SampleInterval       = 5 * time.Second
	CanarySampleInterval = time.Second
)

// Sample holds the request totals of one ingress since its previous sample. It omits the services without requests.
type Sample []ServiceSample

// ServiceSample holds the request totals of one service.
type ServiceSample struct {
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Counts
	// Canary holds, by replica ID, the requests for which the ingress chose the replica at random.
	Canary map[string]Counts `json:"canary,omitempty"`
	// Replicas holds, by replica ID, the requests of the replicas that have had a failure within the last Window.
	Replicas map[string]Counts `json:"replicas,omitempty"`
}

// A request without a response is unanswered if its client leaves after at least ImpatientTimeout, and after
// UnansweredTimeout in any case. It is abandoned if its client leaves earlier, but after at least AbandonedTimeout.
const (
	AbandonedTimeout  = time.Second
	ImpatientTimeout  = 5 * time.Second
	UnansweredTimeout = 30 * time.Second
)

// Counts holds the outcomes of the requests that were sent to replicas. It omits the requests that a client has aborted
// within AbandonedTimeout. A response that arrives after UnansweredTimeout counts as a further request.
type Counts struct {
	Requests int64 `json:"requests"`
	// Errors is the number of 5xx responses, failed connections and timeouts.
	Errors int64 `json:"errors"`
	// Successes is the number of 2xx responses.
	Successes  int64 `json:"successes,omitempty"`
	Unanswered int64 `json:"unanswered,omitempty"`
	// NotFound is the number of 404 responses.
	NotFound int64 `json:"not_found,omitempty"`
	// Abandoned requests matter only while none is served, because a working service can be slower than its clients' patience.
	Abandoned int64 `json:"abandoned,omitempty"`
	// Unavailable is the number of further requests that got status 503, because no replica was ready. It is only displayed,
	// because the replicas' health already reports that outage.
	Unavailable int64 `json:"unavailable,omitempty"`
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Requests += other.Requests
	c.Errors += other.Errors
	c.Successes += other.Successes
	c.Unanswered += other.Unanswered
	c.NotFound += other.NotFound
	c.Abandoned += other.Abandoned
	c.Unavailable += other.Unavailable
}

// minus returns the requests of c that are not in part.
func (c Counts) minus(part Counts) Counts {
	return Counts{
		Requests:   max(c.Requests-part.Requests, 0),
		Errors:     max(c.Errors-part.Errors, 0),
		Successes:  max(c.Successes-part.Successes, 0),
		Unanswered: max(c.Unanswered-part.Unanswered, 0),
		NotFound:   max(c.NotFound-part.NotFound, 0),
		Abandoned:  max(c.Abandoned-part.Abandoned, 0),
	}
}

// halved returns c with half the weight.
func (c Counts) halved() Counts {
	return Counts{
		Requests:   c.Requests / 2,
		Errors:     c.Errors / 2,
		Successes:  c.Successes / 2,
		Unanswered: c.Unanswered / 2,
		NotFound:   c.NotFound / 2,
		Abandoned:  c.Abandoned / 2,
	}
}

// Failures returns the number of errors and unanswered requests.
func (c Counts) Failures() int64 { return c.Errors + c.Unanswered }

// unserved returns the number of failures, abandoned requests and 404 responses.
func (c Counts) unserved() int64 { return c.Failures() + c.Abandoned + c.NotFound }

// served returns the number of requests that got any other response than an error or 404.
func (c Counts) served() int64 { return c.Requests - c.unserved() }

// failedPercent returns the share of the failures, rounded up.
func (c Counts) failedPercent() uint32 {
	return uint32(math.Ceil(100 * share{c.Failures(), c.Requests}.rate()))
}

// ErrorRate returns the share of the errors among the requests, from 0 to 1.
func (c Counts) ErrorRate() float64 { return share{c.Errors, c.Requests}.rate() }

// Percent returns the error rate for display, such as "23%" or "0.4%".
func (c Counts) Percent() string {
	if percent := 100 * c.ErrorRate(); percent > 0 && percent < 10 {
		return fmt.Sprintf("%.1f%%", max(percent, 0.1))
	}
	return fmt.Sprintf("%.0f%%", 100*c.ErrorRate())
}

// unansweredNote returns a remark to append to the number of failures, or "".
func (c Counts) unansweredNote() string {
	if c.Unanswered == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d without a response)", c.Unanswered)
}

// describeUnserved lists the outcomes of requests of which none was served.
func (c Counts) describeUnserved() string {
	return fmt.Sprintf("%d got no response, %d an error, and %d status 404", c.Unanswered+c.Abandoned, c.Errors, c.NotFound)
}

// maxCount limits each value in a sample, so that no sum overflows.
const maxCount = 1 << 32

// isPossible reports whether an ingress can have counted c.
func (c Counts) isPossible() bool {
	isOutOfRange := func(n int64) bool { return n < 0 || n > maxCount }
	all := []int64{c.Requests, c.Errors, c.Successes, c.Unanswered, c.NotFound, c.Abandoned, c.Unavailable}
	return !slices.ContainsFunc(all, isOutOfRange) && c.unserved()+c.Successes <= c.Requests
}
