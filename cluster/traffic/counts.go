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
	Failures Failures          `json:"failures,omitzero"`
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
	// Missing is the part of NotFound for URLs that the ingress has served within ServedURLLifetime.
	Missing int64 `json:"missing,omitempty"`
	// Returned is the number of missing URLs that the ingress has served again.
	Returned int64 `json:"returned,omitempty"`
	// Late is the number of responses to requests that had already counted as unanswered, such as long polls.
	Late int64 `json:"late,omitempty"`
	// Abandoned requests matter only while none is served, because a working service can be slower than its clients' patience.
	Abandoned int64 `json:"abandoned,omitempty"`
	// Unavailable is the number of further requests that got status 503, because no replica was ready.
	Unavailable int64 `json:"unavailable,omitempty"`
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Requests += other.Requests
	c.Errors += other.Errors
	c.Successes += other.Successes
	c.Unanswered += other.Unanswered
	c.NotFound += other.NotFound
	c.Missing += other.Missing
	c.Returned += other.Returned
	c.Late += other.Late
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
		Late:       max(c.Late-part.Late, 0),
		Abandoned:  max(c.Abandoned-part.Abandoned, 0),
	}
}

// halved returns c with half the weight.
func (c Counts) halved() Counts {
	return Counts{
		Requests:    c.Requests / 2,
		Errors:      c.Errors / 2,
		Successes:   c.Successes / 2,
		Unanswered:  c.Unanswered / 2,
		NotFound:    c.NotFound / 2,
		Missing:     c.Missing / 2,
		Returned:    c.Returned / 2,
		Late:        c.Late / 2,
		Abandoned:   c.Abandoned / 2,
		Unavailable: c.Unavailable / 2,
	}
}

// Failures returns the number of errors and unanswered requests.
func (c Counts) Failures() int64 { return c.Errors + c.Unanswered }

// unserved returns the number of failures, abandoned requests and 404 responses.
func (c Counts) unserved() int64 { return c.Failures() + c.Abandoned + c.NotFound }

// served returns the number of requests that got any other response than an error or 404.
func (c Counts) served() int64 { return c.Requests - c.unserved() }

// total returns the number of requests, including those without a replica.
func (c Counts) total() int64 { return c.Requests + c.Unavailable }

// allErrors returns the number of errors, including the requests without a replica.
func (c Counts) allErrors() int64 { return c.Errors + c.Unavailable }

// failed returns the number of requests that count towards an outage. A late response makes up for an unanswered
// request, and abandoned requests count only if no request has got a response without an error.
func (c Counts) failed() int64 {
	failed := c.allErrors() + max(c.Unanswered-c.Late, 0)
	if c.Failures()+c.Abandoned == c.Requests {
		failed += c.Abandoned
	}
	return failed
}

// failedPercent returns the share of the failed requests, rounded up.
func (c Counts) failedPercent() uint32 {
	return uint32(math.Ceil(100 * share{c.failed(), c.total()}.rate()))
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
	all := []int64{
		c.Requests, c.Errors, c.Successes, c.Unanswered, c.NotFound, c.Missing, c.Returned,
		c.Late, c.Abandoned, c.Unavailable,
	}
	return !slices.ContainsFunc(all, isOutOfRange) && c.unserved()+c.Successes <= c.Requests
}
