package traffic

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

const (
	// canaryRound is the least duration of a round. A round also lasts until both sides have responded.
	canaryRound = 5 * time.Second
	// minWarmUp is how long the responses of a new replica are ignored.
	minWarmUp = 10 * time.Second
	// minComparison is the least time that the warm-up leaves for the rounds.
	minComparison = (minWorseRounds + 1) * canaryRound
	// minCanaryRequests is the number of requests below which a comparison has no result.
	minCanaryRequests = 10
	// minUnservedRequests is the least number of requests to new replicas that serve nothing.
	minUnservedRequests = 20
)

// Canary compares the new and the old replicas in one rollout of a service.
type Canary struct {
	// StartedAt identifies the rollout.
	StartedAt time.Time `json:"started_at"`
	New       Counts    `json:"new"`
	Old       Counts    `json:"old"`
	// Failed is set once the new replicas have been clearly worse. The totals are then frozen.
	Failed bool `json:"failed,omitempty"`
	// Nodes lists the ingress nodes that have reported unserved requests of the new replicas, sorted.
	Nodes []string `json:"nodes,omitempty"`
}

// HasEnoughRequests reports whether there are enough requests for a comparison.
func (c *Canary) HasEnoughRequests() bool {
	if byService.isWorse(c.New, c.Old) { // more requests would have failed the canary
		return false
	}
	return c.New.Requests > 0 && c.Old.Requests > 0 && c.New.Requests+c.Old.Requests >= minCanaryRequests
}

// Progress formats the current totals, for display.
func (c *Canary) Progress() string {
	if c.New.unserved() > c.New.Failures() && c.New.served() == 0 {
		return "the new replicas have served no request: " + c.New.describeUnserved()
	}
	return fmt.Sprintf("errors: new %d of %d%s, old %d of %d%s",
		c.New.Failures(), c.New.Requests, c.New.unansweredNote(), c.Old.Failures(), c.Old.Requests, c.Old.unansweredNote())
}

// Failure returns the reason for a failed canary. It names the nodes, because an ingress node can cause a rollback by lying.
func (c *Canary) Failure() string {
	nodes := cluster.ListNames(c.Nodes)
	if c.New.unserved() > c.New.Failures() && byService.isWorse(c.New, c.Old) {
		return fmt.Sprintf("the new replicas served none of %d requests (%s), and the old replicas %d of %d (counted by %s)",
			c.New.Requests, c.New.describeUnserved(), c.Old.Requests-c.Old.unserved(), c.Old.Requests, nodes)
	}
	return fmt.Sprintf("the new replicas failed %d of %d requests%s, and the old replicas %d of %d (counted by %s)",
		c.New.Failures(), c.New.Requests, c.New.unansweredNote(), c.Old.Failures(), c.Old.Requests, nodes)
}

// comparison is a Canary with the state of its rounds.
type comparison struct {
	Canary
	halfTime           time.Time // when the comparison has lasted for half of the time after the warm-up
	roundStart         time.Time
	roundNew, roundOld Counts
	worseRounds        [measureCount]int
}

// add adds a node's sample for the new and the old replicas.
func (c *comparison) add(node string, fresh, old Counts, now time.Time) {
	if c.Failed {
		return
	}
	if at, listed := slices.BinarySearch(c.Nodes, node); !listed && fresh.unserved() > 0 {
		c.Nodes = slices.Insert(slices.Clone(c.Nodes), at, node) // summaries share the list
	}
	c.endRound(now.Add(-CanarySampleInterval)) // after a pause, the sample belongs to the next round
	c.New.Add(fresh)
	c.Old.Add(old)
	c.roundNew.Add(fresh)
	c.roundOld.Add(old)
	c.endRound(now)
	for m := range measureCount {
		c.Failed = c.Failed || c.isDecided(m, now) && m.isClearlyWorse(c.New, c.Old)
	}
}

// isDecided reports whether a measure has had enough time and requests to fail the canary.
func (c *comparison) isDecided(m measure, now time.Time) bool {
	// Clients may ask for a URL that the release has removed, so wait longer for a request that is served.
	if m == byService && (now.Before(c.halfTime) || c.New.Requests < minUnservedRequests) {
		return false
	}
	return c.worseRounds[m] >= minWorseRounds
}

// endRound starts the next round, if the current round is complete at the given time.
func (c *comparison) endRound(at time.Time) {
	if at.Sub(c.roundStart) < canaryRound || c.roundNew.Requests == 0 || c.roundOld.Requests == 0 {
		return
	}
	for m := range measureCount {
		if m.isWorse(c.roundNew, c.roundOld) {
			c.worseRounds[m]++
		}
	}
	c.roundStart, c.roundNew, c.roundOld = at, Counts{}, Counts{}
}

// warmAt returns the time from which the responses of a new replica count. The parameter period is x-jaco-canary.
func warmAt(r *cluster.Replica, period time.Duration) time.Time {
	return r.HealthyAt.Add(min(max(minWarmUp, r.StartPeriod), period/2, period-minComparison))
}
