package ingress

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// recloseInterval is how often a departing replica's tunnels are closed again. The repetition
// catches tunnels that were still being established at the previous attempt.
const recloseInterval = time.Second

// Departures drains departing replicas: replicas that accept no new requests, because they are
// stopping or have disappeared from all routes. Requests in flight may finish. Tunnels (WebSockets
// and TCP connections) and endless responses are closed once the replica's Drain period is over. A WebSocket receives a
// close frame first. Departures is idle while no departing replica has a request or tunnel open.
type Departures struct {
	server *Server
	wake   chan struct{} // capacity 1; signals a new configuration

	mu      sync.Mutex  // guards the fields below
	busy    []string    // sorted
	changed wait.Signal // broadcast when d.busy changes
}

// NewDepartures returns the Departures of a Server.
func NewDepartures(server *Server) *Departures {
	return &Departures{server: server, wake: make(chan struct{}, 1)}
}

// Follow updates the list of departing replicas, and must be called after Server.Set. When Follow
// returns, Busy reflects the new configuration.
func (d *Departures) Follow() {
	d.setBusy(d.server.leaving())
	wait.Wake(d.wake)
}

// Busy returns the sorted IDs of the departing replicas that still have requests in flight on this
// node, and a channel that is closed when that list changes. The caller must not modify the slice.
func (d *Departures) Busy() ([]string, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.busy, d.changed.Changed()
}

func (d *Departures) setBusy(leaving map[string]time.Duration) {
	busy := make([]string, 0, len(leaving))
	for replica := range leaving {
		busy = append(busy, replica)
	}
	slices.Sort(busy)
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.Equal(busy, d.busy) {
		return
	}
	d.busy = busy
	d.changed.Broadcast()
}

// Run drains departing replicas until ctx is done, and then returns nil.
func (d *Departures) Run(ctx context.Context) error {
	since := map[string]time.Time{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.wake:
		case <-d.server.idle:
		case <-timer.C:
		}
		leaving := d.server.leaving()
		d.setBusy(leaving)
		if next := d.closeExpired(leaving, since, d.server.options.Now()); next > 0 {
			timer.Reset(next)
		}
	}
}

// closeExpired closes the tunnels of replicas whose drain period is over. It returns the time until
// the next check, or 0 if no check is needed. The map leaving holds each departing replica's drain
// period. The map since, which closeExpired updates, holds the time at which each replica was first
// seen departing.
func (d *Departures) closeExpired(leaving map[string]time.Duration, since map[string]time.Time, now time.Time) (next time.Duration) {
	for replica := range since {
		if _, still := leaving[replica]; !still {
			delete(since, replica)
		}
	}
	for replica, drain := range leaving {
		if since[replica].IsZero() {
			since[replica] = now
		}
		left := since[replica].Add(drain).Sub(now)
		if left <= 0 {
			d.server.Close(replica)
			d.server.endStreams(replica)
			left = recloseInterval
		}
		if next == 0 || left < next {
			next = left
		}
	}
	return next
}

// leaving returns the departing replicas that still have a request or tunnel open, with each
// replica's drain period. The channel s.idle is signaled later, when a backend of such a replica
// becomes idle.
func (s *Server) leaving() map[string]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]time.Duration{}
	for key, b := range s.backends {
		if b.active.Load() > 0 {
			out[key.replica] = desired.DefaultDrain
		}
	}
	if len(out) == 0 {
		return out
	}
	sort := func(backends []Backend) {
		for i := range backends {
			b := &backends[i]
			if _, active := out[b.Replica]; !active {
				continue
			}
			if b.Stopping {
				out[b.Replica] = b.Drain
			} else {
				delete(out, b.Replica)
			}
		}
	}
	for i := range s.config.Routes {
		sort(s.config.Routes[i].Backends)
		sort(s.config.Routes[i].AuthBackends)
	}
	for i := range s.config.Streams {
		sort(s.config.Streams[i].Backends)
	}
	counts := map[string]int64{}
	for key, b := range s.backends {
		if _, leaves := out[key.replica]; leaves {
			b.leaving.Store(true) // set before b.active is read, so that a request that ends later signals s.idle
			counts[key.replica] += b.active.Load()
		}
	}
	for replica := range out {
		if counts[replica] == 0 {
			delete(out, replica)
		}
	}
	return out
}

// finished records the end of a request or connection to b.
func (s *Server) finished(b *backend) {
	if b.active.Add(-1) == 0 && b.leaving.Load() {
		wait.Wake(s.idle)
	}
}
