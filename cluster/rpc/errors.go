package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
)

var (
	// ErrNotInitialized is returned by a node that belongs to no cluster, for every method except
	// those that create, join or restore a cluster.
	ErrNotInitialized = errors.New("this node belongs to no cluster yet: run `jaco bootstrap init` or `jaco bootstrap join`")
	// ErrStarting is returned to a reader on the dashboard's domain while the node cannot verify
	// tokens yet. The client reports it as ErrUnreachable.
	ErrStarting = errors.New("jacod is starting")
	// ErrNotFound is returned for a container, deployment or commit that the
	// cluster does not know.
	ErrNotFound = errors.New("not found")
	// ErrNotLeader matches any NotLeaderError in errors.Is.
	ErrNotLeader = errors.New("not the leader")
	// ErrUnreachable is returned when the other node did not respond. The request may or may not
	// have taken effect.
	ErrUnreachable = errors.New("does not answer")
	// ErrNotJaco is returned when the server is not a jacod control port.
	ErrNotJaco = errors.New("not the control port of a jacod")
	// ErrForbidden is returned when a node acts in another node's name, or when the caller lacks
	// permission for a request.
	ErrForbidden = errors.New("not allowed")
	// ErrQuota is returned when a node has exceeded its quota at the leader. The same request
	// may succeed later.
	ErrQuota = errors.New("quota exceeded")
	// ErrClosed is returned by the methods of Peers after Run has returned.
	ErrClosed = errors.New("the connections to other nodes are closed")
)

// NotLeaderError is returned when a request that needs the leader reaches another node.
type NotLeaderError struct {
	// Leader is the current leader as far as the responding node knows, or "" if there is none.
	Leader string
}

// Error implements error.
func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return "the cluster has no leader at the moment: it has no majority, or an election is under way; try again"
	}
	return "not the leader: the leader is " + e.Leader
}

// Is makes errors.Is(err, ErrNotLeader) true.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// remoteError is an error received from another process. It keeps the original message, and unwraps
// to the sentinel error for the reason that was sent with it.
type remoteError struct {
	message string
	reason  error // nil if the reason is missing or unknown
}

func (e *remoteError) Error() string { return e.message }
func (e *remoteError) Unwrap() error { return e.reason }

// errorDomain is the Domain of the errdetails.ErrorInfo values that JACO sends.
const errorDomain = "jaco.sh"

// The reasons that are sent with an error. They are part of the wire protocol and must not change.
const (
	reasonInvalid   = "invalid"
	reasonConflict  = "conflict"
	reasonExists    = "exists"
	reasonToken     = "token"
	reasonNotFound  = "not-found"
	reasonNotLeader = "not-leader"
	reasonNotMember = "not-member"
	reasonForbidden = "forbidden"
	reasonFormat    = "format"
	reasonQuota     = "quota"

	leaderKey = "leader" // metadata key of reasonNotLeader
	// revokedKey is the metadata key that marks a reasonToken error as being about a revoked token.
	revokedKey = "revoked"
)

// reasonOf returns the wire reason and gRPC code for the first sentinel error that err matches. The
// reason is "" if no sentinel matches.
func reasonOf(err error) (string, codes.Code) {
	switch {
	case errors.Is(err, ErrNotLeader):
		return reasonNotLeader, codes.FailedPrecondition
	case errors.Is(err, identity.ErrNotMember), errors.Is(err, identity.ErrBadCertificate):
		return reasonNotMember, codes.PermissionDenied
	case errors.Is(err, ErrForbidden):
		return reasonForbidden, codes.PermissionDenied
	case errors.Is(err, ErrQuota):
		return reasonQuota, codes.ResourceExhausted
	case errors.Is(err, cluster.ErrFormat):
		return reasonFormat, codes.FailedPrecondition
	case errors.Is(err, cluster.ErrToken):
		return reasonToken, codes.Unauthenticated
	case errors.Is(err, cluster.ErrExists):
		return reasonExists, codes.AlreadyExists
	case errors.Is(err, cluster.ErrConflict):
		return reasonConflict, codes.Aborted
	case errors.Is(err, cluster.ErrInvalid):
		return reasonInvalid, codes.InvalidArgument
	case errors.Is(err, ErrNotFound), errors.Is(err, cluster.ErrNotFound):
		return reasonNotFound, codes.NotFound
	}
	return "", codes.Unknown
}

// errorForReason returns the sentinel error for a wire reason, or nil if the reason is unknown.
func errorForReason(reason string) error {
	switch reason {
	case reasonInvalid:
		return cluster.ErrInvalid
	case reasonConflict:
		return cluster.ErrConflict
	case reasonExists:
		return cluster.ErrExists
	case reasonToken:
		return cluster.ErrToken
	case reasonNotFound:
		return ErrNotFound
	case reasonNotMember:
		return identity.ErrNotMember
	case reasonForbidden:
		return ErrForbidden
	case reasonQuota:
		return ErrQuota
	case reasonFormat:
		return cluster.ErrFormat
	}
	return nil
}

// toStatus converts err to a gRPC status with the code and reason from which the client
// reconstructs the error.
func toStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotInitialized):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, ErrStarting):
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		return status.Error(codes.DeadlineExceeded, err.Error())
	}
	reason, code := reasonOf(err)
	if reason == "" {
		if _, ok := status.FromError(err); ok {
			return err
		}
		return status.Error(codes.Unknown, err.Error())
	}
	info := &errdetails.ErrorInfo{Reason: reason, Domain: errorDomain}
	if notLeader, ok := errors.AsType[*NotLeaderError](err); ok && notLeader.Leader != "" {
		info.Metadata = map[string]string{leaderKey: notLeader.Leader}
	}
	if errors.Is(err, cluster.ErrTokenRevoked) {
		info.Metadata = map[string]string{revokedKey: "true"}
	}
	detailed, detailErr := status.New(code, err.Error()).WithDetails(info)
	if detailErr != nil {
		return status.Error(code, err.Error())
	}
	return detailed.Err()
}

// fromReason converts a status back to an error. It returns nil if the status carries no reason.
func fromReason(s *status.Status) error {
	for _, detail := range s.Details() {
		info, found := detail.(*errdetails.ErrorInfo)
		if !found || info.GetDomain() != errorDomain {
			continue
		}
		if info.GetReason() == reasonNotLeader {
			return &NotLeaderError{Leader: info.GetMetadata()[leaderKey]}
		}
		if info.GetMetadata()[revokedKey] != "" {
			return &remoteError{s.Message(), cluster.ErrTokenRevoked}
		}
		return &remoteError{s.Message(), errorForReason(info.GetReason())}
	}
	return nil
}

// forbidden returns an error that wraps ErrForbidden.
func forbidden(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrForbidden, fmt.Sprintf(format, args...))
}
