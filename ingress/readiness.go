package ingress

import (
	"context"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// readyPath is the URL path at which a load balancer asks whether to use this node.
	readyPath = "/.jaco/ready"
	// peerProbeInterval is the pause between two probes of the other nodes.
	peerProbeInterval = 2 * time.Second
	// peerProbeTimeout is how long the probes continue after the last request for them.
	peerProbeTimeout = time.Minute
	// silentEjection is how long a probe ejects the replicas of a silent node. It outlasts the next probe.
	silentEjection = 10 * time.Second
	// catchUpTimeout limits the wait for jacod's first state, because jacod may be stopped.
	catchUpTimeout = time.Minute
)

// ProbeFunc returns the names of the other nodes in a state that do not answer over the mesh.
type ProbeFunc func(ctx context.Context, state *edgestate.State) (silent map[string]bool)

// Readiness answers the requests for readyPath with the rule in newReadyVerdict. It probes the other nodes
// only on demand, and at a rate that does not depend on the number of requests.
type Readiness struct {
	probe ProbeFunc
	// eject makes requests avoid the replicas on the silent nodes.
	eject      func(state *edgestate.State, silent map[string]bool)
	isReplaced func(ctx context.Context, state *edgestate.State, replica string) bool
	now        func() time.Time
	wanted     atomic.Int64  // when probes were last requested, in Unix nanoseconds
	wake       chan struct{} // capacity 1; starts the probes

	mu         sync.Mutex // guards the fields below
	state      *edgestate.State
	staleUntil time.Time       // see MarkStale
	unreached  string          // the last replica of state to which a connection has failed, or ""
	isOutdated bool            // another node has reported that replica as replaced
	silent     map[string]bool // the last probe's result; nil while no probes run
	verdict    *readyVerdict   // nil after a change of state or silent
}

func newReadiness(s *Server) *Readiness {
	return &Readiness{
		probe:      s.options.Probe,
		eject:      s.ejectSilent,
		isReplaced: s.isReplaced,
		now:        s.options.Now,
		wake:       make(chan struct{}, 1),
		state:      &edgestate.State{},
	}
}

// Readiness returns the component that answers load balancers.
func (s *Server) Readiness() *Readiness { return s.readiness }

// Follow records the state whose routes the Server has just received. The state must not be modified.
func (r *Readiness) Follow(state *edgestate.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = state
	r.staleUntil = time.Time{}
	r.verdict = nil
	if r.unreached != "" && !routesTo(state, r.unreached) {
		r.unreached, r.isOutdated = "", false
	}
}

// suspect records a failed connection to a replica, and starts the probes.
func (r *Readiness) suspect(replica string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isOutdated {
		r.unreached = replica
	}
	r.requestProbes()
}

// checkOutdated asks another node about the replica that this node has failed to reach.
func (r *Readiness) checkOutdated(ctx context.Context) {
	r.mu.Lock()
	state, replica, isKnown := r.state, r.unreached, r.isOutdated
	r.mu.Unlock()
	if replica == "" || isKnown {
		return
	}
	isReplaced := routesTo(state, replica) && r.isReplaced(ctx, state, replica)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state != state {
		return
	}
	if r.isOutdated = isReplaced; isReplaced {
		r.unreached = replica
	} else {
		r.unreached = ""
	}
}

func (r *Readiness) currentState() *edgestate.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

// MarkStale records that the node may have missed changes to its state. The mark ends with the next call
// of Follow, or after catchUpTimeout.
func (r *Readiness) MarkStale() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.staleUntil = r.now().Add(catchUpTimeout)
}

// serve answers a request for readyPath and returns true. For any other request it returns false.
func (r *Readiness) serve(w http.ResponseWriter, request *http.Request) bool {
	// HAProxy sends OPTIONS unless its check names a method.
	isCheck := request.Method == http.MethodGet || request.Method == http.MethodHead ||
		request.Method == http.MethodOptions
	if request.URL.Path != readyPath || !isCheck {
		return false
	}
	w.Header().Set("Cache-Control", "no-store")
	if request.Header.Get(replicaHeader) != "" {
		w.WriteHeader(answerPeer(r.currentState(), request.Header))
		return true
	}
	r.requestProbes()
	if r.isReady(hostName(request.Host)) {
		w.WriteHeader(http.StatusOK)
	} else {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	return true
}

func (r *Readiness) isReady(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.verdictLocked().isReady(host, r.isOutdated || r.now().Before(r.staleUntil))
}

func (r *Readiness) verdictLocked() *readyVerdict {
	if r.verdict == nil {
		r.verdict = newReadyVerdict(r.state, r.silent)
	}
	return r.verdict
}

// requestProbes starts or prolongs the probes.
func (r *Readiness) requestProbes() {
	r.wanted.Store(r.now().UnixNano())
	wait.Wake(r.wake)
}

// run probes the other nodes on demand until ctx ends.
func (r *Readiness) run(ctx context.Context) {
	for r.probe != nil {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		for r.needsProbes() {
			r.probeNodes(ctx)
			r.checkOutdated(ctx)
			if !wait.Sleep(ctx, peerProbeInterval) {
				return
			}
		}
		r.setSilent(nil)
	}
}

// needsProbes reports whether probes were requested recently, or a service is out of reach. In that case, a
// load balancer that asks rarely still gets a current answer.
func (r *Readiness) needsProbes() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now().Sub(time.Unix(0, r.wanted.Load())) < peerProbeTimeout || r.verdictLocked().lacksService
}

func (r *Readiness) probeNodes(ctx context.Context) {
	state := r.currentState()
	silent := r.probe(ctx, state)
	if len(silent) > 0 {
		r.eject(state, silent)
	}
	r.setSilent(silent)
}

func (r *Readiness) setSilent(silent map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !maps.Equal(r.silent, silent) {
		r.silent = silent
		r.verdict = nil
	}
}

// ejectSilent ejects the ready replicas on the silent nodes. A node that stays ready with its remaining replicas
// would otherwise delay requests by dialTimeout, because pool.failed ejects at most half of a pool.
func (s *Server) ejectSilent(state *edgestate.State, silent map[string]bool) {
	until := s.options.Now().Add(silentEjection).UnixNano()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range state.Routes {
		for _, replica := range state.Routes[i].Backends {
			b := s.backends[backendKey{replica.Replica, replica.Address, replica.HTTPS}]
			if b != nil && replica.Ready && silent[replica.Node] {
				b.ejectedUntil.Store(until)
			}
		}
	}
}
