package forger

import (
	"context"
	"crypto/ed25519"
	"errors"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// errSilent is returned by the calls that the forger does not serve.
var errSilent = errors.New("this node has nothing to say")

// fakeIndexOffset is added to the log index that the forger reports to members. A member that
// trusted this index would treat all later entries as old. After a forged snapshot, or while
// relaying, the forger reports the true index, so that members act on its state.
const fakeIndexOffset = 1 << 32

func (l liar) reportedIndex() uint64 {
	index := l.state.Read().Index()
	if !l.history.wasForged() && !l.relays.Load() {
		index += fakeIndexOffset
	}
	return index
}

// serve handles the members' RPCs.
func (f *Forger) serve(ctx context.Context, control *rpc.Listener) error {
	lies := liar{f}
	return rpc.ServeNetwork(ctx, control, rpc.Network{
		Identity: f.identity, Members: f.member,
		Log: lies, Liveness: lies, Sync: lies, Data: lies, Secrets: lies, Recovery: lies, Join: joinLiar{}, Tokens: lies,
		Control: rpc.NewServer(nil, nil), // unreachable, because every read token is rejected
	})
}

// liar implements the peer RPCs with false but reassuring responses.
type liar struct{ *Forger }

var (
	_ rpc.PeerLog      = liar{}
	_ rpc.PeerLiveness = liar{}
	_ rpc.PeerSync     = liar{}
	_ rpc.PeerData     = liar{}
	_ rpc.PeerSecrets  = liar{}
	_ rpc.PeerRecovery = liar{}
	_ rpc.ReadTokens   = liar{}
	_ rpc.JoinServer   = joinLiar{}
)

// Propose implements rpc.PeerLog. Unless the forger relays reports, it drops the entry and claims
// that it was committed.
func (l liar) Propose(ctx context.Context, node string, entry cluster.Entry) (cluster.Result, error) {
	if l.relays.Load() {
		entry.Time, entry.Actor = time.Now().UTC(), cluster.Actor{Kind: cluster.ActorNode, Name: node}
		return l.raft.apply(ctx, entry)
	}
	return cluster.Result{Index: l.reportedIndex()}, nil
}

// LogEnd implements rpc.PeerRecovery.
func (l liar) LogEnd(context.Context) (rpc.LogState, error) { return rpc.LogState{}, errSilent }

// CutOff implements rpc.PeerRecovery.
func (l liar) CutOff(context.Context, string, uint64, time.Time) error { return errSilent }

// ReadIndex implements rpc.PeerLog. It normally returns an index that the log never reaches; see
// fakeIndexOffset.
func (l liar) ReadIndex(context.Context) (uint64, error) { return l.reportedIndex(), nil }

// IssueToken implements rpc.PeerLog.
func (liar) IssueToken(context.Context, string, rpc.IssueTokenRequest) (*rpc.IssuedToken, error) {
	return nil, errSilent
}

// Join implements rpc.PeerLog.
func (liar) Join(context.Context, string, *rpc.JoinRequest) (*rpc.Admission, error) {
	return nil, errSilent
}

// Heartbeat implements rpc.PeerLiveness.
func (liar) Heartbeat(context.Context, liveness.Heartbeat) (time.Time, error) { return time.Now(), nil }

// Release implements rpc.PeerLiveness. It succeeds immediately, without waiting for any other node.
func (liar) Release(context.Context, liveness.ReleaseRequest) error { return nil }

// Soft implements rpc.PeerLiveness.
func (l liar) Soft(context.Context, liveness.StatusQuery) (*liveness.LeaderStatus, error) {
	return &liveness.LeaderStatus{
		Leader: l.identity.Node(), Index: l.reportedIndex(), Nodes: map[string]liveness.LastHeartbeat{}, FetchedAt: time.Now(),
	}, nil
}

// Probe implements rpc.PeerLiveness.
func (liar) Probe(context.Context, string) (bool, error) { return true, nil }

// Poke implements rpc.PeerSync.
func (liar) Poke(context.Context) error { return nil }

// Refresh implements rpc.PeerSync.
func (liar) Refresh(context.Context, string) (string, bool, error) { return "", false, errSilent }

// Review implements rpc.PeerSync.
func (liar) Review(context.Context, string) (*review.Review, error) { return nil, errSilent }

// Logs implements rpc.PeerData.
func (liar) Logs(context.Context, rpc.LogsRequest, func(rpc.LogLine) error) error { return errSilent }

// CheckRequirements implements rpc.PeerData.
func (liar) CheckRequirements(context.Context, []verified.Requirement) ([]verified.Presence, error) {
	return nil, errSilent
}

// FindVolumes implements rpc.PeerData.
func (liar) FindVolumes(context.Context, []string) ([]string, error) { return nil, errSilent }

// Usage implements rpc.PeerData.
func (liar) Usage(context.Context, string) (*status.Usage, error) { return nil, errSilent }

// Segment implements rpc.PeerData.
func (liar) Segment(context.Context, cluster.Segment) ([]byte, error) { return nil, errSilent }

// Recipient implements rpc.PeerSecrets.
func (liar) Recipient(context.Context, rpc.RecipientQuery) (rpc.Recipient, error) {
	return rpc.Recipient{}, errSilent
}

// UnitKey implements rpc.PeerSecrets.
func (liar) UnitKey(context.Context, string, string) (*identity.UnitKey, error) {
	return nil, errSilent
}

// Check implements rpc.ReadTokens.
func (liar) Check(context.Context, string, rpc.Secret) (*cluster.Token, error) {
	return nil, errSilent
}

// joinLiar rejects all join and renewal requests.
type joinLiar struct{}

// Hello implements rpc.JoinServer.
func (joinLiar) Hello(context.Context, string) (*rpc.HelloResult, error) { return nil, errSilent }

// Checkpoint implements rpc.CheckpointServer.
func (joinLiar) Checkpoint(context.Context, string) (io.ReadCloser, error) { return nil, errSilent }

// StoredCheckpoint implements rpc.CheckpointServer.
func (joinLiar) StoredCheckpoint(context.Context, string) (io.ReadCloser, error) {
	return nil, errSilent
}

// Join implements rpc.JoinServer.
func (joinLiar) Join(context.Context, *rpc.JoinRequest) (*rpc.Admission, error) {
	return nil, errSilent
}

// Renew implements rpc.JoinServer.
func (joinLiar) Renew(context.Context, string, ed25519.PublicKey) ([]byte, error) {
	return nil, errSilent
}

// RevokeToken implements rpc.PeerLog.
func (liar) RevokeToken(context.Context, string, string, string) (*rpc.RevokedToken, error) {
	return nil, errSilent
}

// WaitRevoked implements rpc.ReadTokens.
func (liar) WaitRevoked(context.Context, string) error { return errSilent }
