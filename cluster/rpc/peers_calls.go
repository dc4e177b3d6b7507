package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Propose asks the named node, which should be the leader, to append an entry to the log. If the
// state machine rejects the entry, that error is returned and also set in the result.
func (p *Peers) Propose(ctx context.Context, node string, entry cluster.Entry) (cluster.Result, error) {
	data, err := cluster.Encode(entry)
	if err != nil {
		return cluster.Result{}, err
	}
	var out *jacov1.ProposeResponse
	err = p.call(ctx, node, "propose to", proposeTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Propose(ctx, &jacov1.ProposeRequest{Entry: data})
		return err
	})
	if err != nil {
		return cluster.Result{}, err
	}
	result := cluster.Result{Index: out.GetIndex()}
	if out.GetRefusal() != "" {
		result.Err = &remoteError{out.GetMessage(), errorForReason(out.GetRefusal())}
	}
	return result, result.Err
}

// Heartbeat sends a heartbeat to the named node, which should be the leader, and returns the
// leader's time.
func (p *Peers) Heartbeat(ctx context.Context, node string, beat liveness.Heartbeat) (time.Time, error) {
	data, err := json.Marshal(beat)
	if err != nil {
		return time.Time{}, fmt.Errorf("encode heartbeat: %w", err)
	}
	var out *jacov1.HeartbeatResponse
	err = p.call(ctx, node, "send a heartbeat to", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Heartbeat(ctx, &jacov1.HeartbeatRequest{HeartbeatJson: data})
		return err
	})
	return fromTimestamp(out.GetTime()), err
}

// Soft fetches the leader's in-memory status, which is not stored in the raft log. The named node
// should be the leader.
func (p *Peers) Soft(ctx context.Context, node string, query liveness.StatusQuery) (*liveness.LeaderStatus, error) {
	soft := new(liveness.LeaderStatus)
	err := p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.Soft(ctx, &jacov1.SoftRequest{Brief: query.Brief, Alerts: query.Alerts, UpgradeVersion: query.UpgradeVersion})
		if err != nil {
			return err
		}
		if err := json.Unmarshal(out.GetSoftJson(), soft); err != nil {
			return fmt.Errorf("decode the leader's status: %w", err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return soft, nil
}

// Release waits until the leader confirms that no traffic reaches a stopping replica. The named
// node should be the leader. The caller should limit the wait with ctx.
func (p *Peers) Release(ctx context.Context, node string, request liveness.ReleaseRequest) error {
	return p.call(ctx, node, "wait for", longCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		_, err := api.Release(ctx, &jacov1.ReleaseRequest{Index: request.Index, Replica: request.Replica, Named: request.Named})
		return err
	})
}

// ReadIndex fetches a log index that covers every write acknowledged before the call. The named
// node should be the leader.
func (p *Peers) ReadIndex(ctx context.Context, node string) (index uint64, err error) {
	err = p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.ReadIndex(ctx, &jacov1.ReadIndexRequest{})
		index = out.GetIndex()
		return err
	})
	return index, err
}

// Probe asks the first named node whether it can reach the second.
func (p *Peers) Probe(ctx context.Context, node, about string) (bool, error) {
	var out *jacov1.ProbeResponse
	err := p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Probe(ctx, &jacov1.ProbeRequest{Node: about})
		return err
	})
	return out.GetAnswers(), err
}

// Poke asks the named node to poll the repository soon.
func (p *Peers) Poke(ctx context.Context, node string) error {
	return p.call(ctx, node, "poke", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		_, err := api.Poke(ctx, &jacov1.PokeRequest{})
		return err
	})
}

// Refresh asks the named node to poll the git remote now.
func (p *Peers) Refresh(ctx context.Context, node, revision string) (head string, contains bool, err error) {
	var out *jacov1.RefreshResponse
	err = p.call(ctx, node, "refresh the repository on", longCallTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Refresh(ctx, &jacov1.RefreshRequest{Revision: revision})
		return err
	})
	return out.GetHead(), out.GetContains(), err
}

// keepError returns err unchanged, for callers that convert the error later.
func keepError(err error) error { return err }

// Segment fetches a segment's file from the named node. The caller must check the file with
// cluster.CheckSegment.
func (p *Peers) Segment(ctx context.Context, node string, s cluster.Segment) ([]byte, error) {
	var data bytes.Buffer
	err := p.call(ctx, node, "fetch a segment from", longCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		stream, err := api.Segment(ctx, &jacov1.SegmentRequest{
			First: s.First, Hash: s.Hash[:], Evidence: s.Kind == cluster.EvidenceSegment, Catalog: s.Catalog, Compressed: true,
		})
		if err != nil {
			return err
		}
		for {
			chunk, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			if data.Len()+len(chunk.GetChunk()) > cluster.MaxSegmentBytes {
				return fmt.Errorf("%s: %w: larger than %d bytes", s, cluster.ErrCorrupt, cluster.MaxSegmentBytes)
			}
			data.Write(chunk.GetChunk())
		}
	})
	if err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// errTokenMismatch is returned when the leader issues a token for a different checkpoint or cluster than
// requested.
var errTokenMismatch = errors.New("the leader issued a token that does not match this node's CA or checkpoint: the token must not be used")

// IssueToken asks the named node, which should be the leader, to issue a token. It verifies that
// the token contains the hash of this node's CA. For a join token, it also verifies the hash of the
// request's checkpoint.
func (p *Peers) IssueToken(ctx context.Context, node string, authority [32]byte, request IssueTokenRequest) (*IssuedToken, error) {
	var hash []byte
	if request.CheckpointHash != [32]byte{} {
		hash = request.CheckpointHash[:]
	}
	var issued *IssuedToken
	err := p.call(ctx, node, "request a token from", proposeTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.IssueToken(ctx, &jacov1.IssueTokenRequest{
			Kind: string(request.Kind), TtlSeconds: int64(request.TTL / time.Second), Operator: request.Operator,
			Name: request.Name, Owner: request.Owner, CheckpointHash: hash, Deployments: request.Scope.Deployments, NoLogs: request.Scope.NoLogs,
		})
		if err != nil {
			return err
		}
		issued, err = issuedToken(out)
		return err
	})
	if err != nil {
		return nil, err
	}
	want := Token{ID: issued.Token.ID, Secret: issued.Token.Secret, Kind: request.Kind, Authority: authority}
	if request.Kind == cluster.TokenJoin {
		want.Checkpoint = request.CheckpointHash
	}
	if issued.Token != want {
		return nil, fmt.Errorf("request a token from node %s: %w", node, errTokenMismatch)
	}
	return issued, nil
}

// Join forwards a join request to the named node, which should be the leader.
func (p *Peers) Join(ctx context.Context, node string, request *JoinRequest) (*Admission, error) {
	var out *jacov1.JoinResponse
	err := p.call(ctx, node, "forward the join request to", joinTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Join(request.withFormat(ctx), request.message())
		return err
	})
	if err != nil {
		return nil, err
	}
	return admissionOf(out)
}

// UnitKey asks a voter for the age private key that decrypts the secrets of a deployment or of
// cluster.yaml. The voter returns only keys that this node needs; see identity.UnitKeysOf.
func (p *Peers) UnitKey(ctx context.Context, node, unit string) (*identity.UnitKey, error) {
	var key *identity.UnitKey
	err := p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.UnitKey(ctx, &jacov1.UnitKeyRequest{Unit: unit})
		if err != nil {
			return err
		}
		if key, err = identity.ParseUnitKey(out.GetIdentity()); err == nil {
			key.Generation = out.GetGeneration()
		}
		return err
	})
	return key, err
}
