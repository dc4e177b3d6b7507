package rpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/tap"

	"github.com/jaco-sh/jaco/cluster/wait"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

const (
	// maxIngressConnections limits the gRPC connections from the ingress. Each carries up to
	// maxNonMemberStreams calls, and the ingress opens another connection when all are full.
	maxIngressConnections = 128
	// requestTimeout limits how long a connection may take to send its first bytes, and how long a
	// unary call may take to send its request.
	requestTimeout = 10 * time.Second
	// http2Preface is the start of every HTTP/2 connection. No HTTP/1 request is shorter.
	http2Preface = "PRI * HTTP/2.0"
)

// ServeIngress serves the socket to which the ingress forwards the dashboard's domain, until ctx
// ends. The ingress forwards gRPC over HTTP/2, and everything else over HTTP/1.1. ServeIngress
// answers HTTP/2 connections with the read-only methods of the Control service, which require a
// read token. It passes all other connections to the listener that it gives to servePages.
func (s *Server) ServeIngress(ctx context.Context, listener net.Listener, tokens ReadTokens, servePages func(context.Context, net.Listener) error) error {
	split := &protocolSplitter{
		calls: newHandoffListener(listener.Addr()), pages: newHandoffListener(listener.Addr()),
		slots: make(chan struct{}, maxIngressConnections),
	}
	group, groupContext := errgroup.WithContext(ctx)
	group.Go(func() error { return split.run(groupContext, listener) })
	group.Go(func() error { return servePages(groupContext, split.pages) })
	group.Go(func() error {
		return serve(groupContext, s.ingressServer(tokens), split.calls, "readers on the dashboard's domain")
	})
	return group.Wait()
}

// ingressServer returns the gRPC server for readers behind the ingress. The ingress runs as root,
// so this server must never derive permissions from the socket's peer, as the local socket does.
func (s *Server) ingressServer(tokens ReadTokens) *grpc.Server {
	guard := tokenGuard{tokens}
	server := grpc.NewServer(
		grpc.InTapHandle(limitRequestTime),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			stopRequestTimer(ctx)
			return handle(ctx, request)
		}, guard.unary),
		grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			stopRequestTimer(stream.Context())
			return handle(server, stream)
		}, guard.stream),
		grpc.MaxRecvMsgSize(maxNonMemberMessage), grpc.MaxHeaderListSize(maxNonMemberHeader), grpc.MaxConcurrentStreams(maxNonMemberStreams),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: joinTimeout}),
	)
	jacov1.RegisterControlServer(server, newReadControl(s))
	return server
}

// requestTimerKey is the context key of the timer that limitRequestTime starts.
type requestTimerKey struct{}

// limitRequestTime cancels a call that does not reach the token check within requestTimeout. gRPC
// reads a unary request before it calls interceptors, and the ingress lets gRPC calls pause
// indefinitely, so a client without a token could otherwise occupy a connection for ever.
func limitRequestTime(ctx context.Context, _ *tap.Info) (context.Context, error) {
	ctx, cancel := context.WithCancel(ctx)
	return context.WithValue(ctx, requestTimerKey{}, time.AfterFunc(requestTimeout, cancel)), nil
}

func stopRequestTimer(ctx context.Context) {
	if timer, found := ctx.Value(requestTimerKey{}).(*time.Timer); found {
		timer.Stop()
	}
}

// protocolSplitter distributes connections to two listeners by their HTTP version.
type protocolSplitter struct {
	calls, pages *handoffListener
	slots        chan struct{} // semaphore that limits the connections passed to calls
}

// run accepts connections until ctx ends, and then closes the listener and returns nil.
func (p *protocolSplitter) run(ctx context.Context, listener net.Listener) error {
	var routing sync.WaitGroup
	defer routing.Wait()
	accepting, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(accepting, func() { listener.Close() })
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			routing.Go(func() { p.route(accepting, conn) })
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", listener.Addr(), err)
		default: // for example, the process has run out of file descriptors
			wait.Sleep(ctx, minRedialBackoff)
		}
	}
}

// route passes a connection to the listener for its protocol, or closes it.
func (p *protocolSplitter) route(ctx context.Context, raw net.Conn) {
	conn := &bufferedConn{Conn: raw, reader: bufio.NewReaderSize(raw, len(http2Preface)), release: func() {}}
	peeking, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	keep := context.AfterFunc(peeking, func() { raw.Close() })
	start, err := conn.reader.Peek(len(http2Preface))
	if !keep() || err != nil {
		raw.Close()
		return
	}
	if string(start) != http2Preface {
		p.pages.deliver(ctx, conn)
		return
	}
	select {
	case p.slots <- struct{}{}:
		conn.release = sync.OnceFunc(func() { <-p.slots })
		p.calls.deliver(ctx, conn)
	default:
		raw.Close()
	}
}

// bufferedConn is a connection whose first bytes have been read into a buffer.
type bufferedConn struct {
	net.Conn
	reader  *bufio.Reader
	release func() // called by Close
}

// Read implements net.Conn.
func (c *bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// Close implements net.Conn.
func (c *bufferedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// handoffListener is a net.Listener for connections that another listener has accepted.
type handoffListener struct {
	address net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	close   sync.Once
}

func newHandoffListener(address net.Addr) *handoffListener {
	return &handoffListener{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// deliver passes a connection to Accept. It closes the connection if ctx ends first.
func (l *handoffListener) deliver(ctx context.Context, conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-ctx.Done():
		conn.Close()
	}
}

// Accept implements net.Listener.
func (l *handoffListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *handoffListener) Close() error {
	l.close.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *handoffListener) Addr() net.Addr { return l.address }
