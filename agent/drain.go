package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// Traffic represents the DNS names and ingress routes, on all nodes, that direct requests to
// replicas. It is safe for concurrent use.
type Traffic interface {
	// Release waits until traffic to a replica has stopped. The request specifies which kinds of
	// traffic to wait for. Release returns an error if ctx is done before the stop is confirmed.
	Release(ctx context.Context, request liveness.ReleaseRequest) error
}

// releaseTimeout limits the wait for the leader to confirm that no new requests are sent. The
// leader waits up to liveness.ReleaseTimeout for each node, and needs some time itself.
const releaseTimeout = liveness.ReleaseTimeout + time.Second

// drainPolicy describes how a running replica's traffic is drained before the replica stops.
type drainPolicy struct {
	delay      time.Duration // keep serving for this long
	waitForDNS bool          // also wait for clients' DNS caches to expire
}

// drainPolicyOf returns how to drain r's traffic. It returns false if r has no traffic, or if
// waiting would only delay its replacement. See "Stopping" in docs/develop/design/scheduler.md.
func (d *differ) drainPolicyOf(r cluster.Replica, c *engine.Container) (drainPolicy, bool) {
	if c.Status != engine.StatusRunning || r.HealthyAt.IsZero() || d.memory[r.ID].drained == c.ID || d.view == nil {
		return drainPolicy{}, false
	}
	spec, _ := specOf(d.view, r)
	switch {
	case r.Phase.Final():
		// The scheduler starts a replacement immediately, and the replacement may need resources
		// that only one replica can hold. So drain only after drift, and only if two replicas may
		// overlap.
		if !r.Drift || spec == nil || verified.LimitOf(spec).Slot < 2 || spec.IsExclusive() {
			return drainPolicy{}, false
		}
		// Use a fixed delay. The scheduler's next plan deletes the replica's record, and the
		// cluster then no longer knows whether clients resolved the replica's address.
		return drainPolicy{delay: spec.DrainTime()}, true
	case !d.wanted(r):
		return drainPolicy{}, true // there is no replacement, so only wait for requests in flight
	case !d.covered[r.ID] && receivesIngress(d.view, r):
		return drainPolicy{}, true // the ingress holds new requests during the stop
	case !d.covered[r.ID]:
		return drainPolicy{}, false // the replacement is waiting for this replica to stop
	}
	if spec != nil && spec.Drain != nil {
		return drainPolicy{delay: *spec.Drain}, true
	}
	if spec.BehindTraefik() { // Traefik applies at most one change in 2 s, and must know the replacement first
		return drainPolicy{delay: desired.DefaultDrain, waitForDNS: true}, true
	}
	return drainPolicy{waitForDNS: true}, true
}

// receivesIngress reports whether r's service is the target or the auth service of a route.
func receivesIngress(v *verified.View, r cluster.Replica) bool {
	if r.Ports.Open != "" { // the route may exist only in an earlier revision
		return true
	}
	for name, a := range v.Deployments {
		uses := func(route desired.Route) bool {
			if name == r.Deployment && route.Service == r.Service {
				return true
			}
			forwards := route.Auth != nil && route.Auth.Forward != nil
			return forwards && cmp.Or(route.Auth.Forward.Deployment, name) == r.Deployment && route.Auth.Forward.Service == r.Service
		}
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Routes, uses) {
			return true
		}
	}
	return false
}

// wanted reports whether the accepted revision declares any replicas of r's service.
func (d *differ) wanted(r cluster.Replica) bool {
	a := d.view.Deployments[r.Deployment]
	if a == nil || a.Desired == nil {
		return false
	}
	s := a.Interventions.Scale(a.Desired).Service(r.Service)
	return s != nil && (s.Mode == desired.Global || s.Replicas > 0)
}

// planRemoval plans the next step in removing a replica's container: draining its traffic if
// needed, and then the removal.
func (d *differ) planRemoval(r cluster.Replica, c *engine.Container, why string) {
	if how, ok := d.drainPolicyOf(r, c); ok {
		d.addAction(action{kind: actDrain, key: r.ID, replica: r, container: c, drain: how, why: why})
		return
	}
	d.addAction(action{kind: actRemove, key: r.ID, container: c, view: d.view, why: why})
}

// covered reports, for each replica that must stop, whether another replica of its service is
// serving.
func covered(s Snapshot, assigned []cluster.Replica) map[string]bool {
	out := map[string]bool{}
	for i := range assigned {
		r := &assigned[i]
		if !r.Stop || r.Phase.Final() {
			continue
		}
		out[r.ID] = slices.ContainsFunc(s.ReplicasOf(r.Deployment), func(o cluster.Replica) bool {
			return o.Service == r.Service && o.ID != r.ID && !o.Stop && o.Serving(nil)
		})
	}
	return out
}

// drain drains a replica's traffic, and returns when the replica may be stopped. Every wait has a
// timeout, so the leader cannot block the stop.
func (x *executor) drain(ctx context.Context, a action) (d actionResult) {
	request := liveness.ReleaseRequest{Index: a.replica.LeftAt()}
	err := x.release(ctx, releaseTimeout, request)
	delay := a.drain.delay
	if err != nil {
		d.unconfirmed = fmt.Sprintf("stopping a replica that may still receive requests: the leader did not confirm within %s that its traffic was drained: %v",
			releaseTimeout, err)
		delay = max(delay, desired.DefaultDrain)
	}
	wait.Sleep(ctx, delay)
	if err == nil {
		// Wait for requests in flight. The result is ignored: the container handles any remaining
		// connections when it receives its stop signal.
		request.Replica, request.Named = a.replica.ID, a.drain.waitForDNS
		_ = x.release(ctx, desired.DefaultDrain+a.container.StopGrace, request)
	}
	d.err = ctx.Err()
	return d
}

func (x *executor) release(ctx context.Context, limit time.Duration, request liveness.ReleaseRequest) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return x.traffic.Release(ctx, request) //nolint:wrapcheck // the caller adds context
}
