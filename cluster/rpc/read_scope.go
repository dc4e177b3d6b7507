package rpc

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// scopedMethods lists the methods that apply a partial scope to their result. A token with such a scope cannot
// call any other method.
var scopedMethods = []string{
	jacov1.Control_Status_FullMethodName, jacov1.Control_Refresh_FullMethodName, jacov1.Control_Commits_FullMethodName,
	jacov1.Control_Audit_FullMethodName, jacov1.Control_Logs_FullMethodName, jacov1.Control_Usage_FullMethodName,
	jacov1.Control_Recipient_FullMethodName, jacov1.Control_Receipt_FullMethodName, jacov1.Control_Position_FullMethodName,
}

type scopeKey struct{}

// withScope attaches a token's scope to a call of the given method, or refuses the call.
func withScope(ctx context.Context, method string, scope desired.ReadScope) (context.Context, error) {
	if scope.Partial() && !slices.Contains(scopedMethods, method) {
		return nil, forbidden("this command reads the whole cluster, but the token is limited to %s", scope)
	}
	return context.WithValue(ctx, scopeKey{}, scope), nil
}

// scopeOf returns the scope of the caller. A caller on the local socket may read everything.
func scopeOf(ctx context.Context) desired.ReadScope {
	scope, _ := ctx.Value(scopeKey{}).(desired.ReadScope)
	return scope
}

// reader returns the filter for the caller.
func (a *attached) reader(ctx context.Context) status.Reader {
	if scope := scopeOf(ctx); scope.Partial() {
		return status.NewReader(scope, a.Status())
	}
	return status.NewReader(scopeOf(ctx), nil)
}

// attachedFor is like attached, but also returns an error unless the caller may read the deployment. The error is
// the same whether or not the deployment exists.
func (s *Server) attachedFor(ctx context.Context, deployment string) (*attached, error) {
	member, err := s.attached()
	if err == nil && !member.reader(ctx).MayRead(deployment) {
		return nil, toStatus(forbidden("the token is limited to %s", scopeOf(ctx)))
	}
	return member, err
}
