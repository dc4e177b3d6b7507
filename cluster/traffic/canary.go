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
	// minCanaryRequests is the number of requests below which a comparison has no result.
	minCanaryRequests = 10
)

// Canary compares the new and the old replicas in one rollout of a service.
type Canary struct {
	// StartedAt identifies the rollout.
	StartedAt time.Time `json:"started_at"`
	New       Counts    `json:"new"`
	Old       Counts    `json:"old"`
	// Failed is set once the new replicas have been clearly worse. The totals are then frozen.
	Failed bool `json:"failed,omitempty"`
	// Nodes lists the ingress nodes that have reported errors of the new replicas, sorted.
	Nodes []string `json:"nodes,omitempty"`
}

// HasEnoughRequests reports whether there are enough requests for a comparison.
func (c *Canary) HasEnoughRequests() bool {
	return c.New.Requests > 0 && c.Old.Requests > 0 && c.New.Requests+c.Old.Requests >= minCanaryRequests
}

// Progress formats the current totals, for display.
func (c *Canary) Progress() string {
	return fmt.Sprintf("errors: new %d of %d, old %d of %d", c.New.Errors, c.New.Requests, c.Old.Errors, c.Old.Requests)
}

// Failure returns the reason for a failed canary. It names the nodes, because an ingress node can cause a rollback by lying.
func (c *Canary) Failure() string {
	return fmt.Sprintf("the new replicas failed %d of %d requests, and the old replicas %d of %d (counted by %s)",
		c.New.Errors, c.New.Requests, c.Old.Errors, c.Old.Requests, cluster.ListNames(c.Nodes))
}

// comparison is a Canary with the state of its rounds.
type comparison struct {
	Canary
	roundStart         time.Time
	roundNew, roundOld Counts
	worseRounds        int
}

// add adds a node's sample for the new and the old replicas.
func (c *comparison) add(node string, fresh, old Counts, now time.Time) {
	if c.Failed {
		return
	}
	if at, listed := slices.BinarySearch(c.Nodes, node); !listed && fresh.Errors > 0 {
		c.Nodes = slices.Insert(slices.Clone(c.Nodes), at, node) // summaries share the list
	}
	c.endRound(now.Add(-CanarySampleInterval)) // after a pause, the sample belongs to the next round
	c.New.Add(fresh)
	c.Old.Add(old)
	c.roundNew.Add(fresh)
	c.roundOld.Add(old)
	c.endRound(now)
	c.Failed = c.worseRounds >= minWorseRounds && c.New.isClearlyWorseThan(c.Old)
}

// endRound starts the next round, if the current round is complete at the given time.
func (c *comparison) endRound(at time.Time) {
	if at.Sub(c.roundStart) < canaryRound || c.roundNew.Requests == 0 || c.roundOld.Requests == 0 {
		return
	}
	if c.roundNew.isWorseThan(c.roundOld) {
		c.worseRounds++
	}
	c.roundStart, c.roundNew, c.roundOld = at, Counts{}, Counts{}
}

// warmAt returns the time from which the responses of a new replica count. The parameter period is x-jaco-canary.
func warmAt(r *cluster.Replica, period time.Duration) time.Time {
	return r.HealthyAt.Add(min(max(minWarmUp, r.StartPeriod), period/2))
}
