package rpc

import (
	"context"
	"crypto/ed25519"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// JoinServer serves nodes that are not members yet, and members whose certificate has expired. Any
// member accepts these calls, and forwards to the leader where necessary.
type JoinServer interface {
	CheckpointServer
	// Hello describes the cluster for the join token with the given public ID. It returns an error
	// that wraps cluster.ErrToken if CheckOffer rejects the token.
	Hello(ctx context.Context, tokenID string) (*HelloResult, error)
	// Join admits a node. The request has been validated, except for its token.
	Join(ctx context.Context, request *JoinRequest) (*Admission, error)
	// Renew issues a certificate to a member, which has been authenticated. It must refuse a key
	// that the member table does not list for that member.
	Renew(ctx context.Context, node string, public ed25519.PublicKey) (certPEM []byte, err error)
}

// joinServer implements the Join service by forwarding to Network.Join.
type joinServer struct {
	jacov1.UnimplementedJoinServer
	network *Network
}

// Hello implements the Join service.
func (s *joinServer) Hello(ctx context.Context, in *jacov1.HelloRequest) (*jacov1.HelloResponse, error) {
	hello, err := s.network.Join.Hello(ctx, in.GetTokenId())
	if err != nil {
		return nil, toStatus(err)
	}
	sendWay(ctx, hello.Now)
	return &jacov1.HelloResponse{
		ClusterId: hello.ClusterID, ClusterName: hello.ClusterName, Authority: hello.Authority,
		Checkpoint: hello.Checkpoint, Branch: hello.Branch, Pool: poolText(hello.Pool),
	}, nil
}

// Join implements the Join service.
func (s *joinServer) Join(ctx context.Context, in *jacov1.JoinRequest) (*jacov1.JoinResponse, error) {
	request, err := joinRequest(ctx, in, s.network.Identity.AuthorityHash())
	if err != nil {
		return nil, toStatus(err)
	}
	admission, err := s.network.Join.Join(ctx, request)
	if err != nil {
		return nil, toStatus(withJoinAdvice(err))
	}
	return admission.message(), nil
}

// Renew implements the Join service.
func (s *joinServer) Renew(ctx context.Context, in *jacov1.RenewRequest) (*jacov1.RenewResponse, error) {
	state, ok := tlsStateOf(ctx)
	if !ok {
		return nil, toStatus(fmt.Errorf("renew certificate: %w: the call did not arrive on the control port", identity.ErrNotMember))
	}
	node, public, err := s.network.Identity.VerifyRenewal(state, s.network.Members)
	if err != nil {
		return nil, toStatus(err)
	}
	if next := in.GetNextPublicKey(); len(next) > 0 {
		if len(next) != ed25519.PublicKeySize {
			return nil, toStatus(fmt.Errorf("%w: the public key has the wrong length (%d bytes)", cluster.ErrInvalid, len(next)))
		}
		public = next
	}
	certPEM, err := s.network.Join.Renew(ctx, node, public)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.RenewResponse{Certificate: certPEM}, nil
}
