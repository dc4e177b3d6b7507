package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// On every reload Caddy opens new listeners and closes the old ones, which resets the connections
// in their accept queues. To avoid that, this package owns the sockets and keeps them open across
// reloads. Caddy gets a socketView of each, through a custom network type.
//
// In addition, net/http does not answer a connection whose first request arrives after Shutdown was
// called. No connections are therefore passed to Caddy shortly before a reload.

// sockets holds the TCP ports that Run has open.
type sockets struct {
	host string
	// admit, if not nil, applies the connection limits. It returns nil if it closed the connection.
	admit func(net.Conn) net.Conn
	// If isProxied is not nil and returns true, admitProxied replaces admit. It may wait for data.
	isProxied    func(net.Conn) bool
	admitProxied func(net.Conn) net.Conn
	// inherited holds the sockets from the previous process. Only Run's goroutine uses it.
	inherited map[uint16]*os.File
	mu        sync.Mutex // guards the map open, and the fields of each socket that are marked so
	open      map[uint16]*socket
}

// socket is one open port.
type socket struct {
	all      *sockets
	listener net.Listener
	quit     chan struct{} // closed when the port is released
	ended    chan struct{} // closed when the accept loop has exited

	// These fields are guarded by sockets.mu.
	//   - current is the listener (socketView) that receives connections. It is nil during a
	//     reload.
	//   - before is the listener of Caddy's previous configuration, during a reload.
	//   - next is the listener of the configuration that Caddy is loading.
	//   - switched is closed and replaced whenever the field current changes.
	current, before, next *socketView
	switched              chan struct{}
}

// require opens each of the given ports that is not open yet. It returns the ports that it could
// not open, and their joined errors.
func (s *sockets) require(ctx context.Context, ports []uint16) ([]uint16, error) {
	var lost []uint16
	var errs []error
	for _, port := range ports {
		s.mu.Lock()
		_, found := s.open[port]
		s.mu.Unlock()
		if found {
			continue
		}
		var err error
		l := s.takeInherited(port)
		if l == nil {
			l, err = new(net.ListenConfig).Listen(ctx, "tcp", listenAddress(s.host, port))
		}
		if err != nil {
			lost = append(lost, port)
			errs = append(errs, fmt.Errorf("listen on port %d: %w", port, err))
			continue
		}
		opened := &socket{all: s, listener: l, quit: make(chan struct{}), ended: make(chan struct{}), switched: make(chan struct{})}
		go opened.accept() // exits when the listener is closed
		s.mu.Lock()
		s.open[port] = opened
		s.mu.Unlock()
	}
	return lost, errors.Join(errs...)
}

// closeExcept closes all open ports except the given ports.
func (s *sockets) closeExcept(ports []uint16) {
	for _, given := range s.removeExcept(ports) {
		close(given.quit)
		_ = given.listener.Close() // connections still in the accept queue are dropped
		<-given.ended              // wait without holding the lock, because socket.deliver needs the lock
	}
}

// removeExcept removes and returns all open sockets except the sockets of the given ports.
func (s *sockets) removeExcept(keep []uint16) []*socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	var given []*socket
	for port, open := range s.open {
		if !slices.Contains(keep, port) {
			delete(s.open, port)
			given = append(given, open)
		}
	}
	return given
}

// ports returns the open ports, sorted.
func (s *sockets) ports() []uint16 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.open))
}

// acceptRetryDelay is the delay after a failed Accept. The usual causes, a lack of file descriptors
// or memory, are temporary.
const acceptRetryDelay = 50 * time.Millisecond

// accept accepts connections until the port is released.
func (s *socket) accept() {
	defer close(s.ended)
	var proxied sync.WaitGroup
	defer proxied.Wait()
	for {
		conn, err := s.listener.Accept()
		if err == nil {
			if s.all.isProxied != nil && s.all.isProxied(conn) {
				proxied.Go(func() { s.admit(conn, s.all.admitProxied) })
			} else {
				s.admit(conn, s.all.admit)
			}
			continue
		}
		if errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) { // handOver sets a deadline
			return
		}
		select {
		case <-s.quit:
			return
		case <-time.After(acceptRetryDelay):
		}
	}
}

// admit delivers a connection unless check, which may be nil, closes it.
func (s *socket) admit(conn net.Conn, check func(net.Conn) net.Conn) {
	if check != nil {
		conn = check(conn)
	}
	if conn != nil {
		s.deliver(conn)
	}
}

// deliver passes a connection to the listener of Caddy's current configuration. During a reload it
// waits for the next listener. It closes the connection if the port is released first.
func (s *socket) deliver(conn net.Conn) {
	for {
		s.all.mu.Lock()
		v, turn := s.current, s.switched
		s.all.mu.Unlock()
		var ready chan net.Conn // stays nil, and so blocks, while Caddy has no current listener
		if v != nil {
			ready = v.ready
		}
		select {
		case ready <- conn:
			return
		case <-turn:
		case <-s.quit:
			_ = conn.Close()
			return
		}
	}
}

// pause stops passing connections to Caddy until resume is called.
func (s *sockets) pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, open := range s.open {
		open.before, open.next = open.current, nil
		open.switchLocked(nil)
	}
}

// resume passes connections to Caddy again. If the parameter loaded is true, the reload succeeded,
// and the new configuration's listeners receive the connections. Otherwise the previous listeners
// do.
func (s *sockets) resume(loaded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, open := range s.open {
		if loaded {
			open.switchLocked(open.next)
		} else {
			open.switchLocked(open.before)
		}
		open.before, open.next = nil, nil
	}
}

func (s *socket) switchLocked(to *socketView) {
	s.current = to
	close(s.switched)
	s.switched = make(chan struct{})
}

// socketView is the net.Listener through which one Caddy configuration uses a socket.
type socketView struct {
	socket *socket
	ready  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

// listen implements caddy.ListenerFunc.
func (s *sockets) listen(_ context.Context, _, _, port string, offset uint, _ net.ListenConfig) (any, error) {
	first, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("read port %q: %w", port, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	open := s.open[uint16(first)+uint16(offset)]
	if open == nil {
		return nil, fmt.Errorf("port %s is not open", port)
	}
	open.next = &socketView{socket: open, ready: make(chan net.Conn), closed: make(chan struct{})}
	return open.next, nil
}

// Accept implements net.Listener.
func (v *socketView) Accept() (net.Conn, error) {
	select {
	case <-v.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case conn := <-v.ready:
		return conn, nil
	case <-v.closed:
		return nil, net.ErrClosed
	case <-v.socket.ended:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The port stays open for Caddy's next configuration.
func (v *socketView) Close() error {
	v.once.Do(func() { close(v.closed) })
	return nil
}

// Addr implements net.Listener.
func (v *socketView) Addr() net.Addr { return v.socket.listener.Addr() }

// registerNetwork registers the sockets as a Caddy network with the given name. Like modules,
// networks are global to the process and cannot be unregistered.
func (s *sockets) registerNetwork(name string) {
	caddy.RegisterNetwork(name, s.listen)
	caddyhttp.RegisterNetworkHTTP3(name, "udp")
}
