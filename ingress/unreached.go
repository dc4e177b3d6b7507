package ingress

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// redialInterval is the time between two checks of a replica that did not accept a connection.
	redialInterval = 3 * time.Second
	// confirmAfter is the number of failed checks after which such a replica is reported.
	confirmAfter = 2
)

// unreached tracks the ready replicas to which the ingress cannot connect. A client's failed connection starts a series
// of checks, which ends when the replica accepts a connection or is no longer ready. Working replicas are not checked.
type unreached struct {
	// dial connects to a replica.
	dial func(ctx context.Context, address netip.AddrPort) (net.Conn, error)
	// ready returns the addresses of the ready replicas.
	ready func() map[netip.AddrPort]bool
	// changed is called when the result of list may have changed.
	changed func()
	wake    chan struct{} // capacity 1; signals a new entry in failures

	mu       sync.Mutex             // guards the field below
	failures map[netip.AddrPort]int // the number of failed checks
}

func newUnreached(s *Server) *unreached {
	return &unreached{
		dial: func(ctx context.Context, address netip.AddrPort) (net.Conn, error) {
			return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address.String())
		},
		ready: s.readyAddresses, changed: func() { wait.Wake(s.changed) },
		wake: make(chan struct{}, 1), failures: map[netip.AddrPort]int{},
	}
}

// suspect records that a connection to a replica has failed. The address is that of a backend.
func (u *unreached) suspect(address string) {
	at, err := netip.ParseAddrPort(address)
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, known := u.failures[at]; err == nil && !known && len(u.failures) < edgestate.MaxUnreached {
		u.failures[at] = 0
		wait.Wake(u.wake)
	}
}

// list returns the sorted addresses whose failures are confirmed.
func (u *unreached) list() (all []netip.AddrPort) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for address, count := range u.failures {
		if count >= confirmAfter {
			all = append(all, address)
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return all
}

// run checks the suspect replicas until ctx ends.
func (u *unreached) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-u.wake:
		}
		for wait.Sleep(ctx, redialInterval) && u.check(ctx) {
		}
	}
}

// check tries to connect to each suspect replica, and reports whether any suspect remains.
func (u *unreached) check(ctx context.Context) bool {
	before, ready := u.list(), u.ready()
	var checks sync.WaitGroup
	u.mu.Lock()
	for address := range u.failures {
		checks.Go(func() {
			fails := ready[address] && !u.accepts(ctx, address)
			u.mu.Lock()
			defer u.mu.Unlock()
			if u.failures[address]++; !fails {
				delete(u.failures, address)
			}
		})
	}
	u.mu.Unlock()
	checks.Wait()
	if !slices.Equal(before, u.list()) {
		u.changed()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.failures) > 0
}

func (u *unreached) accepts(ctx context.Context, address netip.AddrPort) bool {
	conn, err := u.dial(ctx, address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// readyAddresses returns the addresses of the replicas that accept new requests.
func (s *Server) readyAddresses() map[netip.AddrPort]bool {
	ready := map[netip.AddrPort]bool{}
	add := func(target *Target) {
		for _, b := range target.Backends {
			ready[b.Address] = ready[b.Address] || b.Ready && !b.Stopping
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.config.Routes {
		add(&s.config.Routes[i].Target)
	}
	for i := range s.config.Streams {
		add(&s.config.Streams[i].Target)
	}
	return ready
}
