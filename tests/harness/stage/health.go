package stage

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/stopwatch"
)

const (
	// ownNodeLimit and allNodesLimit limit how long a replica may still be used after its engine
	// reported it unhealthy. ownNodeLimit applies to the replica's own node, and allNodesLimit to
	// all nodes.
	ownNodeLimit  = 50 * time.Millisecond
	allNodesLimit = 250 * time.Millisecond
	// healthRuns is the number of measurements.
	healthRuns = 5
)

// LastUse watches one node's use of a replica. It blocks until the node stops using the replica,
// and returns the time of the last use.
type LastUse func(ctx context.Context) (time.Time, error)

// Reporter receives log messages and non-fatal failures. *testing.T implements it.
type Reporter interface {
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// TellHealth sets the result of a peer's health endpoint.
func (c *Cluster) TellHealth(e *Endpoint, ok bool) {
	c.T.Helper()
	request, err := http.NewRequestWithContext(c.T.Context(), http.MethodPost, fmt.Sprintf("http://127.0.0.1:8080/health?ok=%t", ok), nil)
	c.Check(err)
	response, err := e.NetNS.HTTPClient().Do(request)
	c.Check(err)
	c.Check(response.Body.Close())
}

// Recover makes a peer healthy again, unless it has been replaced.
func (c *Cluster) Recover(sick *Endpoint) {
	c.T.Helper()
	for _, e := range c.Endpoints() {
		if e.ID == sick.ID {
			c.TellHealth(e, true)
		}
	}
}

// HoldsHealth checks that nodes stop using an unhealthy replica quickly enough. It makes one
// replica of the service unhealthy at a time, and compares the median delays with the limits. With
// -short it only waits until every node has stopped using the replica.
//
// uses returns a LastUse for the replica per node name. recovered must make the replica healthy
// again and wait until all nodes use it.
func (c *Cluster) HoldsHealth(t Reporter, deployment, service string, uses func(*Endpoint) map[string]LastUse, recovered func(*Endpoint)) {
	c.T.Helper()
	watch := stopwatch.Start(c.T)
	var own, all []time.Duration // delay per run, on the replica's node and on the slowest node
	for run := range healthRuns {
		peers := PeersOf(c.Endpoints(), deployment, service)
		sick := peers[run%len(peers)]
		took := c.measureRemoval(watch, sick, uses(sick))
		t.Logf("run %d: adjusted times until %s stopped receiving traffic: %v", run+1, sick, took)
		own, all = append(own, took[sick.Node.Name]), append(all, slices.Max(slices.Collect(maps.Values(took))))
		recovered(sick)
	}
	if took := stopwatch.Median(own); stopwatch.Exceeds(took, ownNodeLimit) {
		t.Errorf("median adjusted time that an unhealthy replica received traffic from its own node = %s, want at most %s", took, ownNodeLimit)
	}
	if took := stopwatch.Median(all); stopwatch.Exceeds(took, allNodesLimit) {
		t.Errorf("median adjusted time that an unhealthy replica received traffic from any node = %s, want at most %s", took, allNodesLimit)
	}
}

// measureRemoval makes a replica unhealthy. For each node, it returns the time from the engine's
// event to the last use of the replica, excluding machine stalls.
func (c *Cluster) measureRemoval(watch *stopwatch.Watch, sick *Endpoint, uses map[string]LastUse) map[string]time.Duration {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 30*time.Second)
	defer cancel()
	told, stop := c.watchUnhealthy(ctx, sick)
	defer stop()
	type last struct {
		node string
		at   time.Time
		err  error
	}
	lasts := make(chan last, len(uses))
	for node, use := range uses {
		go func() { // returns when ctx is done, at the latest
			at, err := use(ctx)
			lasts <- last{node, at, err}
		}()
	}
	c.TellHealth(sick, false)
	gone := map[string]time.Time{}
	for range uses {
		l := <-lasts
		c.Check(l.err)
		gone[l.node] = l.at
	}
	took := map[string]time.Duration{}
	select {
	case at := <-told:
		for node, last := range gone {
			took[node] = watch.Between(at, last)
		}
	case <-ctx.Done():
		c.T.Fatal("timed out waiting for the engine to report the replica as unhealthy")
	}
	return took
}

// watchUnhealthy subscribes to the events of a replica's engine. The channel receives the time at
// which the engine marks the replica as unhealthy.
func (c *Cluster) watchUnhealthy(ctx context.Context, sick *Endpoint) (told <-chan time.Time, stop func()) {
	c.T.Helper()
	at, listening, ended := make(chan time.Time, 1), make(chan struct{}), make(chan error, 1)
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		ended <- sick.Node.Engine.Events(ctx, func() { close(listening) }, func(e rig.Event) {
			if e.Actor.ID == sick.ID && e.Action == "health_status: unhealthy" {
				select {
				case at <- e.At():
				default:
				}
			}
		})
	}()
	select {
	case <-listening:
	case err := <-ended:
		cancel()
		c.T.Fatal(err)
	}
	return at, func() {
		cancel()
		c.Check(<-ended)
	}
}
