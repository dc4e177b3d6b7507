package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jaco-sh/jaco/cluster"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// RecoverRequest holds the arguments of `jaco bootstrap recover`.
type RecoverRequest struct {
	// Confirmed is set once the operator has seen what the recovery loses, and Lost lists the
	// voters that the operator was shown. An unconfirmed request changes nothing.
	Confirmed bool
	Lost      []string
	// Resume undoes a cut-off of the local node instead of recovering the cluster.
	Resume bool
}

// RecoverResult describes what a recovery would lose or, for a confirmed request, what it did.
type RecoverResult struct {
	Lost  []string // the voters that are cut off
	Lines []string // output for the operator
}

// LogState describes a node's raft log, for recovering a cluster that has no leader.
type LogState struct {
	End   cluster.LogEnd
	Epoch uint64 // the number of times that the cluster was recovered
	Voter bool   // whether the node considers itself a voter
	// Steady reports that the node has a leader and has not just returned from an outage.
	Steady bool
}

// PeerRecovery handles the peer calls that are used after the majority of voters is lost. node is
// the caller, according to its certificate.
type PeerRecovery interface {
	// LogEnd returns the state of this node's log.
	LogEnd(ctx context.Context) (LogState, error)
	// CutOff notifies this node that node has recovered the cluster without it.
	CutOff(ctx context.Context, node string, epoch uint64, at time.Time) error
}

// Recover implements the Control service.
func (s *Server) Recover(ctx context.Context, in *jacov1.RecoverRequest) (*jacov1.RecoverResponse, error) {
	if err := requireRoot(ctx); err != nil {
		return nil, toStatus(err)
	}
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	result, err := member.Recover(ctx, operatorOf(ctx), &RecoverRequest{Confirmed: in.GetConfirmed(), Lost: in.GetLost(), Resume: in.GetResume()})
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.RecoverResponse{Lost: result.Lost, Lines: result.Lines}, nil
}

// Recover makes the local node the cluster's only voter. An unconfirmed request only reports what
// would be lost.
func (c *Client) Recover(ctx context.Context, request *RecoverRequest) (*RecoverResult, error) {
	out, err := c.api.Recover(ctx, &jacov1.RecoverRequest{Confirmed: request.Confirmed, Lost: request.Lost, Resume: request.Resume})
	if err != nil {
		return nil, c.explain(err)
	}
	return &RecoverResult{out.GetLost(), out.GetLines()}, nil
}

// LogEnd implements the Peer service.
func (s *peerServer) LogEnd(ctx context.Context, _ *jacov1.LogEndRequest) (*jacov1.LogEndResponse, error) {
	state, err := s.network.Recovery.LogEnd(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.LogEndResponse{
		Index: state.End.Index, Term: state.End.Term, Time: toTimestamp(state.End.Time), Epoch: state.Epoch, Voter: state.Voter, Steady: state.Steady,
	}, nil
}

// CutOff implements the Peer service.
func (s *peerServer) CutOff(ctx context.Context, in *jacov1.CutOffRequest) (*jacov1.CutOffResponse, error) {
	if err := s.network.Recovery.CutOff(ctx, callerOf(ctx), in.GetEpoch(), fromTimestamp(in.GetTime())); err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.CutOffResponse{}, nil
}

// LogEnd asks node for the state of its log. known is false if the call fails, or if the node is
// too old to support it.
func (p *Peers) LogEnd(ctx context.Context, node string) (state LogState, known bool, err error) {
	err = p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.LogEnd(ctx, &jacov1.LogEndRequest{})
		if status.Code(err) == codes.Unimplemented {
			return nil
		}
		known = err == nil
		state = LogState{
			End:   cluster.LogEnd{Index: out.GetIndex(), Term: out.GetTerm(), Time: fromTimestamp(out.GetTime())},
			Epoch: out.GetEpoch(), Voter: out.GetVoter(), Steady: out.GetSteady(),
		}
		return err
	})
	return state, known, err
}

// CutOff notifies node that this node has recovered the cluster without it.
func (p *Peers) CutOff(ctx context.Context, node string, epoch uint64, at time.Time) error {
	return p.call(ctx, node, "cut off", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		_, err := api.CutOff(ctx, &jacov1.CutOffRequest{Epoch: epoch, Time: toTimestamp(at)})
		return err
	})
}
