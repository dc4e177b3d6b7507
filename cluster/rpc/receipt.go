package rpc

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// maxReceiptName limits the name in a request for a receipt, because errors repeat the name.
const maxReceiptName = 128

// Receipt implements the Control service.
func (s *Server) Receipt(ctx context.Context, in *jacov1.ReceiptRequest) (*jacov1.ReceiptResponse, error) {
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	if name := in.GetDeployment(); name == "" || len(name) > maxReceiptName {
		return nil, toStatus(fmt.Errorf("%w: a receipt needs the name of a deployment", cluster.ErrInvalid))
	}
	receipt, err := member.Receipt(ctx, in.GetDeployment())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.ReceiptResponse{Receipt: receipt}, nil
}

// Receipt implements the Control service. Readers may call it, because a receipt states only what
// the status shows, and approves nothing.
func (r readControl) Receipt(ctx context.Context, in *jacov1.ReceiptRequest) (*jacov1.ReceiptResponse, error) {
	return r.server.Receipt(ctx, in)
}

// Receipt returns the node's signed statement that a deployment is healthy, and since when.
func (c *Client) Receipt(ctx context.Context, deployment string) (string, error) {
	out, err := c.api.Receipt(ctx, &jacov1.ReceiptRequest{Deployment: deployment})
	if err != nil {
		return "", c.explain(err)
	}
	return out.GetReceipt(), nil
}
