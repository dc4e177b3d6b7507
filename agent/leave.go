package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Traffic is what sends requests to replicas: names and routes of all nodes. It is safe
// for concurrent use.
type Traffic interface {
	// Release waits until nothing reaches a replica, as far as the request says. An error
	// says that this is not known: ctx has ended.
	Release(ctx context.Context, request cluster.ReleaseRequest) error
}

// releaseTimeout bounds the wait for the leader's word that nothing new is sent. It waits
// no longer for a node than the patience, and needs a moment itself.
const releaseTimeout = cluster.ReleasePatience + time.Second

// departure is how a replica that runs leaves its traffic before it is stopped.
type departure struct {
	delay time.Duration // it serves on for so long
	named bool          // and for as long as a client may know its address
}

// departure says how r leaves its traffic; false: nobody can miss it, or waiting would
// keep others from being served (docs/architecture.md, "Stopping").
func (d *differ) departure(r cluster.Replica, c *Container) (departure, bool) {
	if c.Status != StatusRunning || r.HealthyAt.IsZero() || d.memory[r.ID].left == c.ID || d.view == nil {
		return departure{}, false
	}
	spec, _ := specOf(d.view, r)
	switch {
	case r.Phase.Final():
		// Its replacement starts now, and may need what belongs to one at a time.
		if !r.Drift || spec == nil || cluster.LimitOf(spec).Slot < 2 {
			return departure{}, false
		}
		// Its record is gone with the next plan, and with it who asked for it.
		return departure{delay: spec.DrainTime()}, true
	case !d.wanted(r):
		return departure{}, true // nobody takes over: only what is in flight ends
	case !d.covered[r.ID]:
		return departure{}, false // its replacement waits for its end
	}
	if spec != nil && spec.Drain != nil {
		return departure{delay: *spec.Drain}, true
	}
	return departure{named: true}, true
}

// wanted reports whether the accepted revision wants replicas of r's service.
func (d *differ) wanted(r cluster.Replica) bool {
	a := d.view.Deployments[r.Deployment]
	if a == nil || a.Desired == nil {
		return false
	}
	s := a.Desired.Service(r.Service)
	return s != nil && (s.Mode == desired.Global || s.Replicas > 0)
}

// dismiss ends the container of a replica, which leaves its traffic first.
func (d *differ) dismiss(r cluster.Replica, c *Container, why string) {
	if how, ok := d.departure(r, c); ok {
		d.act(action{kind: actLeave, key: r.ID, replica: r, container: c, departure: how, why: why})
		return
	}
	d.act(action{kind: actRemove, key: r.ID, container: c, view: d.view, why: why})
}

// covered finds the replicas that are to stop while others of their service serve.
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

// leave returns once a replica may be stopped. Whatever a leader says or does not say,
// that is in bounded time.
func (x *executor) leave(ctx context.Context, a action) (d done) {
	request := cluster.ReleaseRequest{Index: a.replica.LeftAt()}
	err := x.release(ctx, releaseTimeout, request)
	delay := a.departure.delay
	if err != nil {
		d.unconfirmed = fmt.Sprintf("the leader did not say within %s that nothing is sent to it any more: %v", releaseTimeout, err)
		delay = max(delay, desired.DefaultDrain)
	}
	pause(ctx, delay)
	if err == nil {
		// What has not ended by then is left to the stop signal.
		request.Replica, request.Named = a.replica.ID, a.departure.named
		_ = x.release(ctx, desired.DefaultDrain+a.container.StopGrace, request)
	}
	d.trouble = ctx.Err()
	return d
}

func (x *executor) release(ctx context.Context, limit time.Duration, request cluster.ReleaseRequest) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return x.traffic.Release(ctx, request) //nolint:wrapcheck // the text is the caller's
}
