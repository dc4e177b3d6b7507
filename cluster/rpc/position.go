package rpc

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// Position is a node's verification state, with the settings that are needed to continue from it.
type Position struct {
	signing.Position
	Rules     signing.Rules `json:"rules"`
	ClusterID string        `json:"cluster_id"`
	Branch    string        `json:"branch"`
	// Version is the node's jacod version. Nodes before 0.8 omit it.
	Version string `json:"version,omitempty"`
	// Partial is set if Units has only the deployments that the caller's token covers.
	Partial bool `json:"partial,omitempty"`
}

// readableBy returns the part of the position that a reader may see. Of a waiting policy, a reader with a
// partial scope gets only the fields that decide which signatures count.
func (p Position) readableBy(reader status.Reader) Position {
	if !reader.Partial() {
		return p
	}
	all := p.Units
	p.Units, p.Partial = make(map[string]signing.Unit), true
	for name, u := range all {
		if name != signing.ClusterUnit && reader.MayRead(name) {
			p.Units[name] = withoutOtherNames(u)
		}
	}
	if p.Policy != nil {
		p.Policy = &signing.WaitingPolicy{InForce: p.Policy.InForce, Since: p.Policy.Since, Suspended: p.Policy.Suspended}
	}
	return p
}

// withoutOtherNames returns a unit without the fields that can name another deployment.
func withoutOtherNames(u signing.Unit) signing.Unit {
	u.Blocked, u.Changes = nil, slices.Clone(u.Changes)
	for i := range u.Changes {
		parts := slices.Clone(u.Changes[i].Parts)
		for j := range parts {
			parts[j].Renames = ""
		}
		u.Changes[i].Parts = parts
	}
	return u
}

// Position implements the Control service.
func (s *Server) Position(ctx context.Context, _ *jacov1.PositionRequest) (*jacov1.PositionResponse, error) {
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(member.Position().readableBy(member.reader(ctx)))
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.PositionResponse{PositionJson: data}, nil
}

// Position implements the Control service.
func (r readControl) Position(ctx context.Context, in *jacov1.PositionRequest) (*jacov1.PositionResponse, error) {
	return r.server.Position(ctx, in)
}

// Position returns the node's verification state.
func (c *Client) Position(ctx context.Context) (*Position, error) {
	out, err := c.api.Position(ctx, &jacov1.PositionRequest{})
	if err != nil {
		return nil, c.explain(err)
	}
	var p Position
	if err := json.Unmarshal(out.GetPositionJson(), &p); err != nil {
		return nil, fmt.Errorf("decode the node's position: %w", err)
	}
	if err := c.checkVersion(p.Version); err != nil {
		return nil, err
	}
	return &p, nil
}
