package verifier

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// refuseLapsed fills in e.unstarted. It marks a newly compiled deployment as invalid, in the map "results", if the
// deployment contains changes that have never run and whose approvals no longer count. The map "before" holds
// the records before the claim, which a renamed deployment continues.
func (e *Evaluation) refuseLapsed(before map[string]UnitRecord, results map[string]*compiled) {
	e.unstarted = map[string]cluster.Unstarted{}
	for name, result := range results {
		record, unit := e.Units[name], e.Verdict.Position.Units[name]
		if e.Rules < signing.RulesChanges || name == signing.ClusterUnit || record.Active != nil && record.Active.Tree == unit.Tree {
			continue
		}
		followsInvalid := record.Invalid != nil && !e.startsFromRunning(name)
		if old := before[e.Verdict.Reviews[name].Renamed]; old.Invalid != nil && record.Active == nil {
			record, followsInvalid = old, true
		}
		unstarted := cluster.Unstarted{Approvals: approvalsSince(record.Active, unit)}
		if followsInvalid {
			err := unstarted.CheckApprovals(e.Trust.For(e.Verdict.Position, name), name, unit, slices.Contains(e.Verdict.Approved, name))
			unstarted.Lapsed = err != nil || record.Invalid.Lapsed && !slices.Contains(e.Verdict.Reapproved, name)
			if err != nil && result.invalid == nil {
				results[name] = &compiled{invalid: err}
			}
		}
		e.unstarted[name] = unstarted
	}
}

// startsFromRunning reports whether the revision before a unit's new revision has the content that runs.
func (e *Evaluation) startsFromRunning(name string) bool {
	record, passed := e.Units[name], e.Verdict.Passed[name]
	if len(passed) == 0 {
		return record.Invalid == nil
	}
	last := passed[len(passed)-1].Tree
	return last.IsZero() && record.Active == nil || record.Active != nil && last == record.Active.Tree
}

// approvalsSince returns the approvals of a unit that were given after the revision that runs, which may be nil.
func approvalsSince(running *Pin, unit signing.Unit) []signing.Approval {
	all := func(approvals []signing.Approval, grounds []signing.Ground) []signing.Approval {
		approvals = slices.Clone(approvals)
		for _, g := range grounds {
			approvals = append(approvals, g.Approvals...)
		}
		return approvals
	}
	var earlier []signing.Approval
	if running != nil {
		earlier = all(running.Signers, running.Grounds)
	}
	return slices.DeleteFunc(all(unit.Signers, unit.Grounds), func(a signing.Approval) bool {
		return slices.ContainsFunc(earlier, func(b signing.Approval) bool { return a.Key == b.Key && a.Commit == b.Commit })
	})
}
