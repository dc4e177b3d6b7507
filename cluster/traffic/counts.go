// Package traffic detects failing services from the HTTP responses of their replicas.
//
// Each ingress records responses, and its node sends the totals to the leader as a Sample in a heartbeat. The leader's
// Monitor sums the samples, and applies three rules:
//   - A canary fails if its replicas respond clearly worse than the old replicas do at the same time.
//   - A service is failing if most of its requests have failed for two minutes.
//   - A release has a regression if a service responds clearly worse than before that release.
//
// Only the first rule affects the scheduler, because any client can cause errors. The totals exist only in the
// leader's memory, so a new leader starts from zero. Missing samples never cause a failure (guarantee G5).
package traffic

import (
	"math"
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
}

// Counts holds the outcomes of the requests that were sent to replicas. It omits the requests that a client has aborted.
type Counts struct {
	Requests int64 `json:"requests"`
	// Errors is the number of 5xx responses, failed connections and timeouts.
	Errors int64 `json:"errors"`
	// Successes is the number of 2xx responses.
	Successes int64 `json:"successes,omitempty"`
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Requests += other.Requests
	c.Errors += other.Errors
	c.Successes += other.Successes
}

// ErrorRate returns the share of the requests that have failed, from 0 to 1.
func (c Counts) ErrorRate() float64 { return float64(c.Errors) / float64(max(c.Requests, 1)) }

// maxCount limits each value in a sample, so that no sum overflows.
const maxCount = 1 << 32

// isPossible reports whether an ingress can have counted c.
func (c Counts) isPossible() bool {
	inRange := func(n int64) bool { return n >= 0 && n <= maxCount }
	return inRange(c.Requests) && inRange(c.Errors) && inRange(c.Successes) && c.Errors+c.Successes <= c.Requests
}

// isWorseThan reports whether the error rate of c exceeds twice the other rate plus two percentage points.
func (c Counts) isWorseThan(other Counts) bool { return c.ErrorRate() > 2*other.ErrorRate()+0.02 }

// minZScore is the least z-score of a significant difference. It is 3, with a margin for rounding.
const minZScore = 2.999

// isClearlyWorseThan is like isWorseThan, but also requires that a two-proportion z-test finds the difference significant.
func (c Counts) isClearlyWorseThan(other Counts) bool {
	if c.Requests == 0 || other.Requests == 0 || !c.isWorseThan(other) {
		return false
	}
	both := c
	both.Add(other)
	variance := both.ErrorRate() * (1 - both.ErrorRate()) * (1/float64(c.Requests) + 1/float64(other.Requests))
	return c.ErrorRate()-other.ErrorRate() >= minZScore*math.Sqrt(variance)
}

// minWorseRounds is the number of rounds in which the errors must be worse, so that a single burst does not count.
const minWorseRounds = 3
