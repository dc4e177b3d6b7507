package rpc

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

const (
	// maxPeerMessage limits a message from a member. The largest messages hold one git object or
	// one checkpoint, plus some overhead.
	maxPeerMessage = max(cluster.MaxObjectBytes, cluster.MaxInlineCheckpointBytes) + 1<<20
	// maxNonMemberMessage and maxNonMemberHeader limit requests from clients that are not members.
	// Valid requests hold little more than names and keys, and are much smaller.
	maxNonMemberMessage = 16 << 10
	maxNonMemberHeader  = 16 << 10
	// maxNonMemberStreams limits the concurrent calls on one connection of a non-member.
	maxNonMemberStreams = 8
)

// Network holds the handlers that a member serves on the control port. All fields except Grants,
// Addresses and Dial are required.
type Network struct {
	// Identity and Members authenticate peer calls and certificate renewals.
	Identity *identity.Identity
	Members  identity.MemberCheck

	Log      PeerLog
	Liveness PeerLiveness
	Sync     PeerSync
	Data     PeerData
	Secrets  PeerSecrets
	Grants   PeerGrants // optional
	Recovery PeerRecovery
	Join     JoinServer
	Tokens   ReadTokens
	// Addresses is optional.
	Addresses PeerAddresses
	// Control is the service on the local socket. Remote readers can call its read-only methods.
	Control *Server
	// Dial connects back to a joining node, to check that it is reachable.
	Dial Dial
}

// Check returns an error that names the first required field that is nil.
func (n *Network) Check() error {
	for _, part := range []struct {
		name    string
		missing bool
	}{
		{"Identity", n.Identity == nil},
		{"Members", n.Members == nil},
		{"Log", n.Log == nil},
		{"Liveness", n.Liveness == nil},
		{"Sync", n.Sync == nil},
		{"Data", n.Data == nil},
		{"Secrets", n.Secrets == nil},
		{"Recovery", n.Recovery == nil},
		{"Join", n.Join == nil},
		{"Tokens", n.Tokens == nil},
		{"Control", n.Control == nil},
	} {
		if part.missing {
			return fmt.Errorf("serve the control port: %s is missing", part.name)
		}
	}
	return nil
}

// ServeNetwork serves members, joining nodes and remote readers on the control port until ctx ends,
// and then returns nil. Each group has its own gRPC server, so that non-members cannot exhaust the
// members' resources.
func ServeNetwork(ctx context.Context, listener *Listener, network Network) error {
	if err := network.Check(); err != nil {
		return err
	}
	group, groupContext := errgroup.WithContext(ctx)
	group.Go(func() error {
		return serve(groupContext, network.peerServer(), listener.GRPC(), "members on the control port")
	})
	group.Go(func() error {
		return serve(groupContext, network.joinServer(), listener.Join(), "joining nodes on the control port")
	})
	group.Go(func() error {
		return serve(groupContext, network.readServer(), listener.Read(), "readers on the control port")
	})
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil // during shutdown the listener may close just before its servers stop
}

// peerServer returns the gRPC server for members. Their connections arrive with a verified
// certificate and stay open indefinitely.
func (n *Network) peerServer() *grpc.Server {
	guard := memberGuard{n.Identity, n.Members}
	server := grpc.NewServer(
		grpc.Creds(HandshakenCredentials()),
		grpc.UnaryInterceptor(guard.unary), grpc.StreamInterceptor(guard.stream),
		grpc.MaxRecvMsgSize(maxPeerMessage),
		grpc.StaticStreamWindowSize(flowControlWindow), grpc.StaticConnWindowSize(flowControlWindow),
		grpc.ConnectionTimeout(handshakeTimeout),
		// Heartbeats arrive one at a time. A reused worker already has a large enough stack, which
		// a new goroutine would have to grow for each call.
		grpc.NumStreamWorkers(1),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
		// Other nodes ping more often than gRPC's default policy allows; see keepaliveInterval.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveInterval / 2, PermitWithoutStream: true}),
	)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	jacov1.RegisterPeerServer(server, &peerServer{network: n})
	return server
}

// joinServer returns the gRPC server for the Join service, whose clients make one call per
// connection.
func (n *Network) joinServer() *grpc.Server {
	server := grpc.NewServer(append(nonMemberOptions(identity.ProtocolJoin),
		grpc.UnaryInterceptor(limitCallDuration),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: helloTimeout, MaxConnectionAge: joinTimeout, MaxConnectionAgeGrace: joinTimeout,
			Time: keepaliveInterval, Timeout: keepaliveTimeout,
		}))...)
	jacov1.RegisterJoinServer(server, &joinServer{network: n})
	return server
}

// readServer returns the gRPC server for remote readers. They present a token with every call, and
// may keep streams open.
func (n *Network) readServer() *grpc.Server {
	guard := tokenGuard{n.Tokens}
	server := grpc.NewServer(append(nonMemberOptions(identity.ProtocolRead),
		grpc.UnaryInterceptor(guard.unary), grpc.StreamInterceptor(guard.stream),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: joinTimeout, Time: keepaliveInterval, Timeout: keepaliveTimeout,
		}))...)
	jacov1.RegisterControlServer(server, newReadControl(n.Control))
	return server
}

func nonMemberOptions(protocol string) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(handshakenCredentials{protocol: protocol}),
		grpc.MaxRecvMsgSize(maxNonMemberMessage),
		grpc.MaxHeaderListSize(maxNonMemberHeader),
		grpc.MaxConcurrentStreams(maxNonMemberStreams),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveInterval / 2}),
	}
}

// limitCallDuration applies joinTimeout to a call, because the client may not have set a deadline.
func limitCallDuration(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return handle(ctx, request)
}

// memberGuard checks on each call that the caller is still a member, because a node may be removed
// after it has connected.
type memberGuard struct {
	identity *identity.Identity
	members  identity.MemberCheck
}

// callerKey is the context key of the calling node's name.
type callerKey struct{}

// callerOf returns the name of the calling node, from its certificate.
func callerOf(ctx context.Context) string {
	name, _ := ctx.Value(callerKey{}).(string)
	return name
}

func (g memberGuard) authenticate(ctx context.Context) (context.Context, error) {
	state, ok := tlsStateOf(ctx)
	if !ok {
		return nil, toStatus(fmt.Errorf("%w: the call did not arrive on the control port", identity.ErrNotMember))
	}
	node, err := g.identity.CheckPeer(state, g.members)
	if err != nil {
		return nil, toStatus(err)
	}
	return context.WithValue(ctx, callerKey{}, node), nil
}

func (g memberGuard) unary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	ctx, err := g.authenticate(ctx)
	if err != nil {
		return nil, err
	}
	return handle(ctx, request)
}

func (g memberGuard) stream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	ctx, err := g.authenticate(stream.Context())
	if err != nil {
		return err
	}
	return handle(server, contextStream{stream, ctx})
}

// contextStream overrides the context of a stream.
type contextStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // gRPC has no other way to override a stream's context
}

// Context implements grpc.ServerStream.
func (s contextStream) Context() context.Context { return s.ctx }
