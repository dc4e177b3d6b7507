package rpc

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// PeerLog handles the peer calls that need the leader's raft log. On a node that is not the leader,
// its methods return a NotLeaderError. The parameter node is the caller's name, taken from its
// certificate.
type PeerLog interface {
	// Propose appends the calling node's entry to the log. The server has checked that the caller
	// is the entry's actor, and that the command names no other node. The implementation must set
	// the entry's time, and make the checks that need the state, such as whether the caller owns
	// the repository. If the state machine rejects the entry, that error may be returned directly
	// or in the result.
	Propose(ctx context.Context, node string, entry cluster.Entry) (cluster.Result, error)
	// IssueToken issues a token for an operator on the calling node. The request has been
	// validated.
	IssueToken(ctx context.Context, node string, request IssueTokenRequest) (*IssuedToken, error)
	// RevokeToken revokes a token for an operator on the calling node.
	RevokeToken(ctx context.Context, node, operator, nameOrID string) (*RevokedToken, error)
	// ReadIndex confirms with other nodes that this node is still the leader. It returns a log
	// index that covers every write acknowledged before the call.
	ReadIndex(ctx context.Context) (uint64, error)
	// Join admits a new node. The caller is the member that forwarded the request. The request has
	// been validated, except for its token.
	Join(ctx context.Context, node string, request *JoinRequest) (*Admission, error)
}

// PeerLiveness handles the peer calls about the liveness of nodes.
type PeerLiveness interface {
	// Heartbeat records a heartbeat and returns this node's time. The server has checked that
	// beat.Node is the caller. Only the leader accepts the call.
	Heartbeat(ctx context.Context, beat liveness.Heartbeat) (time.Time, error)
	// Soft returns the leader's soft state, which is not stored in the raft log.
	Soft(ctx context.Context, query liveness.StatusQuery) (*liveness.LeaderStatus, error)
	// Release blocks until a stopping replica receives no new traffic and is drained as far
	// as the request requires. Only the leader accepts the call.
	Release(ctx context.Context, request liveness.ReleaseRequest) error
	// Probe reports whether this node can reach the named node.
	Probe(ctx context.Context, node string) (bool, error)
}

// PeerSync controls the git sync on this node.
type PeerSync interface {
	// Poke schedules a poll of the repository soon.
	Poke(ctx context.Context) error
	// Refresh polls the git remote now. See Member.Refresh.
	Refresh(ctx context.Context, revision string) (head string, contains bool, err error)
	// Review describes the waiting change of a unit, without private values.
	Review(ctx context.Context, unit string) (*review.Review, error)
}

// PeerData serves the data that is stored on this node.
type PeerData interface {
	// Logs passes every selected log line of this node's replicas to the callback.
	Logs(ctx context.Context, request LogsRequest, each func(LogLine) error) error
	// Usage returns the resource usage that this node has recorded for a deployment.
	Usage(ctx context.Context, deployment string) (*status.Usage, error)
	// FindVolumes returns the given Docker volumes that exist on this node.
	FindVolumes(ctx context.Context, names []string) ([]string, error)
	// CheckRequirements returns, for each requirement, whether this node meets it.
	CheckRequirements(ctx context.Context, requirements []verified.Requirement) ([]verified.Presence, error)
	// Segment returns a segment's file as it is stored. Only Kind, Catalog, First and Hash are set.
	Segment(ctx context.Context, s cluster.Segment) ([]byte, error)
	// Copy sends the files of a volume to the calling node. It returns an error that wraps
	// ErrForbidden unless an accepted revision names the caller as a destination for the volume.
	Copy(ctx context.Context, node string, of CopyOf, stream CopyAnswers) error
}

// PeerSecrets serves the keys that encrypt and decrypt secrets. The parameter unit is a
// deployment's name, or "cluster" for cluster.yaml. The parameter node is the caller's name, taken
// from its certificate.
type PeerSecrets interface {
	Recipients
	// UnitKey returns the age private key that decrypts the secrets of a deployment or of
	// cluster.yaml. It returns an error that wraps ErrForbidden unless identity.UnitKeysOf lists
	// that key for the calling node.
	UnitKey(ctx context.Context, node, unit string) (*identity.UnitKey, error)
}

// IssueTokenRequest is a token request that a member sends to the leader on behalf of an operator.
type IssueTokenRequest struct {
	Kind cluster.TokenKind
	TTL  time.Duration
	// Name and Owner are optional.
	Name, Owner string
	Scope       desired.ReadScope
	// CheckpointHash identifies the requesting node's verified state, which the joining node will start
	// from. It is set only for join tokens.
	CheckpointHash [32]byte
	// Operator is the requesting user as shown in the audit log, such as "uid:1000@node-1".
	Operator string
}

// check validates a request that the named node sent.
func (r *IssueTokenRequest) check(node string) error {
	if err := checkTokenRequest(r.Kind, r.TTL, r.Name, r.Scope); err != nil {
		return err
	}
	if err := checkOperator(node, r.Operator); err != nil {
		return err
	}
	if r.Kind == cluster.TokenJoin && r.CheckpointHash == [32]byte{} {
		return fmt.Errorf("%w: a join token needs the hash of a checkpoint", cluster.ErrInvalid)
	}
	return nil
}

// peerServer implements the Peer service by forwarding to the Network's handlers. It ensures that
// each member acts only in its own name.
type peerServer struct {
	jacov1.UnimplementedPeerServer
	network *Network
}

// Propose implements the Peer service.
func (s *peerServer) Propose(ctx context.Context, in *jacov1.ProposeRequest) (*jacov1.ProposeResponse, error) {
	entry, err := cluster.Decode(in.GetEntry())
	if err != nil {
		return nil, toStatus(err)
	}
	node := callerOf(ctx)
	if err := mayPropose(node, entry); err != nil {
		return nil, toStatus(err)
	}
	result, err := s.network.Log.Propose(ctx, node, entry)
	out := &jacov1.ProposeResponse{Index: result.Index}
	if err == nil {
		err = result.Err
	}
	switch reason, _ := reasonOf(err); reason {
	case reasonInvalid, reasonConflict, reasonExists, reasonToken:
		out.Refusal, out.Message = reason, err.Error()
		return out, nil
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

// mayPropose returns an error that wraps ErrForbidden unless the node may propose the entry. All of
// these must hold:
//   - The node is the entry's actor.
//   - The command does not concern another node.
//   - The command is not reserved for the leader.
func mayPropose(node string, entry cluster.Entry) error {
	if entry.Actor != (cluster.Actor{Kind: cluster.ActorNode, Name: node}) {
		return forbidden("node %s cannot propose in the name of %s %q", node, entry.Actor.Kind, entry.Actor.Name)
	}
	switch command := entry.Command.(type) {
	case *cluster.ReportReplicas:
		if command.Node != node {
			return forbidden("node %s cannot report on the replicas of node %q", node, command.Node)
		}
	case *cluster.ReportMesh:
		if command.Node != node {
			return forbidden("node %s cannot report on the mesh of node %q", node, command.Node)
		}
	case *cluster.ReportVolumes:
		if command.Node != node {
			return forbidden("node %s cannot report on the volumes of node %q", node, command.Node)
		}
	case *cluster.ReportCopy:
		if command.Node != node {
			return forbidden("node %s cannot report on the copies of node %q", node, command.Node)
		}
	case *cluster.ReportFencing:
		if command.Node != node {
			return forbidden("node %s cannot report fencing for node %q", node, command.Node)
		}
	case *cluster.ReportBackup:
		if command.Node != node {
			return forbidden("node %s cannot report on the backups of node %q", node, command.Node)
		}
	case *cluster.ReportBackupList:
		if command.Node != node {
			return forbidden("node %s cannot list backups as node %q", node, command.Node)
		}
	case *cluster.ReportBackupChoice:
		if command.Node != node {
			return forbidden("node %s cannot choose a backup for node %q", node, command.Node)
		}
	case *cluster.ReportBackupResult:
		if command.Result.Node != node {
			return forbidden("node %s cannot report on the backups of node %q", node, command.Result.Node)
		}
	case *cluster.WriteCertificates:
		if command.Node != node {
			return forbidden("node %s cannot write certificates as node %q", node, command.Node)
		}
	case *cluster.LockCertificates:
		if command.Node != node {
			return forbidden("node %s cannot lock certificates as node %q", node, command.Node)
		}
	case *cluster.ReportKeys:
		if command.Node != node {
			return forbidden("node %s cannot report the keys of node %q", node, command.Node)
		}
	case *cluster.ReportBackupKeyRead: // any node may send this command, because it only clears a warning
	case *cluster.RecordEvents:
		for _, event := range command.Events {
			if event.Node != "" && event.Node != node {
				return forbidden("node %s cannot record an event of node %q", node, event.Node)
			}
		}
	case *cluster.PutObjects, *cluster.AdvanceRevision, *cluster.RecordRefusal, *cluster.SetSync, *cluster.RequestRun:
		// Only the node that hosts the fleet repository may propose these commands. PeerLog.Propose
		// checks that against the state.
	default:
		return forbidden("node %s cannot propose %s: only the leader can", node, command.Kind())
	}
	return nil
}

// ReadIndex implements the Peer service.
func (s *peerServer) ReadIndex(ctx context.Context, _ *jacov1.ReadIndexRequest) (*jacov1.ReadIndexResponse, error) {
	index, err := s.network.Log.ReadIndex(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.ReadIndexResponse{Index: index}, nil
}

// maxHeartbeat bounds the JSON of a heartbeat. The leader keeps each node's last heartbeat, and
// returns all of them in Soft.
const maxHeartbeat = 1 << 20

// Heartbeat implements the Peer service.
func (s *peerServer) Heartbeat(ctx context.Context, in *jacov1.HeartbeatRequest) (*jacov1.HeartbeatResponse, error) {
	if size := len(in.GetHeartbeatJson()); size > maxHeartbeat {
		return nil, toStatus(fmt.Errorf("%w: heartbeat of %d bytes; the limit is %d", cluster.ErrInvalid, size, maxHeartbeat))
	}
	var beat liveness.Heartbeat
	if err := json.Unmarshal(in.GetHeartbeatJson(), &beat); err != nil {
		return nil, toStatus(fmt.Errorf("%w: heartbeat: %w", cluster.ErrInvalid, err))
	}
	if node := callerOf(ctx); beat.Node != node {
		return nil, toStatus(forbidden("node %s cannot send a heartbeat for node %q", node, beat.Node))
	}
	now, err := s.network.Liveness.Heartbeat(ctx, beat)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.HeartbeatResponse{Time: timestamppb.New(now)}, nil
}

// Soft implements the Peer service.
func (s *peerServer) Soft(ctx context.Context, in *jacov1.SoftRequest) (*jacov1.SoftResponse, error) {
	query := liveness.StatusQuery{Brief: in.GetBrief(), Alerts: in.GetAlerts(), UpgradeVersion: in.GetUpgradeVersion()}
	soft, err := s.network.Liveness.Soft(ctx, query)
	if err != nil {
		return nil, toStatus(err)
	}
	data, err := json.Marshal(soft)
	if err != nil {
		return nil, toStatus(fmt.Errorf("encode the leader's status: %w", err))
	}
	return &jacov1.SoftResponse{SoftJson: data}, nil
}

// Release implements the Peer service.
func (s *peerServer) Release(ctx context.Context, in *jacov1.ReleaseRequest) (*jacov1.ReleaseResponse, error) {
	request := liveness.ReleaseRequest{Index: in.GetIndex(), Replica: in.GetReplica(), Named: in.GetNamed()}
	if err := s.network.Liveness.Release(ctx, request); err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.ReleaseResponse{}, nil
}

// Probe implements the Peer service.
func (s *peerServer) Probe(ctx context.Context, in *jacov1.ProbeRequest) (*jacov1.ProbeResponse, error) {
	answers, err := s.network.Liveness.Probe(ctx, in.GetNode())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.ProbeResponse{Answers: answers}, nil
}

// Poke implements the Peer service.
func (s *peerServer) Poke(ctx context.Context, _ *jacov1.PokeRequest) (*jacov1.PokeResponse, error) {
	if err := s.network.Sync.Poke(ctx); err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.PokeResponse{}, nil
}

// Refresh implements the Peer service.
func (s *peerServer) Refresh(ctx context.Context, in *jacov1.RefreshRequest) (*jacov1.RefreshResponse, error) {
	head, contains, err := s.network.Sync.Refresh(ctx, in.GetRevision())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.RefreshResponse{Head: head, Contains: contains}, nil
}

// Segment implements the Peer service.
func (s *peerServer) Segment(in *jacov1.SegmentRequest, stream grpc.ServerStreamingServer[jacov1.SegmentResponse]) error {
	segment := cluster.Segment{First: in.GetFirst(), Catalog: in.GetCatalog()}
	if in.GetEvidence() {
		segment.Kind = cluster.EvidenceSegment
	}
	if copy(segment.Hash[:], in.GetHash()); len(in.GetHash()) != len(segment.Hash) {
		return toStatus(fmt.Errorf("%w: the segment hash has the wrong length (%d bytes)", cluster.ErrInvalid, len(in.GetHash())))
	}
	data, err := s.network.Data.Segment(stream.Context(), segment)
	if err == nil && !in.GetCompressed() {
		data, err = cluster.UnpackSegment(segment, data)
	}
	if err != nil {
		return toStatus(err)
	}
	return sendChunks(data, func(chunk []byte) error { return stream.Send(&jacov1.SegmentResponse{Chunk: chunk}) })
}

// IssueToken implements the Peer service.
func (s *peerServer) IssueToken(ctx context.Context, in *jacov1.IssueTokenRequest) (*jacov1.IssueTokenResponse, error) {
	node := callerOf(ctx)
	request := IssueTokenRequest{
		Kind: cluster.TokenKind(in.GetKind()), TTL: seconds(in.GetTtlSeconds()), Operator: in.GetOperator(),
		Name: in.GetName(), Owner: in.GetOwner(), Scope: requestedScope(in),
	}
	if hash := in.GetCheckpointHash(); len(hash) > 0 {
		if len(hash) != sha256.Size {
			return nil, toStatus(fmt.Errorf("%w: the checkpoint hash has the wrong length (%d bytes)", cluster.ErrInvalid, len(hash)))
		}
		request.CheckpointHash = [32]byte(hash)
	}
	if err := request.check(node); err != nil {
		return nil, toStatus(err)
	}
	issued, err := s.network.Log.IssueToken(ctx, node, request)
	if err != nil {
		return nil, toStatus(err)
	}
	return issued.message(), nil
}

// Join implements the Peer service.
func (s *peerServer) Join(ctx context.Context, in *jacov1.JoinRequest) (*jacov1.JoinResponse, error) {
	request, err := joinRequest(ctx, in, s.network.Identity.AuthorityHash())
	if err != nil {
		return nil, toStatus(err)
	}
	admission, err := s.network.Log.Join(ctx, callerOf(ctx), request)
	if err != nil {
		return nil, toStatus(withJoinAdvice(err))
	}
	return admission.message(), nil
}

// UnitKey implements the Peer service.
func (s *peerServer) UnitKey(ctx context.Context, in *jacov1.UnitKeyRequest) (*jacov1.UnitKeyResponse, error) {
	if err := CheckUnit(in.GetUnit()); err != nil {
		return nil, toStatus(err)
	}
	key, err := s.network.Secrets.UnitKey(ctx, callerOf(ctx), in.GetUnit())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.UnitKeyResponse{Identity: key.Secret(), Generation: key.Generation}, nil
}

// CheckUnit checks that a name is a valid deployment name, or is identity.ClusterUnit, which stands
// for cluster.yaml. The deployment need not exist. The error wraps cluster.ErrInvalid.
func CheckUnit(unit string) error {
	if unit == identity.ClusterUnit {
		return nil
	}
	if err := desired.CheckName(unit); err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrInvalid, err)
	}
	return nil
}

// sendChunks sends data in chunks of at most 256 KiB.
func sendChunks(data []byte, send func(chunk []byte) error) error {
	const size = 256 << 10
	for len(data) > 0 {
		n := min(size, len(data))
		if err := send(data[:n]); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}
