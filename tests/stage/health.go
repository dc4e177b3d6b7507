package stage

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/tests/rig"
	"github.com/jaco-sh/jaco/tests/rig/stopwatch"
)

const (
	// ownTime and allTime are how long after its engine told of it a replica that is
	// not healthy may still be used, by its own node and by all.
	ownTime = 50 * time.Millisecond
	allTime = 250 * time.Millisecond
	// healthRuns is how often that is measured.
	healthRuns = 5
)

// LastUse follows how a node uses a replica and returns when it did so last, as soon as
// it does no more.
type LastUse func(ctx context.Context) (time.Time, error)

// Reporter takes what a test found, and goes on; *testing.T is one.
type Reporter interface {
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// TellHealth has a peer say of itself that it is well, or that it is not.
func (c *Cluster) TellHealth(e *Endpoint, ok bool) {
	c.T.Helper()
	request, err := http.NewRequestWithContext(c.T.Context(), http.MethodPost, fmt.Sprintf("http://127.0.0.1:8080/health?ok=%t", ok), nil)
	c.Check(err)
	response, err := e.NetNS.HTTPClient().Do(request)
	c.Check(err)
	c.Check(response.Body.Close())
}

// Recover has a peer say that it is well, if it was not replaced meanwhile.
func (c *Cluster) Recover(sick *Endpoint) {
	c.T.Helper()
	for _, e := range c.Endpoints() {
		if e.ID == sick.ID {
			c.TellHealth(e, true)
		}
	}
}

// HoldsHealth makes replicas of a service unhealthy, one after another, and holds how
// long nodes go on using them against the limits. Uses are those of one replica by
// node's name. Recovered makes it well again, and returns when all use it.
func (c *Cluster) HoldsHealth(t Reporter, deployment, service string, uses func(*Endpoint) map[string]LastUse, recovered func(*Endpoint)) {
	c.T.Helper()
	watch := stopwatch.Start(c.T)
	var own, all []time.Duration // of each run: by the replica's node, and by the last one
	for run := range healthRuns {
		peers := PeersOf(c.Endpoints(), deployment, service)
		sick := peers[run%len(peers)]
		took := c.timeGone(watch, sick, uses(sick))
		t.Logf("run %d: %s is not used any more after these times that count: %v", run+1, sick, took)
		own, all = append(own, took[sick.Node.Name]), append(all, slices.Max(slices.Collect(maps.Values(took))))
		recovered(sick)
	}
	if took := stopwatch.Median(own); took > ownTime {
		t.Errorf("in most runs a sick replica was used by its own node for %s or more that count, want %s at most", took, ownTime)
	}
	if took := stopwatch.Median(all); took > allTime {
		t.Errorf("in most runs a sick replica was used by some node for %s or more that count, want %s at most", took, allTime)
	}
}

// timeGone makes a replica sick and returns how long after its engine's word it was
// used last, as package stopwatch counts.
func (c *Cluster) timeGone(watch *stopwatch.Watch, sick *Endpoint, uses map[string]LastUse) map[string]time.Duration {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 30*time.Second)
	defer cancel()
	told, stop := c.hear(ctx, sick)
	defer stop()
	type last struct {
		node string
		at   time.Time
		err  error
	}
	lasts := make(chan last, len(uses))
	for node, use := range uses {
		go func() { // ends with ctx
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
		c.T.Fatal("the engine says nothing of a replica that is not healthy")
	}
	return took
}

// hear listens to a replica's engine for when it finds it unhealthy.
func (c *Cluster) hear(ctx context.Context, sick *Endpoint) (told <-chan time.Time, stop func()) {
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
