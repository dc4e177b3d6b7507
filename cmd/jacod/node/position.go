package node

import "github.com/jaco-sh/jaco/cluster/rpc"

// Position implements rpc.Member.
func (a controlService) Position() rpc.Position {
	record := a.member.verifier.Record()
	p := rpc.Position{
		Position:  record.Position,
		Rules:     a.member.verifier.Rules(),
		ClusterID: record.ClusterID,
		Version:   a.member.config.Version,
	}
	if meta := a.member.state.Read().Meta(); meta != nil {
		p.Branch = meta.Repo.Branch
	}
	return p
}
