package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jaco-sh/jaco/cluster"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// RecoverRequest is what `jaco bootstrap recover` asks for.
type RecoverRequest struct {
	// Confirmed says that the operator was shown what is lost, and Lost the voters that
	// this was said of. Without it nothing is changed.
	Confirmed bool
	Lost      []string
	// Resume takes a cut-off of the local node back instead of recovering the cluster.
	Resume bool
}

// RecoverResult is what a recovery costs or, once confirmed, has brought about.
type RecoverResult struct {
	Lost  []string // the voters that are cut off
	Lines []string // for the operator
}

// LogState is how the log of a node stands when there is no leader.
type LogState struct {
	End   cluster.LogEnd
	Epoch uint64 // how often the cluster was recovered
	Voter bool   // the node votes, as it has it
	// Steady reports that the node has a leader and has not just returned from an outage.
	Steady bool
}

// PeerRecovery is what members ask each other when most voters are lost. node is the
// caller, by its certificate.
type PeerRecovery interface {
	// LogEnd returns where the answering node's log ends.
	LogEnd(ctx context.Context) (LogState, error)
	// CutOff says that node has recovered the cluster without the answering one.
	CutOff(ctx context.Context, node string, epoch uint64, at time.Time) error
}

// Recover implements the service.
func (s *Server) Recover(ctx context.Context, in *jacov1.RecoverRequest) (*jacov1.RecoverResponse, error) {
	if err := fromRoot(ctx); err != nil {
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

// Recover has the local node go on as the cluster's only voter or, before that is
// confirmed, say what would be lost.
func (c *Client) Recover(ctx context.Context, request *RecoverRequest) (*RecoverResult, error) {
	out, err := c.api.Recover(ctx, &jacov1.RecoverRequest{Confirmed: request.Confirmed, Lost: request.Lost, Resume: request.Resume})
	if err != nil {
		return nil, c.explain(err)
	}
	return &RecoverResult{out.GetLost(), out.GetLines()}, nil
}

// LogEnd implements the service.
func (s *peerServer) LogEnd(ctx context.Context, _ *jacov1.LogEndRequest) (*jacov1.LogEndResponse, error) {
	state, err := s.network.Recovery.LogEnd(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.LogEndResponse{
		Index: state.End.Index, Term: state.End.Term, Time: toTimestamp(state.End.Time), Epoch: state.Epoch, Voter: state.Voter, Steady: state.Steady,
	}, nil
}

// CutOff implements the service.
func (s *peerServer) CutOff(ctx context.Context, in *jacov1.CutOffRequest) (*jacov1.CutOffResponse, error) {
	if err := s.network.Recovery.CutOff(ctx, callerOf(ctx), in.GetEpoch(), fromTimestamp(in.GetTime())); err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.CutOffResponse{}, nil
}

// LogEnd asks a node where its log ends. A build that cannot say is not known.
func (p *Peers) LogEnd(ctx context.Context, node string) (state LogState, known bool, err error) {
	err = p.call(ctx, node, "ask", softTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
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

// CutOff tells a node that this one has recovered the cluster without it.
func (p *Peers) CutOff(ctx context.Context, node string, epoch uint64, at time.Time) error {
	return p.call(ctx, node, "cut off", softTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		_, err := api.CutOff(ctx, &jacov1.CutOffRequest{Epoch: epoch, Time: toTimestamp(at)})
		return err
	})
}
