package ingress

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// ejectAfter is the number of consecutive failures after which a backend is temporarily ejected
	// from its pool.
	ejectAfter = 3
	// An ejection lasts minEjection at first, and doubles with each repetition up to maxEjection.
	minEjection = 5 * time.Second
	maxEjection = time.Minute
)

// backendKey identifies a backend. A replica has one address per port, so routes to the same port
// share the backend's state.
type backendKey struct {
	replica string
	address netip.AddrPort
	https   bool
}

// backend is the runtime state of one port of one replica. All routing tables that contain the
// replica share this state.
type backend struct {
	replica string
	// service is set once the backend belongs to a route of that service. It is guarded by Server.mu.
	service cluster.ServiceKey
	address string // host:port
	https   bool
	active  atomic.Int64
	leaving atomic.Bool // Departures is waiting for the count of active requests to reach zero

	connections atomic.Pointer[connectionPools] // nil until the first request, and after disconnect
	// routes counts the pools of the current table's HTTP routes in which the backend accepts requests.
	// It is guarded by Server.mu.
	routes int

	// canaryResponses records only the responses for which the backend was chosen at random.
	responses, canaryResponses responseCounter
	waiting                    waitingRequests
	lastFailure                time.Time // when a sample last had a failure; guarded by Server.mu

	failures     atomic.Int32 // consecutive failures
	ejectedUntil atomic.Int64 // end of the ejection in Unix nanoseconds; 0 if none

	mu        sync.Mutex // guards the fields below
	ejections int        // consecutive ejections
	tunnels   map[*tunnel]struct{}
	streams   map[*endlessBody]struct{}
}

// pool holds the backends of one route that accept new requests.
type pool struct {
	backends   []*backend
	local      int // backends[:local] run on this node
	localFirst bool
	hasCanary  bool // at least one backend is a canary
	total      int  // number of all replicas, including replicas that accept no new requests
	stopping   int
	next       atomic.Uint32
	// If replacing is set, requests that no backend accepts are held until holdUntil.
	replacing bool
	holdUntil time.Time
	// finishing is set while the last replica that served is still stopping. holdUntil does not apply until then.
	finishing bool
	released  atomic.Int64 // the number of held requests that this pool has taken
}

func (b *Backend) key() backendKey { return backendKey{b.Replica, b.Address, b.HTTPS} }

// newPool returns the backend pool for a route's target. It reuses existing backends from the map
// known, and adds new backends to that map. The map also receives backends that accept no new
// requests, because their requests in flight must still be counted.
func newPool(target *Target, known map[backendKey]*backend) *pool {
	p := &pool{total: len(target.Backends), localFirst: target.LocalFirst, replacing: target.Replacing}
	p.backends = make([]*backend, 0, len(target.Backends))
	for i := range target.Backends {
		config := &target.Backends[i]
		key := config.key()
		b := known[key]
		if b == nil {
			b = &backend{replica: config.Replica, address: config.Address.String(), https: config.HTTPS}
			known[key] = b
		}
		if target.Deployment != "" {
			b.service = cluster.ServiceKey{Deployment: target.Deployment, Service: target.Service}
		}
		p.hasCanary = p.hasCanary || config.Canary && config.Ready && !config.Stopping
		switch {
		case config.Stopping:
			p.stopping++
		case !config.Ready:
		case config.Local:
			p.backends = slices.Insert(p.backends, p.local, b)
			p.local++
		default:
			p.backends = append(p.backends, b)
		}
	}
	return p
}

// choose returns the next backend in round-robin order, skipping the backends that were already
// tried. It returns nil if no backend is left. It falls back to ejected backends, so failures never
// empty a pool.
func (p *pool) choose(now time.Time, tried []*backend) *backend {
	n := len(p.backends)
	if n == 0 {
		return nil
	}
	turn := int(p.next.Add(1))
	if p.localFirst && p.local > 0 {
		if b := p.pick(p.backends[:p.local], turn, now.UnixNano(), tried); b != nil {
			return b
		}
	}
	if b := p.pick(p.backends, turn, now.UnixNano(), tried); b != nil {
		return b
	}
	return p.pick(p.backends, turn, 0, tried)
}

// pick returns the first backend that has been neither tried nor ejected. The parameter turn is the
// index at which the search starts. If the parameter now is 0, ejections are ignored.
func (p *pool) pick(backends []*backend, turn int, now int64, tried []*backend) *backend {
	for i := range backends {
		b := backends[(turn+i)%len(backends)]
		if now != 0 && b.ejectedUntil.Load() > now {
			continue
		}
		if !slices.Contains(tried, b) {
			return b
		}
	}
	return nil
}

// succeeded resets the backend's failure count and ejection.
func (b *backend) succeeded() {
	if b.failures.Load() == 0 && b.ejectedUntil.Load() == 0 {
		return // avoid writing to shared cache lines in the common case
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures.Store(0)
	b.ejectedUntil.Store(0)
	b.ejections = 0
}

// failed records a failure of b. After ejectAfter consecutive failures it ejects b, unless more
// than half of the pool would then be ejected.
func (p *pool) failed(b *backend, now time.Time) {
	if b.failures.Add(1) < ejectAfter {
		return
	}
	out := 1
	for _, other := range p.backends {
		if other != b && other.ejectedUntil.Load() > now.UnixNano() {
			out++
		}
	}
	if 2*out > len(p.backends) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures.Store(0)
	b.ejectedUntil.Store(now.Add(wait.Backoff{Min: minEjection, Max: maxEjection}.Delay(b.ejections)).UnixNano())
	b.ejections++
}

// emptyReason explains why the pool has no backends.
func (p *pool) emptyReason() string {
	switch {
	case p.total == 0:
		return "no replica of the service runs"
	case p.stopping == p.total:
		return "all replicas of the service are stopping"
	default:
		return "no replica of the service is healthy"
	}
}
