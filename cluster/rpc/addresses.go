package rpc

import (
	"context"
	"errors"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// PeerAddresses handles the call with which members find each other after their addresses have changed.
type PeerAddresses interface {
	// ExchangeAddresses receives the address of the calling node, and returns the members' addresses by name.
	// An empty address asks only for the address at which the cluster runs the calling node.
	ExchangeAddresses(ctx context.Context, node, address string) map[string]string
}

// ExchangeAddresses implements the Peer service.
func (s *peerServer) ExchangeAddresses(ctx context.Context, in *jacov1.ExchangeAddressesRequest) (*jacov1.ExchangeAddressesResponse, error) {
	if s.network.Addresses == nil {
		return nil, toStatus(errors.ErrUnsupported)
	}
	return &jacov1.ExchangeAddressesResponse{Addresses: s.network.Addresses.ExchangeAddresses(ctx, callerOf(ctx), in.GetAddress())}, nil
}

// ExchangeAddresses sends this node's address to the named node, and returns the members' addresses by name.
func (p *Peers) ExchangeAddresses(ctx context.Context, node, own string) (addresses map[string]string, err error) {
	err = p.call(ctx, node, "exchange addresses with", proposeTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.ExchangeAddresses(ctx, &jacov1.ExchangeAddressesRequest{Address: own})
		addresses = out.GetAddresses()
		return err
	})
	return addresses, err
}
