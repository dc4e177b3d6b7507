package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/jaco-sh/jaco/cluster"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// internetTimeout limits a connection attempt and the response to a ping, for a client that
// connects through the ingress.
const internetTimeout = 15 * time.Second

// IsURL reports whether server names the dashboard's domain instead of a control port.
func IsURL(server string) bool { return strings.Contains(server, "://") }

// CheckReadServer returns an error that wraps cluster.ErrInvalid unless server is a list of host:port, or
// https://domain[:port].
func CheckReadServer(server string) error {
	if !IsURL(server) {
		for address := range strings.SplitSeq(server, ",") {
			if err := CheckServer(address); err != nil {
				return err
			}
		}
		return nil
	}
	_, err := ingressAddress(server)
	return err
}

// ingressAddress converts the URL of the dashboard to host:port.
func ingressAddress(server string) (string, error) {
	u, err := url.Parse(server)
	if err == nil && u.Scheme == "https" && u.Hostname() != "" && u.User == nil && strings.TrimSuffix(server, "/") == "https://"+u.Host {
		port := cmp.Or(u.Port(), "443")
		if n, err := strconv.ParseUint(port, 10, 16); err == nil && n > 0 {
			return net.JoinHostPort(u.Hostname(), port), nil
		}
	}
	// The message omits the URL, which may contain a password.
	return "", fmt.Errorf("%w: the server's URL must be https://DOMAIN or https://DOMAIN:PORT, with the dashboard's domain", cluster.ErrInvalid)
}

// dialIngress returns a client that reaches a node through the ingress, on the dashboard's domain.
func dialIngress(server string, token Token, clock func() time.Time) (*Client, error) {
	address, err := ingressAddress(server)
	if err != nil {
		return nil, err
	}
	roots, err := systemRoots()
	if err != nil {
		return nil, err
	}
	secure := &webCredentials{TransportCredentials: credentials.NewTLS(&tls.Config{RootCAs: roots, Time: clock, MinVersion: tls.VersionTLS12})}
	// The passthrough resolver leaves the name to net.Dial, which looks it up for every attempt
	// and tries all its addresses.
	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(secure), grpc.WithPerRPCCredentials(bearer{token.ID, token.Secret}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: minRedialBackoff, Multiplier: 2, Jitter: 0.2, MaxDelay: maxRedialBackoff},
			MinConnectTimeout: internetTimeout,
		}),
		// The pings also keep a silent watch alive in load balancers and NAT gateways.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: internetTimeout}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)), grpc.WithDisableServiceConfig())
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", server, err)
	}
	return &Client{
		closer: conn, api: jacov1.NewControlClient(conn),
		explain: func(err error) error { return explainIngress(server, secure.untrusted.Load(), err) },
	}, nil
}

// systemRoots returns the system's CAs and the CAs in $SSL_CERT_FILE. crypto/x509 ignores that
// variable on macOS and Windows, and ignores an unreadable file everywhere.
func systemRoots() (*x509.CertPool, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, fmt.Errorf("load the system's CA certificates: %w", err)
	}
	if file := os.Getenv("SSL_CERT_FILE"); file != "" {
		data, err := os.ReadFile(file) //nolint:gosec // the user names the file
		if err != nil {
			return nil, fmt.Errorf("SSL_CERT_FILE: %w", err)
		}
		if !roots.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("SSL_CERT_FILE: %s contains no PEM certificate", file)
		}
	}
	return roots, nil
}

// webCredentials records whether the last TLS handshake failed to verify the server's certificate.
// gRPC reports that failure only as text.
type webCredentials struct {
	credentials.TransportCredentials
	untrusted atomic.Pointer[tls.CertificateVerificationError]
}

// ClientHandshake implements credentials.TransportCredentials.
func (c *webCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	untrusted, _ := errors.AsType[*tls.CertificateVerificationError](err)
	c.untrusted.Store(untrusted)
	return conn, info, err
}

// explainIngress converts a gRPC status to a readable error. A status without a reason may come
// from the ingress, in which case gRPC has derived its code from the HTTP status.
func explainIngress(server string, untrusted *tls.CertificateVerificationError, err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	if refused := fromReason(s); refused != nil {
		if errors.Is(refused, ErrNotFound) {
			return refused
		}
		return fmt.Errorf("%s refused: %w", server, refused)
	}
	switch code := s.Code(); {
	case code == codes.Unavailable && untrusted != nil:
		return fmt.Errorf("%s: %w; if a private CA issued the certificate, set SSL_CERT_FILE to a file with the CA's certificate", server, untrusted)
	case code == codes.Unavailable, code == codes.Internal: // gRPC reports a reset stream as Internal
		return fmt.Errorf("%s: %w: check that this is the dashboard's domain, and that jacod is running and up to date on the ingress nodes (%s)",
			server, ErrUnreachable, s.Message())
	case code == codes.PermissionDenied:
		return fmt.Errorf("%s: %w", server, forbidden("add this machine's address to dashboard.allow in cluster.yaml"))
	case code == codes.Unimplemented:
		return fmt.Errorf("%s: %w", server, forbidden("this is not the dashboard's domain, or a read token does not permit this command (%s)", s.Message()))
	case code == codes.Canceled:
		return context.Canceled
	case code == codes.DeadlineExceeded:
		return fmt.Errorf("%s: %w in time: %w", server, ErrUnreachable, context.DeadlineExceeded)
	}
	return fmt.Errorf("%s: %s", server, s.Message())
}
