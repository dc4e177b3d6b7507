package ingress

import (
	"context"
	"math"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// holdTimeout limits the wait of a request, and the part of an outage during which requests are
	// held. It covers three failed starts and a rollback, and is below the usual timeout of a load balancer.
	holdTimeout = 30 * time.Second
	// finishingHold extends the wait of a request while the old replica finishes its requests.
	finishingHold = 90 * time.Second
	// holdDivisor limits the held requests to Options.Connections/holdDivisor, which leaves room for the
	// other routes.
	holdDivisor = 4
	// releaseInterval separates the first two held requests that a new replica receives; see releaseDelay.
	releaseInterval = 200 * time.Millisecond
)

// holder delays requests and TCP connections while their service's replicas are being replaced. A
// request waits in its own goroutine, and its body stays unread.
type holder struct {
	limit int64
	now   func() time.Time

	changed wait.Signal // broadcast after each change of the routing table
	held    atomic.Int64
	closed  atomic.Bool
}

// close ends all holds, and prevents new holds.
func (h *holder) close() {
	h.closed.Store(true)
	h.changed.Broadcast()
}

// candidates holds the backends that one request can try.
type candidates struct {
	pool     *pool
	tried    []*backend // of that pool
	deadline time.Time  // the end of the request's wait; zero until it first waits
	extended bool       // deadline includes finishingHold
}

// await gives a request a newer pool with backends, after its own pool had none that worked. It waits
// while a replacement is in progress, and reports whether it has changed c.pool. The function current
// returns the request's pool in the newest table, or nil if the request may not use that table.
func (h *holder) await(ctx context.Context, c *candidates, current func() *pool) bool {
	full := h.held.Add(1) > h.limit
	defer h.held.Add(-1)
	if c.deadline.IsZero() {
		c.deadline = h.now().Add(holdTimeout)
	}
	for waited := false; ; waited = true {
		changed := h.changed.Changed()
		p := current()
		if p == nil || ctx.Err() != nil {
			return false
		}
		if p != c.pool && len(p.backends) > 0 {
			c.pool, c.tried = p, c.tried[:0]
			return !waited || wait.Sleep(ctx, p.releaseDelay())
		}
		if p.finishing && !c.extended {
			c.deadline, c.extended = c.deadline.Add(finishingHold), true
		}
		now := h.now()
		left := c.deadline.Sub(now)
		if !p.finishing {
			left = min(left, p.holdUntil.Sub(now))
		}
		if !p.replacing || left <= 0 || full || h.closed.Load() {
			return false
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-time.After(left):
			return false
		}
	}
}

// releaseDelay returns how much longer the next held request waits once the pool has backends. Sending all at
// once would overflow the listen backlog of a small server. The rate grows steadily, so that 25 requests take one
// second, and 2,500 take ten.
func (p *pool) releaseDelay() time.Duration {
	earlier := p.released.Add(1) - 1
	return time.Duration(math.Sqrt(float64(earlier)) * float64(releaseInterval))
}

// follow sets holdUntil for a pool that replaces the pool before, which may be nil. The deadline is measured from
// the end of the last replica, which may have needed its grace period. An outage keeps that deadline until a backend is
// ready again, so a service that is down never starts a new hold.
func (p *pool) follow(before *pool, now time.Time) {
	switch {
	case len(p.backends) > 0:
		p.holdUntil = now.Add(holdTimeout)
	case before != nil && (len(before.backends) > 0 || before.finishing):
		p.holdUntil, p.finishing = now.Add(holdTimeout), p.stopping > 0
	case before != nil:
		p.holdUntil = before.holdUntil
	}
}

// awaitReplica is holder.await for a request to a route's service.
func (s *Server) awaitReplica(r *http.Request, x *exchange) bool {
	current := func() *pool { return s.table.Load().poolFor(r, &x.match) }
	return s.holder.await(r.Context(), &x.candidates, current) && !s.limits.clientLeft(r)
}

// poolFor returns the pool for a request that an earlier table has admitted. It returns nil if t would
// check or rewrite the request differently, because a new release may rely on a new login.
func (t *table) poolFor(r *http.Request, admitted *match) *pool {
	m, _ := t.lookup(hostName(r.Host), r.URL)
	if m.path != admitted.path || !sameAccess(m.route, admitted.route) || !slices.EqualFunc(m.others, admitted.others, sameAccess) {
		return nil
	}
	return m.route.pool
}

// sameAccess reports whether two routes admit the same clients to the same service. The route a may be nil.
func sameAccess(a, b *route) bool {
	return a != nil && a.config.admitsLike(&b.config.Target) && a.config.TLS == b.config.TLS &&
		a.config.Auth.Equal(b.config.Auth) && slices.Equal(a.identityHeaders, b.identityHeaders)
}

// admitsLike reports whether two targets have the same service and allow list.
func (t *Target) admitsLike(o *Target) bool {
	return t.serviceKey() == o.serviceKey() && slices.Equal(t.Allow, o.Allow)
}
