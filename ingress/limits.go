package ingress

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The ingress limits the size of request headers and the number of concurrent connections and
// requests, both in total and per client. This also bounds its memory use. Clients get status 431
// for an oversized header, 503 at the total limit and 429 at the per-client limit.

const (
	// defaultHeader is the default of Options.MaxHeader.
	defaultHeader = 64 << 10
	// defaultConnections is the default of Options.Connections.
	defaultConnections = 16_384
	// excessDivisor limits the connections that are accepted over the limit only to receive an
	// error response. Their maximum is Options.Connections/excessDivisor. Further connections are
	// closed immediately.
	excessDivisor = 16
	// limitLogInterval is the minimum time between two warnings about refused clients.
	limitLogInterval = time.Minute
)

// clientCounter counts open connections or requests, in total and per client.
type clientCounter struct {
	maxTotal, maxPerClient int

	mu       sync.Mutex // guards the fields below
	total    int
	byClient map[netip.Addr]int
}

func newClientCounter(all, each int) *clientCounter {
	return &clientCounter{maxTotal: all, maxPerClient: each, byClient: map[netip.Addr]int{}}
}

// enter increments the counts for client. It returns 429 if the client is over its limit, 503 if
// the total is over the limit, and 0 otherwise. The caller must call leave in every case.
func (c *clientCounter) enter(client netip.Addr) (status int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total++
	c.byClient[client]++
	switch {
	case client.IsValid() && c.byClient[client] > c.maxPerClient:
		return http.StatusTooManyRequests
	case c.total > c.maxTotal:
		return http.StatusServiceUnavailable
	}
	return 0
}

// leave undoes enter.
func (c *clientCounter) leave(client netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total--
	if c.byClient[client]--; c.byClient[client] == 0 {
		delete(c.byClient, client)
	}
}

// count returns the total.
func (c *clientCounter) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// clientKey returns the address under which a client is counted. IPv6 clients are grouped by /64. A
// trusted proxy serves many clients, so it is counted under the zero Addr, which has no per-client
// limit.
func clientKey(address netip.Addr, trusted []netip.Prefix) netip.Addr {
	address = address.Unmap().WithZone("")
	if !address.IsValid() || slices.ContainsFunc(trusted, func(p netip.Prefix) bool { return p.Contains(address) }) {
		return netip.Addr{}
	}
	if address.Is6() {
		return netip.PrefixFrom(address, 64).Masked().Addr()
	}
	return address
}

// limits enforces a Server's connection and request limits.
type limits struct {
	server                *Server
	connections, requests *clientCounter

	mu         sync.Mutex             // guards the fields below
	excess     map[netip.AddrPort]int // connections over the limits, with the status to send
	open       map[connectionKey]*net.TCPConn
	lastLogged time.Time
}

// connectionKey identifies a client's TCP connection.
type connectionKey struct{ local, remote netip.AddrPort }

func newLimits(s *Server) *limits {
	o := &s.options
	return &limits{
		server: s, excess: map[netip.AddrPort]int{}, open: map[connectionKey]*net.TCPConn{},
		connections: newClientCounter(o.Connections, o.ConnectionsPerClient), requests: newClientCounter(o.Connections, o.ConnectionsPerClient),
	}
}

// countedConn is a connection that counts against the limits until it is closed.
type countedConn struct {
	*net.TCPConn
	client  net.Addr
	release func()
}

// RemoteAddr implements net.Conn. It returns the address from the PROXY header, if there was one.
func (p *countedConn) RemoteAddr() net.Addr { return p.client }

// Close implements net.Conn.
func (p *countedConn) Close() error {
	p.release()
	return p.TCPConn.Close()
}

// admit counts conn until it is closed. If there are too many connections even to send an error
// response, it closes conn and returns nil.
func (l *limits) admit(conn net.Conn) net.Conn { return l.admitFrom(conn, conn.RemoteAddr()) }

// admitFrom is like admit for a connection of the given client.
func (l *limits) admitFrom(conn net.Conn, from net.Addr) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	remote := addrPortOf(from)
	client := clientKey(remote.Addr(), l.server.table.Load().proxies)
	status := l.connections.enter(client)
	if status != 0 {
		l.logRefusal(status, remote.Addr())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if status != 0 && len(l.excess) >= max(l.connections.maxTotal/excessDivisor, 1) {
		l.connections.leave(client)
		_ = conn.Close()
		return nil
	}
	if status != 0 {
		l.excess[remote] = status
	}
	key := connectionKey{addrPortOf(tcp.LocalAddr()), remote}
	l.open[key] = tcp
	return &countedConn{tcp, from, sync.OnceFunc(func() {
		l.connections.leave(client)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.excess, remote)
		delete(l.open, key)
	})}
}

// clientLeft reports whether the client of an HTTP/1 request has closed its connection. net/http notices
// that only after the body was read, and by then a service would have received the abandoned request.
func (l *limits) clientLeft(r *http.Request) (left bool) {
	local, known := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !known || r.ProtoMajor != 1 {
		return false
	}
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value matches no connection
	l.mu.Lock()
	conn := l.open[connectionKey{addrPortOf(local), remote}]
	l.mu.Unlock()
	if conn == nil {
		return false
	}
	raw, err := conn.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			events, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			left = events > 0
		})
	}
	return left || err != nil
}

// excessStatus returns the HTTP error status for the connection from the given remote address, or 0
// if that connection is within the limits.
func (l *limits) excessStatus(remote string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.excess) == 0 {
		return 0
	}
	address, _ := netip.ParseAddrPort(remote)
	return l.excess[address]
}

// begin counts a request against the limits until the returned function is called. If the request
// exceeds a limit, begin writes the error response and returns false.
func (l *limits) begin(w http.ResponseWriter, r *http.Request) (end func(), ok bool) {
	status, client := l.excessStatus(r.RemoteAddr), clientKey(clientOf(r), l.server.table.Load().proxies)
	end = func() {}
	if status == 0 {
		if status = l.requests.enter(client); status == 0 {
			return func() { l.requests.leave(client) }, true
		}
		l.requests.leave(client)
		l.logRefusal(status, client)
	}
	if r.ProtoMajor < 3 { // HTTP/3 has no Connection header
		w.Header().Set("Connection", "close")
	}
	w.Header().Set("Retry-After", retryAfter)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	text := "too many connections or requests"
	if status == http.StatusTooManyRequests {
		text += " from your address"
	}
	_, _ = fmt.Fprintf(w, "%d: %s\n", status, text) // the client may have disconnected
	return end, false
}

func (l *limits) logRefusal(status int, client netip.Addr) {
	if l.mayLog() {
		l.server.options.Log.Warn("refusing clients: too many connections or requests; see ingress_limits in jacod.yaml", "status", status,
			"client", client.String(), "connections", l.connections.count(), "requests",
			l.requests.count(), "limit", l.connections.maxTotal, "limit_per_client", l.connections.maxPerClient)
	}
}

// mayLog limits the warnings about refused clients. It returns true at most once per limitLogInterval.
func (l *limits) mayLog() bool {
	now := l.server.options.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.lastLogged) < limitLogInterval {
		return false
	}
	l.lastLogged = now
	return true
}
