package ingress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/mholt/caddy-l4/layer4"
	"github.com/pires/go-proxyproto"
)

// streamBuffer is the size of the copy buffer for connections with an idle timeout. Without an idle
// timeout, the kernel copies the data.
const streamBuffer = 32 << 10

// streamHandler proxies TCP connections. caddy-l4 provides only the listeners. The proxy of
// caddy-l4 is not used, because its upstreams are static, so every replica change would require a
// reload.
type streamHandler struct {
	server *Server
}

// CaddyModule implements caddy.Module.
func (h *streamHandler) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID:  caddy.ModuleID(namespaceStream + h.server.options.Name),
		New: func() caddy.Module { return &streamHandler{server: h.server} },
	}
}

// Handle implements layer4.NextHandler.
func (h *streamHandler) Handle(cx *layer4.Connection, _ layer4.Handler) error {
	local, _ := netip.ParseAddrPort(cx.LocalAddr().String())
	remote, err := netip.ParseAddrPort(cx.RemoteAddr().String())
	if err != nil {
		return fmt.Errorf("read client's address: %w", err)
	}
	s := h.server.table.Load().streams[local.Port()]
	if s == nil || h.server.limits.excessStatus(remote.String()) != 0 || !allowed(s.config.Allow, remote.Addr()) {
		return nil // the caller closes the connection
	}
	upstream, b, err := h.dial(cx.Context, s)
	if err != nil {
		return fmt.Errorf("reach %s of %s: %w", s.config.Service, s.config.Deployment, err)
	}
	b.active.Add(1)
	t := newTunnel(b, upstream, false, sync.OnceFunc(func() { h.server.finished(b) }))
	defer func() { _ = t.Close() }()
	if s.config.ProxyProtocol {
		if _, err := proxyproto.HeaderProxyFromAddrs(2, cx.RemoteAddr(), cx.LocalAddr()).WriteTo(upstream); err != nil {
			return fmt.Errorf("send PROXY header: %w", err)
		}
	}
	// No matcher has read from cx, so the underlying connection can be used directly.
	splice(cx.Conn, upstream, s.config.IdleTimeout)
	return nil
}

var errNoReplica = errors.New("no replica accepts connections")

// dial connects to the first backend that accepts. It waits for a replica that is being replaced.
func (h *streamHandler) dial(ctx context.Context, s *stream) (net.Conn, *backend, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	c := candidates{pool: s.pool}
	current := func() *pool {
		next := h.server.table.Load().streams[s.config.Listen]
		if next == nil || !next.config.admitsLike(&s.config.Target) || next.config.ProxyProtocol != s.config.ProxyProtocol {
			return nil
		}
		return next.pool
	}
	err := errNoReplica
	for range maxAttempts {
		b := c.pool.choose(h.server.options.Now(), c.tried)
		if b == nil && h.server.holder.await(ctx, &c, current) {
			b = c.pool.choose(h.server.options.Now(), c.tried)
		}
		if b == nil {
			break
		}
		c.tried = append(c.tried, b)
		conn, dialErr := dialer.DialContext(ctx, "tcp", b.address)
		if dialErr == nil {
			b.succeeded()
			return conn, b, nil
		}
		err = dialErr
		h.server.unreached.suspect(b.address)
		c.pool.failed(b, h.server.options.Now())
		labels := Labels{Deployment: s.config.Deployment, Service: s.config.Service}
		h.server.options.Metrics.UpstreamError(labels, b.replica)
	}
	return nil, nil, err
}

// splice copies data in both directions. It returns when both sides have closed their write half,
// when either side fails, or when the idle timeout expires. An idle timeout of 0 means no timeout.
func splice(client, upstream net.Conn, idle time.Duration) {
	var last atomic.Int64 // time of the last activity, in Unix nanoseconds
	last.Store(time.Now().UnixNano())
	one := func(to, from net.Conn) error {
		var err error
		if idle > 0 {
			err = copyIdle(to, from, idle, &last)
		} else {
			_, err = io.Copy(to, from)
		}
		if half, ok := to.(interface{ CloseWrite() error }); ok && err == nil {
			return half.CloseWrite()
		}
		return errors.Join(err, net.ErrClosed)
	}
	ended := make(chan error, 2)
	go func() { ended <- one(upstream, client) }()
	go func() { ended <- one(client, upstream) }()
	if err := <-ended; err != nil {
		_ = client.Close() // stops the other direction
		_ = upstream.Close()
	}
	<-ended //nolint:errcheck // only the first result matters
}

// copyIdle copies data from one connection to the other until EOF. It also stops when no data has
// moved in either direction for the idle timeout.
func copyIdle(to, from net.Conn, idle time.Duration, last *atomic.Int64) error {
	buffer := make([]byte, streamBuffer)
	for {
		if err := from.SetReadDeadline(time.Unix(0, last.Load()).Add(idle)); err != nil {
			return err
		}
		n, err := from.Read(buffer)
		if n > 0 {
			last.Store(time.Now().UnixNano())
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded) && time.Since(time.Unix(0, last.Load())) < idle:
		default:
			return err
		}
	}
}

var _ layer4.NextHandler = (*streamHandler)(nil)
