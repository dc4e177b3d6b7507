package reposync

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// Review describes the waiting change of a unit, without private values. Only the node that polls the repository
// has the unapproved files, so any other node asks that node.
func (s *Service) Review(ctx context.Context, unit string) (*review.Review, error) {
	switch node := s.PollingNode(); node {
	case "":
		return nil, errNoSync
	case s.Node:
		return PeerService{s}.Review(ctx, unit)
	default:
		return s.Peers.Review(ctx, node, unit)
	}
}

// Source returns the repository's objects. It has unapproved files only on the node that polls the repository.
func (s *Service) Source(ctx context.Context) signing.Source {
	if syncer := s.syncer.Load(); syncer != nil {
		return syncer.Source(ctx)
	}
	return s.Objects
}

// reviewCache holds the last review of each unit with a waiting change. Its lock also limits the node to
// compiling one unapproved revision at a time.
type reviewCache struct {
	mu      sync.Mutex
	reviews map[string]*review.Review
}

// Review implements rpc.PeerSync.
func (n PeerService) Review(ctx context.Context, unit string) (*review.Review, error) {
	s := n.Service
	syncer, view := s.syncer.Load(), s.Verifier.View()
	if syncer == nil || view == nil {
		return nil, errNoSync
	}
	pending := view.WaitingChanges(s.State.Read().Sync())
	at := slices.IndexFunc(pending, func(p signing.Pending) bool { return p.Unit == unit })
	if at < 0 {
		return nil, fmt.Errorf("%w: no change of %.100q waits for approval", rpc.ErrNotFound, unit)
	}
	base := view.Approved[unit]
	request := signing.CompareRequest{
		Unit: unit, Environments: view.Environments, Base: base.Commit, BaseEnvironment: base.Environment, Head: pending[at].Revision,
	}
	s.reviews.mu.Lock()
	defer s.reviews.mu.Unlock()
	if known := s.reviews.reviews[unit]; known != nil && known.Base == request.Base && known.Head == request.Head {
		return known, nil
	}
	r, err := s.reviewOf(syncer.Source(ctx), request)
	if err != nil {
		return nil, err
	}
	if s.reviews.reviews == nil || len(s.reviews.reviews) > len(pending) {
		s.reviews.reviews = map[string]*review.Review{}
	}
	s.reviews.reviews[unit] = r
	return r, nil
}

func (s *Service) reviewOf(src signing.Source, request signing.CompareRequest) (*review.Review, error) {
	trust, err := s.Verifier.Record().Position.Trust(src)
	if err != nil {
		return nil, err
	}
	comparison, err := trust.Compare(src, request)
	if err != nil {
		return nil, err
	}
	r, err := review.Of(comparison, trust, s.Clock())
	if err != nil {
		return nil, err
	}
	return r.Public(), nil
}
