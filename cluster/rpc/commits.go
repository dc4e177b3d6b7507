package rpc

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jaco-sh/jaco/cluster/verified"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Commits implements the Control service.
func (s *Server) Commits(_ context.Context, in *jacov1.CommitsRequest) (*jacov1.CommitsResponse, error) {
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	out := &jacov1.CommitsResponse{}
	for _, c := range member.CommitsSince(in.GetSince(), in.GetDeployment()) {
		out.Commits = append(out.Commits, &jacov1.BranchCommit{Id: c.ID, Subject: c.Subject, Supersedes: c.Supersedes})
	}
	return out, nil
}

// Commits implements the Control service.
func (r readControl) Commits(ctx context.Context, in *jacov1.CommitsRequest) (*jacov1.CommitsResponse, error) {
	return r.server.Commits(ctx, in)
}

// CommitsSince returns an accepted commit and the accepted commits after it, as described for
// verified.CommitsSince. It returns nil if the daemon is too old to support the call.
func (c *Client) CommitsSince(ctx context.Context, revision, deployment string) ([]verified.BranchCommit, error) {
	out, err := c.api.Commits(ctx, &jacov1.CommitsRequest{Since: revision, Deployment: deployment})
	if err != nil && status.Code(err) != codes.Unimplemented {
		return nil, c.explain(err)
	}
	var commits []verified.BranchCommit
	for _, commit := range out.GetCommits() {
		commits = append(commits, verified.BranchCommit{ID: commit.GetId(), Subject: commit.GetSubject(), Supersedes: commit.GetSupersedes()})
	}
	return commits, nil
}
