package rpc

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jaco-sh/jaco/cluster/review"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Review implements the Peer service.
func (s *peerServer) Review(ctx context.Context, in *jacov1.ReviewRequest) (*jacov1.ReviewResponse, error) {
	r, err := s.network.Sync.Review(ctx, in.GetUnit())
	if err != nil {
		return nil, toStatus(err)
	}
	data, err := json.Marshal(r)
	if err != nil {
		return nil, toStatus(fmt.Errorf("encode review: %w", err))
	}
	return &jacov1.ReviewResponse{ReviewJson: data}, nil
}

// Review asks the node that polls the repository to describe the waiting change of a unit.
func (p *Peers) Review(ctx context.Context, node, unit string) (*review.Review, error) {
	r := new(review.Review)
	return r, p.call(ctx, node, "ask", longCallTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.Review(ctx, &jacov1.ReviewRequest{Unit: unit})
		if err != nil {
			return err
		}
		return json.Unmarshal(out.GetReviewJson(), r)
	})
}
