package agent

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// maxStartCheckDelay is the longest delay between two checks of a container that is starting.
	maxStartCheckDelay = time.Second
	// stallSlack is how long after its timeout a check may end. A check that ends later shows that this process did not run.
	stallSlack = 250 * time.Millisecond
	// failureUpdateInterval limits how often the text of a failure changes, because each change is an entry in the raft log.
	failureUpdateInterval = 30 * time.Second
)

// nodeHealth is the result of a container's x-jaco-healthcheck.
type nodeHealth struct {
	health   engine.Health
	failure  string // the last failure, unless the container is healthy
	responds bool   // see cluster.CheckState.Responds
}

// nodeChecker runs the x-jaco-healthcheck of one container, with the rules of Docker's healthchecks.
type nodeChecker struct {
	check   desired.NodeCheck
	probe   func(context.Context) error
	rounds  rounds
	publish func(nodeHealth)

	state     nodeHealth
	changedAt time.Time // when state last changed
	failures  int       // consecutive failures that counted
	silences  int       // how many of the last failures had no response
}

// run checks the container until ctx ends.
func (n *nodeChecker) run(ctx context.Context) {
	n.awaitStart(ctx)
	for ctx.Err() == nil {
		n.record(n.attempt(ctx))
		wait.Sleep(ctx, time.Until(n.rounds.after(time.Now().Add(n.check.Interval/2))))
	}
}

// awaitStart checks a starting container often, until it is healthy or unhealthy. Only one failure in each interval after the
// start period counts, so the container has as much time as with Docker's healthcheck.
func (n *nodeChecker) awaitStart(ctx context.Context) {
	began := time.Now()
	countsAt := began.Add(n.check.StartPeriod + n.check.Interval)
	for n.state.health == engine.HealthStarting && ctx.Err() == nil {
		switch err := n.attempt(ctx); {
		case err == nil, !time.Now().Before(countsAt):
			n.record(err)
			countsAt = time.Now().Add(n.check.Interval)
		case time.Since(began) >= n.check.Interval:
			n.update(nodeHealth{health: engine.HealthStarting, failure: err.Error()})
		}
		wait.Sleep(ctx, min(retryDelay(time.Since(began)), maxStartCheckDelay))
	}
}

// attempt checks the container. A stall of this process can make a check fail, so attempt repeats a check that visibly
// stalled. With retries: 1, it also repeats a first failure, because a short stall is not visible.
func (n *nodeChecker) attempt(ctx context.Context) error {
	for isConfirmed := n.check.Retries > 1 || n.failures > 0; ; isConfirmed = true {
		began := time.Now()
		err := n.probe(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if hasStalled := time.Since(began) > n.check.Timeout+stallSlack; isConfirmed && !hasStalled {
			return err
		}
	}
}

// record counts the result of a check.
func (n *nodeChecker) record(err error) {
	if err == nil {
		n.failures = 0
		n.silences = 0
		n.update(nodeHealth{health: engine.HealthHealthy})
		return
	}
	if errors.Is(err, engine.ErrNotProbed) && n.state.health == engine.HealthHealthy {
		return // missing information must not stop traffic
	}
	n.failures++
	n.silences++
	if _, hasResponded := errors.AsType[engine.ResponseError](err); hasResponded {
		n.silences = 0
	}
	// A single timeout among error responses does not make the container count as hung.
	responds := n.silences < min(n.failures, n.check.Retries)
	switch {
	case n.failures >= n.check.Retries, n.state.health == engine.HealthUnhealthy:
		n.update(nodeHealth{health: engine.HealthUnhealthy, failure: err.Error(), responds: responds})
	case n.state.health != engine.HealthHealthy:
		n.update(nodeHealth{health: n.state.health, failure: err.Error()})
	}
}

// update publishes a state if it has changed.
func (n *nodeChecker) update(state nodeHealth) {
	isTooSoon := state.health == n.state.health && time.Since(n.changedAt) < failureUpdateInterval
	if state != n.state && !isTooSoon {
		n.state, n.changedAt = state, time.Now()
		n.publish(state)
	}
}

// addNodeHealth sets the health of each container with an x-jaco-healthcheck, as if the engine had reported it. A container without a
// result keeps its recorded health, so that a restart of jacod changes nothing.
func (in *input) addNodeHealth() {
	own, _ := in.match()
	for _, r := range in.assigned {
		c := own[r.ID]
		s, _ := specOf(in.view, r)
		if c == nil || nodeCheckOf(s) == nil {
			continue
		}
		result := in.checked[c.ID].healthOf(r.SpecHash)
		c.Health, c.HealthOutput, c.StartPeriod = result.health, result.failure, nodeCheckOf(s).StartPeriod
		if c.Health == engine.HealthNone {
			c.Health = engine.RecordedHealth(&r, c.ID)
		}
		in.containers[c.ID] = *c
	}
}

// nodeCheckOf returns the x-jaco-healthcheck of a spec, which may be nil.
func nodeCheckOf(s *desired.Service) *desired.NodeCheck {
	if s == nil {
		return nil
	}
	return s.Container.NodeCheck
}
