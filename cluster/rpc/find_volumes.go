package rpc

import (
	"context"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// findVolumesTimeout limits how long a plan waits for one node's Docker Engine.
const findVolumesTimeout = 5 * time.Second

// FindVolumes implements the Peer service.
func (s *peerServer) FindVolumes(ctx context.Context, in *jacov1.FindVolumesRequest) (*jacov1.FindVolumesResponse, error) {
	found, err := s.network.Data.FindVolumes(ctx, in.GetNames())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.FindVolumesResponse{Names: found}, nil
}

// FindVolumes returns the given Docker volumes that exist on a node.
func (p *Peers) FindVolumes(ctx context.Context, node string, names []string) (found []string, err error) {
	err = p.call(ctx, node, "ask", findVolumesTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.FindVolumes(ctx, &jacov1.FindVolumesRequest{Names: names})
		found = out.GetNames()
		return err
	})
	return found, err
}
