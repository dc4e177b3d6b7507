package ingress

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

const (
	// dialTimeout limits how long a replica may take to accept a connection. It allows for a lost
	// SYN to be retransmitted.
	dialTimeout = 2 * time.Second
	// handshakeTimeout limits the TLS handshake with a replica.
	handshakeTimeout = 5 * time.Second
	// idleConnections is the maximum number of idle connections to one backend.
	idleConnections = 64
	// idleTimeout is how long an idle connection is kept. A request fails if the service closes the
	// connection just as the request is sent, and a POST cannot be retried. The ingress must
	// therefore close first. gunicorn closes after 2 s, and Node.js, uvicorn and Apache after 5 s.
	// Most servers accept no setting below 1 s.
	idleTimeout = 500 * time.Millisecond
)

// connectionPools holds the connections to one backend. Backends do not share connections, because a
// new replica may get the address of a replica that disappeared without closing its connections.
type connectionPools struct {
	http1 *http.Transport
	http2 *http.Transport // for gRPC
	// singleUse sends each request on a new schemeRemover connection.
	singleUse *http.Transport
}

// connectionsTo returns a backend's connection pools, and creates them on first use.
func (s *Server) connectionsTo(b *backend) *connectionPools {
	for {
		if pools := b.connections.Load(); pools != nil {
			return pools
		}
		pools := &connectionPools{
			http1: newHTTPTransport(s.dialer(b, "http/1.1")),
			http2: newHTTPTransport(s.dialer(b, "h2")),
			singleUse: newHTTPTransport(func(ctx context.Context, network, host string) (net.Conn, error) {
				conn, err := s.dialer(b, "http/1.1")(ctx, network, host)
				if err != nil {
					return nil, err
				}
				return &schemeRemover{Conn: conn}, nil
			}),
		}
		pools.http2.Protocols = new(http.Protocols)
		pools.http2.Protocols.SetHTTP2(true)
		pools.http2.Protocols.SetUnencryptedHTTP2(true)
		pools.singleUse.DisableKeepAlives = true
		b.connections.CompareAndSwap(nil, pools)
	}
}

// disconnect closes a backend's idle connections. Requests in flight continue, but their connections
// are not used again.
func (b *backend) disconnect() {
	if pools := b.connections.Swap(nil); pools != nil {
		pools.http1.CloseIdleConnections()
		pools.http2.CloseIdleConnections()
	}
}

type dialFunc = func(ctx context.Context, network, host string) (net.Conn, error)

func newHTTPTransport(dial dialFunc) *http.Transport {
	return &http.Transport{
		DialContext: dial, DialTLSContext: dial, DisableCompression: true,
		MaxIdleConnsPerHost: idleConnections, IdleConnTimeout: idleTimeout,
		MaxResponseHeaderBytes: 1 << 20,
	}
}

// dialer returns a function that connects to a backend. For an HTTPS backend, the function offers
// the given ALPN protocol and sends the host of the request's URL as the server name. Its errors are
// dial errors, so Caddy tries the next replica.
func (s *Server) dialer(b *backend, protocol string) dialFunc {
	network, address := "tcp", b.address
	switch address {
	case dashboardAddress.String():
		network, address = "unix", s.options.Dashboard
	case trustedDashboardAddress.String():
		network, address = "unix", s.options.TrustedDashboard
	}
	return func(ctx context.Context, _, host string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
		if err != nil && network == "tcp" {
			s.unreached.suspect(address)
			s.readiness.suspect(b.replica)
		}
		if err == nil && b.https {
			conn, err = startTLS(ctx, conn, hostName(host), protocol)
		}
		if err != nil {
			return nil, reverseproxy.NewDialError(err)
		}
		return conn, nil
	}
}

// startTLS performs the TLS handshake with a replica, and closes conn if the handshake fails. It
// does not verify the certificate, which is usually self-signed. The cluster has assigned the
// replica's address, and WireGuard authenticates the replica's node.
func startTLS(ctx context.Context, conn net.Conn, serverName, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secure := tls.Client(conn, &tls.Config{ServerName: serverName, NextProtos: []string{protocol}, InsecureSkipVerify: true})
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, fmt.Errorf("TLS handshake with %s for a route with scheme: https: %w", conn.RemoteAddr(), err)
	}
	return secure, nil
}

// schemeRemover is a connection for one HTTP/1.1 request whose URL.Opaque starts with "//". net/http
// writes such a request as "GET http://a|b", and schemeRemover changes that to "GET //a|b".
type schemeRemover struct {
	net.Conn
	removed bool
}

// Write implements net.Conn. net/http buffers its writes, so the first write includes the scheme.
func (c *schemeRemover) Write(p []byte) (int, error) {
	if c.removed {
		return c.Conn.Write(p)
	}
	c.removed = true
	method, rest, _ := bytes.Cut(p, []byte(" "))
	_, rest, _ = bytes.Cut(rest, []byte(":"))
	if _, err := c.Conn.Write(bytes.Join([][]byte{method, rest}, []byte(" "))); err != nil {
		return 0, err
	}
	return len(p), nil
}
