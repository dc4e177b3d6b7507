package rpc

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// handshakeTimeout limits how long a silent or slow client can hold a connection before it has
	// completed the handshake.
	handshakeTimeout = 5 * time.Second
	// maxHandshakes limits concurrent handshakes, in addition to one per member (see ExpectMembers).
	// At the limit, a new connection evicts the oldest handshake. A legitimate handshake takes
	// milliseconds, so the oldest is unlikely to be a member's.
	maxHandshakes = 64
	// maxWaiting is how many connections of a protocol may wait for Accept.
	maxWaiting = 64
	// maxJoining limits the open connections for joining or certificate renewal. maxReading limits
	// the open connections of remote readers. Further connections are rejected. The raft and gRPC
	// connections of members do not count toward these limits.
	maxJoining = 16
	maxReading = 64
	unlimited  = 0
	// acceptRetryDelay is the delay after a temporary Accept error, such as too many open files.
	acceptRetryDelay = 100 * time.Millisecond
)

// ErrListen is returned when the control port cannot be opened.
var ErrListen = errors.New("cannot open the control port")

// Listener is the control port. It performs the TLS handshake of each connection, and passes the
// connection to the net.Listener for the negotiated ALPN protocol.
type Listener struct {
	port   net.Listener
	config *tls.Config
	logger *slog.Logger
	raft   *protocolListener
	grpc   *protocolListener
	join   *protocolListener
	read   *protocolListener

	handshakeTimeout time.Duration // equals the constant handshakeTimeout, unless a test changes it

	mu         sync.Mutex             // guards the fields below
	handshakes *list.List             // of net.Conn, oldest first
	members    map[*tls.Conn]struct{} // open connections of members
	expected   int                    // see ExpectMembers
	closed     bool
}

// Listen opens the control port on address (host:port). Connections are not accepted until Run is
// called. Errors wrap ErrListen and include advice.
func Listen(ctx context.Context, address string, config *tls.Config, logger *slog.Logger) (*Listener, error) {
	port, err := OpenPort(ctx, address, nil)
	if err != nil {
		return nil, err
	}
	return NewListener(port, config, logger), nil
}

// OpenPort opens the TCP port for NewListener with the given listen function, or with a default
// net.ListenConfig if that function is nil. It returns the same errors as Listen.
func OpenPort(ctx context.Context, address string, listen func(context.Context, string) (net.Listener, error)) (net.Listener, error) {
	if listen == nil {
		listen = func(ctx context.Context, address string) (net.Listener, error) {
			return new(net.ListenConfig).Listen(ctx, "tcp", address)
		}
	}
	port, err := listen(ctx, address)
	if err != nil {
		return nil, explainListen(address, err)
	}
	return port, nil
}

// NewListener returns a Listener for a port that is already open.
func NewListener(port net.Listener, config *tls.Config, logger *slog.Logger) *Listener {
	return &Listener{
		port:       port,
		config:     config,
		logger:     logger,
		raft:       newProtocolListener(port.Addr(), unlimited),
		grpc:       newProtocolListener(port.Addr(), unlimited),
		join:       newProtocolListener(port.Addr(), maxJoining),
		read:       newProtocolListener(port.Addr(), maxReading),
		handshakes: list.New(),
		members:    map[*tls.Conn]struct{}{},

		handshakeTimeout: handshakeTimeout,
	}
}

func explainListen(address string, err error) error {
	advice := "check the address in jacod.yaml"
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		advice = "another process listens there (ss -ltnp shows which): stop it, or set another port in jacod.yaml"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		advice = "this machine has no such address: set a local address in jacod.yaml"
	case errors.Is(err, fs.ErrPermission):
		advice = "this port needs root: set a port above 1023 in jacod.yaml"
	}
	return fmt.Errorf("%w %s: %w: %s", ErrListen, address, err, advice)
}

// Addr returns the port's address.
func (l *Listener) Addr() net.Addr { return l.port.Addr() }

// Raft returns the listener for raft connections. Closing it does not affect the other protocols.
func (l *Listener) Raft() net.Listener { return l.raft }

// GRPC returns the listener for members' gRPC connections. Serve it with HandshakenCredentials.
func (l *Listener) GRPC() net.Listener { return l.grpc }

// Join returns the listener for nodes that join or renew their certificate. Its clients have not
// been authenticated.
func (l *Listener) Join() net.Listener { return l.join }

// Read returns the listener for remote readers. Their tokens have not been checked.
func (l *Listener) Read() net.Listener { return l.read }

// Recheck closes the connections of nodes that are no longer members. Call it after a node is
// removed, because the Listener otherwise verifies a connection only when it is established.
func (l *Listener) Recheck() {
	l.mu.Lock()
	open := slices.Collect(maps.Keys(l.members))
	l.mu.Unlock()
	for _, conn := range open {
		l.recheck(conn)
	}
}

// recheck closes conn if its node is no longer a member.
func (l *Listener) recheck(conn *tls.Conn) {
	state := conn.ConnectionState()
	if err := l.config.VerifyConnection(state); err != nil {
		l.logger.Warn("control port closed the connection of a node that is no longer a member",
			"remote", conn.RemoteAddr().String(), "node", identity.PeerNode(state), "error", err)
		conn.NetConn().Close()
	}
}

// Run accepts connections until ctx ends, and then returns nil. When it returns, the port is closed
// and all handshakes have ended. Connections that a server has already accepted stay open.
func (l *Listener) Run(ctx context.Context) error {
	var handshakes sync.WaitGroup
	closed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(closed)
		_ = l.Close()
	})
	defer handshakes.Wait()
	defer func() {
		_ = l.Close()
		if !stop() {
			<-closed // wait for the concurrent Close, which may still be closing the port
		}
	}()
	for {
		conn, err := l.port.Accept()
		switch {
		case err == nil:
		case ctx.Err() != nil || l.isClosed():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("control port: %w", err)
		default:
			l.logger.Warn("control port cannot accept connections; retrying", "error", err)
			if !wait.Sleep(ctx, acceptRetryDelay) {
				return nil
			}
			continue
		}
		forget, ok := l.trackHandshake(conn)
		if !ok {
			conn.Close()
			return nil
		}
		handshakes.Go(func() {
			defer forget()
			l.handshake(ctx, conn, forget)
		})
	}
}

// Close closes the port, aborts running handshakes and closes connections that wait for Accept.
func (l *Listener) Close() error {
	l.mu.Lock()
	l.closed = true
	for e := l.handshakes.Front(); e != nil; e = e.Next() {
		closeConn(e)
	}
	l.mu.Unlock()
	err := errors.Join(l.raft.Close(), l.grpc.Close(), l.join.Close(), l.read.Close())
	if portErr := l.port.Close(); !errors.Is(portErr, net.ErrClosed) {
		err = errors.Join(err, portErr)
	}
	return err
}

func (l *Listener) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// ExpectMembers sets the number of members, and allows as many more concurrent handshakes. All
// members connect to a new leader at the same moment.
func (l *Listener) ExpectMembers(count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expected = count
}

// trackHandshake registers a new handshake. If too many are already running, it aborts the
// oldest. The caller must call the returned function when the handshake ends. The boolean is false
// if the Listener is closed.
func (l *Listener) trackHandshake(conn net.Conn) (forget func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, false
	}
	if l.handshakes.Len() >= maxHandshakes+l.expected {
		oldest := l.handshakes.Front()
		closeConn(oldest)
		l.handshakes.Remove(oldest)
	}
	e := l.handshakes.PushBack(conn)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.handshakes.Remove(e) // a no-op if e was already removed
	}, true
}

// closeConn closes the connection that e holds.
func closeConn(e *list.Element) {
	if conn, ok := e.Value.(net.Conn); ok {
		conn.Close()
	}
}

// handshake performs the TLS handshake and passes the connection to the listener for its protocol.
// Before passing it on, handshake calls the function forget, so that Listener.Close no longer
// aborts the connection as a running handshake.
func (l *Listener) handshake(ctx context.Context, accepted net.Conn, forget func()) {
	ctx, cancel := context.WithTimeout(ctx, l.handshakeTimeout)
	defer cancel()
	raw := &trackedConn{Conn: accepted}
	conn := tls.Server(raw, l.config)
	remote := raw.RemoteAddr().String()
	if err := conn.HandshakeContext(ctx); err != nil {
		accepted.Close()
		// Logging a warning is safe here: only a client with a certificate from this cluster's CA
		// can cause this error, so outsiders cannot flood the log.
		if errors.Is(err, identity.ErrNotMember) {
			l.logger.Warn("control port refused a node", "remote", remote, "error", err)
			return
		}
		l.logger.Debug("control port refused a connection", "remote", remote, "error", err)
		return
	}
	state := conn.ConnectionState()
	var to *protocolListener
	switch state.NegotiatedProtocol {
	case identity.ProtocolRaft, identity.ProtocolRaftUpgrade():
		to = l.raft
	case identity.ProtocolGRPC:
		to = l.grpc
	case identity.ProtocolJoin:
		to = l.join
	case identity.ProtocolRead:
		to = l.read
	default:
		l.logger.Debug("control port refused a connection without a protocol", "remote", remote, "node", identity.PeerNode(state))
		accepted.Close()
		return
	}
	forget()
	release, ok := to.reserve()
	if !ok {
		l.logger.Warn("control port refused a non-member: too many connections", "remote", remote, "protocol", state.NegotiatedProtocol)
		accepted.Close()
		return
	}
	if identity.PeerNode(state) != "" {
		release = l.trackMember(conn, release)
	}
	raw.onClose(release)
	if identity.PeerNode(state) != "" {
		l.recheck(conn) // Recheck may have run before conn was tracked
	}
	if !to.offer(conn) {
		l.logger.Debug("control port dropped a connection: its protocol is closed or overloaded", "remote", remote, "protocol", state.NegotiatedProtocol)
		_ = raw.Close() // frees the connection's slot
	}
}

// trackMember tracks a member's connection for Recheck. The returned function stops tracking the
// connection and then calls the given release function.
func (l *Listener) trackMember(conn *tls.Conn, release func()) func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.members[conn] = struct{}{}
	return func() {
		l.mu.Lock()
		delete(l.members, conn)
		l.mu.Unlock()
		release()
	}
}

// trackedConn is a connection that runs a callback when it is closed.
type trackedConn struct {
	net.Conn

	mu     sync.Mutex // guards the fields below
	closed bool
	then   func()
}

// onClose registers a callback that runs once when the connection is closed. If the connection is
// already closed, the callback runs immediately.
func (c *trackedConn) onClose(then func()) {
	c.mu.Lock()
	closed := c.closed
	if !closed {
		c.then = then
	}
	c.mu.Unlock()
	if closed {
		then()
	}
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.mu.Lock()
	then := c.then
	c.closed, c.then = true, nil
	c.mu.Unlock()
	if then != nil {
		then()
	}
	return c.Conn.Close()
}

// protocolListener is a listener for the connections of one protocol.
type protocolListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	slots  chan struct{} // semaphore for open connections; nil if unlimited
}

var _ net.Listener = (*protocolListener)(nil)

// newProtocolListener returns a listener that allows at most limit open connections.
func newProtocolListener(addr net.Addr, limit int) *protocolListener {
	b := &protocolListener{addr: addr, conns: make(chan net.Conn, maxWaiting), closed: make(chan struct{})}
	if limit != unlimited {
		b.slots = make(chan struct{}, limit)
	}
	return b
}

// reserve counts one connection against the listener's limit, until the returned function is
// called. The boolean is false if the limit is reached.
func (b *protocolListener) reserve() (release func(), ok bool) {
	if b.slots == nil {
		return func() {}, true
	}
	select {
	case b.slots <- struct{}{}:
		return func() { <-b.slots }, true
	default:
		return nil, false
	}
}

// offer queues conn for Accept. It returns false if the listener is closed or the queue is full.
func (b *protocolListener) offer(conn net.Conn) bool {
	select {
	case <-b.closed:
		return false
	default:
	}
	select {
	case b.conns <- conn:
	default:
		return false
	}
	select {
	case <-b.closed: // Close may have drained the queue before conn was added
		b.drain()
	default:
	}
	return true
}

// Accept implements net.Listener.
func (b *protocolListener) Accept() (net.Conn, error) {
	select {
	case <-b.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case conn := <-b.conns:
		return conn, nil
	case <-b.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (b *protocolListener) Close() error {
	b.once.Do(func() { close(b.closed) })
	b.drain()
	return nil
}

// drain closes the connections that wait for Accept.
func (b *protocolListener) drain() {
	for {
		select {
		case conn := <-b.conns:
			conn.Close()
		default:
			return
		}
	}
}

// Addr implements net.Listener.
func (b *protocolListener) Addr() net.Addr { return b.addr }

// Dialer returns the dial function for raft. The function config must return the TLS configuration
// for the node at an address, pinned to that node's name.
func Dialer(config func(address string) (*tls.Config, error), dial Dial) func(ctx context.Context, address string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := config(address)
		if err != nil {
			return nil, fmt.Errorf("dial node at %s: %w", address, err)
		}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		raw, err := dial.orNet()(ctx, "tcp", address)
		if err != nil {
			return nil, fmt.Errorf("dial node at %s: %w", address, err)
		}
		conn := tls.Client(raw, c)
		if err := conn.HandshakeContext(ctx); err != nil {
			return nil, errors.Join(fmt.Errorf("dial node at %s: %w", address, err), raw.Close())
		}
		return conn, nil
	}
}
