package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// checkRequirementsTimeout limits how long a plan waits for this node's Docker Engine and file systems.
const checkRequirementsTimeout = 4 * time.Second

// checkRequirements asks a node whether it meets the requirements.
func (a controlService) checkRequirements(ctx context.Context, node string, requirements []verified.Requirement) ([]verified.Presence, error) {
	if node == a.member.info.Node {
		return peerService{a.member}.CheckRequirements(ctx, requirements)
	}
	return a.member.peers.CheckRequirements(ctx, node, requirements)
}

// CheckRequirements implements rpc.PeerData. A plan is not signed, so the result for a path is unknown unless this
// node's trust policy allows the deployment to use that path.
func (n peerService) CheckRequirements(ctx context.Context, requirements []verified.Requirement) ([]verified.Presence, error) {
	ctx, cancel := context.WithTimeout(ctx, checkRequirementsTimeout)
	defer cancel()
	position := n.member.verifier.Record().Position
	trust, err := position.Trust(n.member.objects)
	if err != nil {
		return nil, fmt.Errorf("read the accepted trust policy: %w", err)
	}
	results := make([]verified.Presence, len(requirements))
	hostPaths := n.member.engine.HostPaths(n.member.mountPointsDirectory())
	for i, r := range requirements {
		if ctx.Err() == nil && mayCheck(trust.UnitPrivileges(position, r.Deployment), r) {
			results[i], _ = agent.CheckRequirement(ctx, n.member.engine, hostPaths, r) // the plan lists an unknown result as not checked
		}
	}
	return results, nil
}

// mayCheck reports whether a deployment's privileges allow it to learn the result of a check.
func mayCheck(privileges []string, r verified.Requirement) bool {
	switch r.Kind {
	case verified.RequiresMount, verified.RequiresContent:
		return desired.MayMount(privileges, r.Name)
	case verified.RequiresDevice:
		return slices.Contains(privileges, desired.PrivilegeDevices)
	default:
		return true
	}
}
