package ingress

import (
	"context"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// minCheckInterval and maxCheckInterval bound the exponential backoff between checks of a
	// domain without a certificate. The backoff applies to domains on hold (see Order) and to
	// stalled domains (see checkStalled).
	minCheckInterval = 10 * time.Second
	maxCheckInterval = 5 * time.Minute
	// maxConcurrentChecks limits how many names are checked at once.
	maxConcurrentChecks = 16
)

// retries schedules the next certificate order for each domain that has no certificate yet. All
// nodes retry at the same time, and the first node to acquire the cluster-wide lock places the
// order for all nodes.
type retries struct {
	server *Server
	wake   chan struct{} // capacity 1; wakes retries.run when the schedule changes

	mu      sync.Mutex // guards the fields below
	due     map[string]retry
	stalled map[string]retry
	ready   []string // names for Server.Run to order now
}

// retry is the scheduled attempt for one name.
type retry struct {
	at      time.Time
	order   Order
	backoff time.Duration // current interval between checks
}

func newRetries(s *Server) *retries {
	return &retries{server: s, wake: make(chan struct{}, 1), due: map[string]retry{}, stalled: map[string]retry{}}
}

// schedule sets the next attempt for a domain to order.Next. A domain on hold (see Order) is
// checked earlier, with backoff.
func (r *retries) schedule(name string, order Order) {
	r.mu.Lock()
	next := retry{at: order.Next, order: order}
	if order.Held {
		next.backoff = wait.Backoff{Min: minCheckInterval, Max: maxCheckInterval}.After(r.due[name].backoff)
		next.at = r.server.options.Now().Add(next.backoff)
	}
	r.due[name] = next
	r.mu.Unlock()
	wait.Wake(r.wake)
}

// checkStalled tracks stalled domains, which have neither a certificate nor a scheduled retry. A
// domain stalls because certmagic does not retry failures that occur before the order starts, such
// as unavailable storage. After a backoff, checkStalled queues a stalled domain for ordering, and
// returns true.
func (r *retries) checkStalled(name string, certified bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, tried := r.due[name]; tried || certified {
		delete(r.stalled, name)
		return false
	}
	now := r.server.options.Now()
	o, known := r.stalled[name]
	if known && now.Before(o.at) {
		return false
	}
	o.backoff = wait.Backoff{Min: minCheckInterval, Max: maxCheckInterval}.After(o.backoff)
	o.at = now.Add(o.backoff)
	r.stalled[name] = o
	if known {
		r.ready = append(r.ready, name)
	}
	return known
}

// forget drops names that no route uses any more.
func (r *retries) forget(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		delete(r.due, name)
		delete(r.stalled, name)
	}
}

// takeReady removes and returns the names that should be ordered now.
func (r *retries) takeReady() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := r.ready
	r.ready = nil
	return names
}

// run queues names as they become due, until ctx is done.
func (r *retries) run(ctx context.Context) {
	for {
		due, delay := r.takeDue()
		if len(due) > 0 {
			r.queueDue(ctx, due)
			continue
		}
		timer := time.NewTimer(delay)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-r.wake:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// takeDue removes and returns up to maxConcurrentChecks due retries. It also returns the time until
// the next retry.
func (r *retries) takeDue() (due map[string]retry, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.server.options.Now()
	due, delay = map[string]retry{}, time.Hour
	for name, next := range r.due {
		if left := next.at.Sub(now); left > 0 {
			delay = min(delay, left)
		} else if len(due) < maxConcurrentChecks {
			due[name] = next
			delete(r.due, name)
		}
	}
	return due, delay
}

// queueDue queues the domains whose retry is due for ordering. A domain on hold that still points
// to the same wrong place is only rescheduled. Rescheduling takes no lock and does not write to the
// cluster.
func (r *retries) queueDue(ctx context.Context, due map[string]retry) {
	var checks sync.WaitGroup
	for name, next := range due {
		checks.Go(func() {
			o := next.order
			held := o.Held && o.Mismatch.Kind != "" && r.server.options.Now().Before(o.Next)
			if held && r.server.checkDomain(ctx, name) == o.Mismatch {
				r.mu.Lock()
				r.due[name] = next
				r.mu.Unlock()
				r.schedule(name, o)
				return
			}
			r.mu.Lock()
			r.ready = append(r.ready, name)
			r.mu.Unlock()
		})
	}
	checks.Wait()
	wait.Wake(r.server.changed)
}
