package rpc

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

const (
	// helloTimeout limits Hello and Renew. joinTimeout limits Join, which waits for the leader and
	// the raft log.
	helloTimeout = 20 * time.Second
	joinTimeout  = 60 * time.Second
	// maxHello limits a Hello response, which holds a checkpoint and a few small fields.
	maxHello = cluster.MaxInlineCheckpointBytes + 64<<10
)

// ErrCheckpoint is returned when the server's checkpoint or CA does not match the token.
var ErrCheckpoint = errors.New("the server does not match the token")

// JoinClient calls a member on behalf of a node that has no valid certificate. It opens a new
// connection for each call.
//
// Its errors are written for operators. Callers may test for ErrUnreachable, ErrNotJaco,
// ErrCheckpoint, ErrTokenKind, ErrNotLeader, identity.ErrForeignCluster, identity.ErrClock,
// identity.ErrNotMember, cluster.ErrToken, cluster.ErrExists and cluster.ErrInvalid.
type JoinClient struct {
	// Port is this node's control port. During Hello, the member tries to connect back to this
	// port. Zero skips that check.
	Port uint16
	// Dial opens connections. It may be nil.
	Dial   Dial
	server string
	clock  func() time.Time
}

// NewJoinClient returns a client for the member whose control port is at server (host:port). It
// uses clock to verify certificates.
func NewJoinClient(server string, clock func() time.Time) *JoinClient {
	return &JoinClient{server: server, clock: clock}
}

// Hello fetches the description of the cluster and verifies it against the token. It does not send
// the token's secret.
func (c *JoinClient) Hello(ctx context.Context, token Token) (*HelloResult, error) {
	if err := token.WantKind(cluster.TokenJoin); err != nil {
		return nil, err
	}
	var out *jacov1.HelloResponse
	var way Way
	err := c.call(ctx, helloTimeout, c.config(token), func(ctx context.Context, api jacov1.JoinClient) (err error) {
		if c.Port != 0 {
			ctx = metadata.AppendToOutgoingContext(ctx, portHeader, strconv.Itoa(int(c.Port)))
		}
		var header metadata.MD
		asked := c.clock()
		out, err = api.Hello(ctx, &jacov1.HelloRequest{TokenId: token.ID, DownloadsCheckpoint: true}, grpc.MaxCallRecvMsgSize(maxHello), grpc.Header(&header))
		way = parseWay(header, asked, c.clock())
		return err
	})
	if err != nil {
		return nil, err
	}
	hash, err := identity.AuthorityHash(out.GetAuthority())
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", c.server, ErrCheckpoint, err)
	}
	if hash != token.Authority {
		return nil, fmt.Errorf("%s: %w: its CA is different: join through another member, and report this to the server's operator", c.server, ErrCheckpoint)
	}
	checkpoint, err := c.checkpoint(ctx, token, out.GetCheckpoint())
	if err != nil {
		return nil, err
	}
	pool, err := parsePool(out.GetPool())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.server, err)
	}
	return &HelloResult{
		ClusterID: out.GetClusterId(), ClusterName: out.GetClusterName(), Authority: out.GetAuthority(),
		Checkpoint: checkpoint, Branch: out.GetBranch(), Pool: pool, Way: way,
	}, nil
}

// Join requests admission to the cluster. The same request may be retried if the response was lost.
func (c *JoinClient) Join(ctx context.Context, token Token, request *JoinRequest) (*Admission, error) {
	var out *jacov1.JoinResponse
	err := c.call(ctx, joinTimeout, c.config(token), func(ctx context.Context, api jacov1.JoinClient) (err error) {
		out, err = api.Join(request.withFormat(ctx), request.message())
		return err
	})
	if err != nil {
		return nil, err
	}
	return admissionOf(out)
}

// Renew requests a new PEM certificate for a member. The key is either the member's current key, or
// the new key that it announced for a CA rotation. Renew works even if the member's current
// certificate has expired.
func (c *JoinClient) Renew(ctx context.Context, id *identity.Identity, key ed25519.PublicKey) ([]byte, error) {
	request := &jacov1.RenewRequest{}
	if !key.Equal(id.PublicKey()) {
		request.NextPublicKey = key
	}
	var out *jacov1.RenewResponse
	err := c.call(ctx, helloTimeout, id.RenewConfig(), func(ctx context.Context, api jacov1.JoinClient) (err error) {
		out, err = api.Renew(ctx, request)
		return err
	})
	if err != nil {
		return nil, err
	}
	return out.GetCertificate(), nil
}

func (c *JoinClient) config(token Token) *tls.Config {
	return identity.StrangerConfig(token.Authority, identity.ProtocolJoin, c.clock)
}

// call opens a new connection, runs the callback with a client for it, and closes the connection.
func (c *JoinClient) call(ctx context.Context, timeout time.Duration, config *tls.Config, do func(context.Context, jacov1.JoinClient) error) (err error) {
	if err := CheckServer(c.server); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l, err := newLink(func() (string, *tls.Config, error) { return c.server, config, nil }, c.Dial)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	return explainRemote(c.server, l, do(ctx, jacov1.NewJoinClient(l)))
}

// explainRemote converts the error of a join or remote read call to a readable error with advice.
func explainRemote(server string, l *link, err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	if refused := fromReason(s); refused != nil {
		if errors.Is(refused, ErrNotFound) {
			return refused
		}
		return fmt.Errorf("%s refused: %w%s", server, refused, adviceFor(refused))
	}
	switch s.Code() {
	case codes.Unavailable:
		return explainConnection(server, l.lastError(), s.Message())
	case codes.Canceled:
		return context.Canceled
	case codes.DeadlineExceeded:
		if cause := l.lastError(); cause != nil {
			return explainConnection(server, cause, s.Message())
		}
		return fmt.Errorf("%s: %w in time: try again, or use another member: %w", server, ErrUnreachable, context.DeadlineExceeded)
	case codes.Unimplemented:
		return fmt.Errorf("%s: %w: run the command on a node", server, forbidden("a read token does not permit this command"))
	default:
		return fmt.Errorf("%s: %s", server, s.Message())
	}
}

// adviceFor returns advice to append to an error from the server, or "" if none is needed.
func adviceFor(refused error) string {
	if errors.Is(refused, identity.ErrNotMember) {
		return ": a removed node must join again, with a new token and an empty data directory"
	}
	return ""
}

// explainConnection describes a connection failure. The parameter cause is the error of the
// connection attempt, or nil if the connection was established and then broke.
func explainConnection(server string, cause error, message string) error {
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](cause)
	switch {
	case cause == nil:
		return fmt.Errorf("%s: %w: the connection broke, or the server has too many connections; try again (%s)", server, ErrUnreachable, message)
	case errors.Is(cause, identity.ErrForeignCluster):
		return fmt.Errorf("%s: %w: use a member of the token's cluster, or create a token in this server's cluster", server, cause)
	case errors.Is(cause, identity.ErrClock):
		return fmt.Errorf("%s: %w", server, cause)
	case errors.Is(cause, identity.ErrBadCertificate):
		return fmt.Errorf("%s: %w: another machine may be impersonating the server", server, cause)
	case isNotTLS, errors.Is(cause, identity.ErrProtocol), strings.Contains(cause.Error(), "no application protocol"),
		strings.Contains(cause.Error(), "protocol version not supported"):
		return fmt.Errorf("%s: %w: use the port of `listen` in the other node's jacod.yaml, 7000 by default (%w)", server, ErrNotJaco, cause)
	case errors.Is(cause, io.EOF), errors.Is(cause, syscall.ECONNRESET):
		return fmt.Errorf("%s: %w: the server closed the connection immediately: check that this is the control port, 7000 by default", server, ErrUnreachable)
	}
	if _, ok := errors.AsType[*net.DNSError](cause); ok {
		return fmt.Errorf("%s: %w: the host name does not resolve: check the name, or use an IP address (%w)", server, ErrUnreachable, cause)
	}
	return fmt.Errorf("%s: %w: check that jacod is running there and is a member, that this is its control port, and that no firewall blocks this machine (%w)",
		server, ErrUnreachable, cause)
}
