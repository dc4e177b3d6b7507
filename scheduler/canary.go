package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// During a canary, each new replica and its old replica both serve for x-jaco-canary, and the leader compares their responses
// (see package traffic). The canary only extends the time until a replica is stable, and adds one reason for failure.

// canary is the state of a service's canary. The zero value means that the service has no canary.
type canary struct {
	period time.Duration
	// since is when the leader began to count requests.
	since time.Time
	// result is the leader's comparison for the current rollout. It is zero until a request has counted.
	result traffic.Canary
}

// findCanary returns the canary of a service. The view must be as the node has accepted it. A rollback and a
// retry have no canary, so that neither is delayed.
func findCanary(s *service, accepted *verified.View, in *Input) canary {
	if s.spec == nil || s.spec.Canary == 0 || s.unnamed {
		return canary{}
	}
	if newest := accepted.Deployments[s.key.Deployment].Revision; s.accepted.Revision != newest || isRetried(s.key.Deployment, newest, in) {
		return canary{}
	}
	hasEarlierSpec := func(r *cluster.Replica) bool { return r.SpecHash != s.spec.SpecHash && r.Phase.Live() && !r.Stop }
	if !slices.ContainsFunc(s.replicas, hasEarlierSpec) {
		return canary{}
	}
	c, ro := canary{period: s.spec.Canary, since: in.ComparingSince}, &s.rec.Rollout
	if result := in.Canaries[s.key]; ro.SpecHash == s.spec.SpecHash && result.StartedAt.Equal(ro.StartedAt) {
		c.result = result
	}
	return c
}

// isRetried reports whether a tag has retried a revision of a deployment. A retry tag that ends a requested rollback
// does not count, because it starts its revision for the first time.
func isRetried(deployment string, revision signing.Hash, in *Input) bool {
	status := in.statusOf(deployment)
	if status.OnRequest && status.RollbackHold {
		return false
	}
	return slices.ContainsFunc(in.Requests, func(q cluster.TagRequest) bool {
		return q.ID == status.Request && q.Action() == signing.ActionRetry && q.Revision == revision
	})
}

// endFor returns when the canary of a replica ends, given the time at which it became healthy. A new leader has no counts, so
// it starts the canary again.
func (c *canary) endFor(healthyAt time.Time) time.Time {
	if c.since.After(healthyAt) {
		return c.since.Add(c.period)
	}
	return healthyAt.Add(c.period)
}

// failure returns why the canary has failed, or "".
func (c *canary) failure() string {
	if !c.result.Failed {
		return ""
	}
	return c.result.Failure()
}

// uncomparedCanary is the reason of a rollout whose canary had too few requests. It outlasts the rollout.
const uncomparedCanary = "the canary passed with too few requests to compare"

// recordPass notes in a rollout whether its canary passed with too few requests. Call it when a replica has passed.
func (c *canary) recordPass(ro *cluster.Rollout) {
	switch {
	case c.period == 0 || ro.State != cluster.RolloutProgressing:
	case c.result.HasEnoughRequests():
		ro.SetReason("")
	default:
		ro.SetReason(uncomparedCanary)
	}
}

// progress describes the canary for status.
func (c *canary) progress() string {
	if c.result.New.Requests == 0 {
		return "canary for " + c.period.String() + ", no requests counted yet"
	}
	return "canary for " + c.period.String() + "; " + c.result.Progress()
}

// hasFailedCanary reports whether any of the comparisons has failed.
func hasFailedCanary(all map[cluster.ServiceKey]traffic.Canary) bool {
	for _, c := range all {
		if c.Failed {
			return true
		}
	}
	return false
}
