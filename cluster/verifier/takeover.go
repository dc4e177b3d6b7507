package verifier

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// takeOverApprovers returns the signers of the takeovers in the newly compiled deployments. It
// returns nil under older rules, which count every approver of the compose file.
func (e *Evaluation) takeOverApprovers(results map[string]*compiled) map[string]*cluster.TakeOverApprovers {
	if e.Rules < signing.RulesChanges {
		return nil
	}
	all := map[string]*cluster.TakeOverApprovers{}
	for name, result := range results {
		if name == signing.ClusterUnit {
			continue
		}
		record := e.Units[name]
		approvers := record.Invalid.takeOverApprovers()
		// A verdict has no signers for a superseded revision. If that makes the deployment invalid,
		// the leader claims the superseded revision first; see Halfway.
		for _, passed := range e.Verdict.Passed[name] {
			approvers = approvers.Approve(nil)
			if passed.Tree.IsZero() || record.Active != nil && passed.Tree == record.Active.Tree {
				approvers = nil
			}
		}
		if approvers == nil || slices.Contains(e.Verdict.Approved, name) {
			approvers = approvers.Approve(e.Verdict.FullApprovers[name])
		}
		if result.deployment != nil {
			approvers = approvers.Compile(result.deployment)
		}
		all[name] = approvers
	}
	return all
}

// takeOverApprovers returns nil if there is no invalid revision.
func (p *InvalidPin) takeOverApprovers() *cluster.TakeOverApprovers {
	switch {
	case p == nil:
		return nil
	case p.TakeOvers == nil:
		return &cluster.TakeOverApprovers{}
	}
	return p.TakeOvers
}

// refuseTakeOvers marks a newly compiled deployment as invalid, in the map "results", if it takes
// over another deployment's volume without permission. A takeover is permitted if its approvers
// could also have approved the deployment that loses the volume.
func (e *Evaluation) refuseTakeOvers(results map[string]*compiled, terms cluster.TakeOver) {
	for name, result := range results {
		if result.deployment == nil || result.invalid != nil {
			continue
		}
		gate := e.gate(name)
		gate.TakeOver = func(n desired.Need) string { return terms.Missing(name, e.Verdict.Position.Units[name], n) }
		if err := result.deployment.Gate(gate); err != nil {
			results[name] = &compiled{invalid: err}
		}
	}
}
