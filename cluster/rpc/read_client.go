package rpc

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/wait"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// DialServer returns a client that uses a read token to access any member's control port
// (host:port), or the dashboard's domain (https://domain). Given several control ports that are separated by
// commas, it uses the first that answers. It connects on the first call. The member
// rejects methods that change the cluster. The client uses clock to verify certificates.
func DialServer(server string, token Token, clock func() time.Time) (*Client, error) {
	if err := CheckReadServer(server); err != nil {
		return nil, err
	}
	if err := token.WantKind(cluster.TokenRead); err != nil {
		return nil, err
	}
	if IsURL(server) {
		return dialIngress(server, token, clock)
	}
	config := identity.StrangerConfig(token.Authority, identity.ProtocolRead, clock)
	l, err := newLink(func() (string, *tls.Config, error) { return server, config, nil }, dialFirst,
		grpc.WithPerRPCCredentials(bearer{token.ID, token.Secret}))
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", server, err)
	}
	return &Client{
		closer: l, api: jacov1.NewControlClient(l),
		explain: func(err error) error { return explainRemote(server, l, err) },
	}, nil
}

// dialStagger is how long dialFirst waits for an address before it also tries the next.
const dialStagger = 200 * time.Millisecond

// dialFirst connects to the first of several addresses that accepts a connection. The addresses are separated
// by commas. If all fail, the error is that of the first address.
func dialFirst(ctx context.Context, network, list string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addresses := strings.Split(list, ",")
	conns, errs := make([]net.Conn, len(addresses)), make([]error, len(addresses))
	var dialing sync.WaitGroup
	for i, address := range addresses {
		dialing.Go(func() {
			if errs[i] = context.Canceled; wait.Sleep(ctx, time.Duration(i)*dialStagger) || i == 0 {
				if conns[i], errs[i] = new(net.Dialer).DialContext(ctx, network, address); errs[i] == nil {
					cancel()
				}
			}
		})
	}
	dialing.Wait()
	conns = slices.DeleteFunc(conns, func(c net.Conn) bool { return c == nil })
	if len(conns) == 0 {
		return nil, errs[0]
	}
	for _, unused := range conns[1:] {
		_ = unused.Close() // nothing was sent
	}
	return conns[0], nil
}

const (
	bearerHeader = "authorization"
	bearerScheme = "Bearer "
)

// bearer sends a read token with every call.
type bearer struct {
	id     string
	secret Secret
}

var _ credentials.PerRPCCredentials = bearer{}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{bearerHeader: bearerScheme + b.id + "." + base64.RawURLEncoding.EncodeToString(b.secret[:])}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (bearer) RequireTransportSecurity() bool { return true }

// parseBearer parses the header that GetRequestMetadata produces. Errors wrap cluster.ErrToken.
func parseBearer(header string) (bearer, error) {
	bad := fmt.Errorf("%w: the token is missing or malformed: use --token-file with a read token", cluster.ErrToken)
	text, found := strings.CutPrefix(header, bearerScheme)
	id, encoded, whole := strings.Cut(text, ".")
	if !found || !whole {
		return bearer{}, bad
	}
	if raw, err := hex.DecodeString(id); err != nil || len(raw) != tokenIDBytes {
		return bearer{}, bad
	}
	secret, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	b := bearer{id: id}
	if err != nil || len(secret) != len(b.secret) {
		return bearer{}, bad
	}
	copy(b.secret[:], secret)
	return b, nil
}
