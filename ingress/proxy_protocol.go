package ingress

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/pires/go-proxyproto"
)

const (
	// proxyHeaderTimeout limits how long a load balancer may take to send the PROXY header.
	proxyHeaderTimeout = 5 * time.Second
	// A header of version 1 is a line of 15 to 107 bytes. A header of version 2 has a fixed part, which
	// ends with the length of the rest.
	minProxyLine, maxProxyLine = 15, 107
	proxyFixedPart             = 16
)

// sendsProxyHeader reports whether a connection is from one of Config.ProxyProtocolFrom.
func (s *Server) sendsProxyHeader(conn net.Conn) bool {
	balancers := s.table.Load().balancers
	return len(balancers) > 0 && allowed(balancers, addrPortOf(conn.RemoteAddr()).Addr())
}

// admitProxied reads a connection's PROXY header, and applies the limits to the client that the header
// names. It closes the connection and returns nil if the header is missing: the load balancer would
// otherwise pass on a header that its client has forged.
func (s *Server) admitProxied(conn net.Conn) net.Conn {
	_ = conn.SetReadDeadline(time.Now().Add(proxyHeaderTimeout)) // fails only if the read fails too
	client, err := readProxyHeader(conn)
	if err != nil {
		if !errors.Is(err, io.EOF) && s.limits.mayLog() { // a health check that only connects gives io.EOF
			s.options.Log.Warn("closing connections without a valid PROXY header; enable the PROXY protocol at the load balancer, "+
				"or remove its address from ingress.proxy_protocol_from in cluster.yaml", "from", conn.RemoteAddr().String(), "error", err)
		}
		_ = conn.Close()
		return nil
	}
	_ = conn.SetReadDeadline(time.Time{})
	if client == nil {
		client = conn.RemoteAddr()
	}
	return s.limits.admitFrom(conn, client)
}

// readProxyHeader reads a PROXY header of either version, and returns the client's address. The address
// is nil for the load balancer's own connections. It reads no byte after the header, so that the kernel
// can copy the rest of a TCP route's connection.
func readProxyHeader(r io.Reader) (net.Addr, error) {
	var raw bytes.Buffer
	read := func(n int) error {
		_, err := io.CopyN(&raw, r, int64(n))
		if errors.Is(err, io.EOF) && raw.Len() > 0 {
			return io.ErrUnexpectedEOF
		}
		return err
	}
	err := read(minProxyLine)
	switch {
	case err != nil:
	case bytes.HasPrefix(raw.Bytes(), proxyproto.SIGV1):
		for err == nil && raw.Len() < maxProxyLine && !bytes.HasSuffix(raw.Bytes(), []byte("\n")) {
			err = read(1)
		}
	case bytes.HasPrefix(raw.Bytes(), proxyproto.SIGV2):
		if err = read(proxyFixedPart - minProxyLine); err == nil {
			err = read(int(binary.BigEndian.Uint16(raw.Bytes()[proxyFixedPart-2:])))
		}
	default:
		err = proxyproto.ErrNoProxyProtocol
	}
	if err != nil {
		return nil, err
	}
	header, err := proxyproto.Read(bufio.NewReader(&raw))
	if err != nil {
		return nil, fmt.Errorf("parse the header: %w", err)
	}
	if client, _, isTCP := header.TCPAddrs(); isTCP && header.Command.IsProxy() {
		return client, nil
	}
	return nil, nil
}

func addrPortOf(address net.Addr) netip.AddrPort {
	parsed, _ := netip.ParseAddrPort(address.String()) // the zero AddrPort matches no prefix
	return parsed
}
