package verifier

import (
	"cmp"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// takeOverApprovers returns the signers of the takeovers in the newly compiled deployments. It
// returns nil under older rules, which count every approver of the compose file.
func (e *Evaluation) takeOverApprovers(before *Record, results map[string]*compiled) map[string]*cluster.TakeOverApprovers {
	if e.Rules < signing.RulesChanges {
		return nil
	}
	all, sources := map[string]*cluster.TakeOverApprovers{}, e.movedFrom(before)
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
		for _, source := range slices.Sorted(maps.Keys(sources)) {
			if source != name && slices.Contains(e.Verdict.Approved, name) {
				approvers = approvers.Receive(sources[source])
			}
		}
		if result.deployment != nil {
			approvers = approvers.Compile(result.deployment)
		}
		all[name] = approvers
	}
	return all
}

// movedFrom returns the records of the deployments that may have lost a file with a refused takeover
// in this verdict. Those are the invalid deployments that change, and the deployments that change and
// are then removed.
func (e *Evaluation) movedFrom(before *Record) map[string]*cluster.TakeOverApprovers {
	sources := map[string]*cluster.TakeOverApprovers{}
	for name, record := range before.Units {
		if record.Invalid == nil || name == signing.ClusterUnit {
			continue
		}
		unit := e.Verdict.Position.Units[name]
		if unit.Tree != record.Invalid.Tree || slices.ContainsFunc(e.Verdict.Commits, func(c signing.SignedCommit) bool { return c.Commit == unit.Since }) {
			sources[name] = record.Invalid.takeOverApprovers()
		}
	}
	for name := range e.Verdict.Passed {
		if !e.lastBeforeRemoval(name).IsZero() {
			sources[name] = &cluster.TakeOverApprovers{} // see Halfway
		}
	}
	return sources
}

// lastBeforeRemoval returns the last revision of a deployment that the verdict approves and then
// removes, or zero.
func (e *Evaluation) lastBeforeRemoval(name string) signing.Hash {
	passed, unit := e.Verdict.Passed[name], e.Verdict.Position.Units[name]
	if len(passed) == 0 || passed[len(passed)-1].Tree.IsZero() || !unit.Tree.IsZero() && unit.Removed.IsZero() {
		return signing.Hash{}
	}
	return passed[len(passed)-1].Revision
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
		if err := cmp.Or(result.deployment.Gate(gate), terms.CheckReclaims(result.deployment, gate.Privileges)); err != nil {
			results[name] = &compiled{invalid: err}
		}
	}
}
