package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/jaco-sh/jaco/cluster"
)

// ReadTokens verifies read tokens.
type ReadTokens interface {
	// Check verifies a token and returns its record, or an error that wraps cluster.ErrToken.
	Check(ctx context.Context, id string, secret Secret) (*cluster.Token, error)
	// WaitRevoked blocks until a token that passed Check is revoked, and returns an error that
	// wraps cluster.ErrToken. It returns nil when ctx ends.
	WaitRevoked(ctx context.Context, id string) error
}

// tokenGuard requires a read token for each call, and ends the call when the token expires or is revoked.
type tokenGuard struct {
	tokens ReadTokens
}

// run verifies the caller's token and then runs the callback. The callback's context has the token's scope, and is
// canceled when the token expires or is revoked.
func (g tokenGuard) run(ctx context.Context, method string, call func(context.Context) error) error {
	var header string
	if values := metadata.ValueFromIncomingContext(ctx, bearerHeader); len(values) == 1 {
		header = values[0]
	}
	token, err := parseBearer(header)
	if err != nil {
		return toStatus(err)
	}
	stored, err := g.tokens.Check(ctx, token.id, token.secret)
	if err != nil {
		return toStatus(err)
	}
	if ctx, err = withScope(ctx, method, stored.Scope); err != nil {
		return toStatus(err)
	}
	expires := stored.ExpiresAt
	expired := fmt.Errorf("%w: the token expired at %s: %s", cluster.ErrToken, expires.UTC().Format(time.RFC3339), newTokenAdvice(cluster.TokenRead))
	ctx, stopTimer := context.WithDeadlineCause(ctx, expires, expired)
	defer stopTimer()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(g.tokens.WaitRevoked(ctx, token.id)) }()

	err = call(ctx)
	if cause := context.Cause(ctx); errors.Is(cause, cluster.ErrToken) {
		return toStatus(cause)
	}
	return err
}

func (g tokenGuard) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	var response any
	err := g.run(ctx, info.FullMethod, func(ctx context.Context) (err error) {
		response, err = handle(ctx, request)
		return err
	})
	return response, err
}

func (g tokenGuard) stream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	return g.run(stream.Context(), info.FullMethod, func(ctx context.Context) error {
		return handle(server, guardedStream{contextStream{stream, ctx}})
	})
}

// guardedStream sends nothing after its context has ended, even if the handler ignores the context.
type guardedStream struct{ contextStream }

// SendMsg implements grpc.ServerStream.
func (s guardedStream) SendMsg(m any) error {
	if err := s.Context().Err(); err != nil {
		return err
	}
	return s.contextStream.SendMsg(m)
}
