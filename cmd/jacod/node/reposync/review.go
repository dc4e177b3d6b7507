package reposync

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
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

// DeclaresPreview reports whether a deployment's approved files mark it as a preview. If it has none, the given waiting
// revision decides. Every node gets the same result, or an error.
func (s *Service) DeclaresPreview(ctx context.Context, deployment, revision string) (bool, error) {
	if unit := s.Verifier.Record().Position.Units[deployment]; !unit.Tree.IsZero() {
		return isPreview(s.Objects, unit.Tree, unit.Folder, unit.Environment), nil
	}
	r, err := s.Review(ctx, deployment)
	if err != nil {
		return false, err
	}
	if r.Head.String() != revision {
		return false, fmt.Errorf("the node that polls the repository has %s at %s, not at %s", deployment, r.Head, revision)
	}
	return r.Preview, nil
}

func isPreview(src signing.Source, tree signing.Hash, folder, environment string) bool {
	declared, _ := desired.IsPreviewEnvironment(signing.NewTreeFS(src, tree), folder, environment) // an invalid preview counts too
	return declared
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
	if to := comparison.To; comparison.Folder != "" && to.Environment != "" {
		r.Preview = isPreview(comparison.Source, to.Tree, comparison.Folder, to.Environment)
	}
	return r.Public(), nil
}
