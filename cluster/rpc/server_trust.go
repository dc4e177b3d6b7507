package rpc

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// MoveRequest holds the new URL or credentials of the cluster's repository. Empty fields keep their
// current values. If the URL changes, however, only the branch is kept.
type MoveRequest struct {
	URL        string
	SSHKey     []byte
	Token      []byte
	KnownHosts []byte
}

// ReanchorResult describes the trust policy that a node uses after Reanchor.
type ReanchorResult struct {
	TrustVersion int
	Root         []string // the root signers, who may change trust.yaml
	Lines        []string // output for the operator
}

// Reanchor implements the Control service.
func (s *Server) Reanchor(ctx context.Context, in *jacov1.ReanchorRequest) (*jacov1.ReanchorResponse, error) {
	if err := requireRoot(ctx); err != nil {
		return nil, toStatus(err)
	}
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	if len(in.GetCommit()) != len(signing.Hash{}) {
		return nil, toStatus(fmt.Errorf("%w: a commit ID must have %d bytes", cluster.ErrInvalid, len(signing.Hash{})))
	}
	result, err := member.Reanchor(ctx, operatorOf(ctx), signing.Hash(in.GetCommit()))
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.ReanchorResponse{TrustVersion: int64(result.TrustVersion), Root: result.Root, Lines: result.Lines}, nil
}

// MoveRepository implements the Control service.
func (s *Server) MoveRepository(ctx context.Context, in *jacov1.MoveRepositoryRequest) (*jacov1.MoveRepositoryResponse, error) {
	if err := requireRoot(ctx); err != nil {
		return nil, toStatus(err)
	}
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	request := &MoveRequest{URL: in.GetUrl(), SSHKey: in.GetSshKey(), Token: in.GetToken(), KnownHosts: in.GetKnownHosts()}
	lines, err := member.MoveRepository(ctx, operatorOf(ctx), request)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.MoveRepositoryResponse{Lines: lines}, nil
}
