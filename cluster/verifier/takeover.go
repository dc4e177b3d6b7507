package verifier

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// authorsSince returns the signers who have approved changes of a unit after the revision that runs, which may be
// nil. It omits approvals that cover only image tags.
func authorsSince(running *Pin, unit signing.Unit) []string {
	approvalsOf := func(approvals []signing.Approval, grounds []signing.Ground) []signing.Approval {
		approvals = slices.Clone(approvals)
		for _, g := range grounds {
			approvals = append(approvals, g.Approvals...)
		}
		return approvals
	}
	var earlier []signing.Approval
	if running != nil {
		earlier = approvalsOf(running.Signers, running.Grounds)
	}
	var authors []string
	for _, a := range approvalsOf(unit.Signers, unit.Grounds) {
		if !a.ImageTags && !slices.ContainsFunc(earlier, func(b signing.Approval) bool { return a.Key == b.Key && a.Commit == b.Commit }) {
			authors = append(authors, a.Signer)
		}
	}
	slices.Sort(authors)
	return slices.Compact(authors)
}

// reviewOf returns a unit's entry in cluster.TakeOver.Reviews.
func (e *Evaluation) reviewOf(name string) signing.ChangeReview {
	record, passed, review := e.Units[name], e.Verdict.Passed[name], e.Verdict.Reviews[name]
	direct := record.Invalid == nil
	if len(passed) > 0 {
		// A verdict has no signers for a superseded revision. If that makes the deployment invalid, the
		// leader claims the superseded revision first; see Halfway.
		last := passed[len(passed)-1].Tree
		direct = last.IsZero() && record.Active == nil || record.Active != nil && last == record.Active.Tree
	}
	switch {
	case !direct:
		return signing.ChangeReview{}
	case record.Active != nil || cluster.IsOnBranch(e.Verdict.Position.Units[review.Renamed]): // not a rename
		return signing.ChangeReview{Signers: review.Signers}
	}
	return review
}

// restoreLimits returns the value of Pin.RestoreLimits for a new revision. A restore keeps the limit that it has
// in any running revision.
func restoreLimits(d *desired.Deployment, record *Record, options signing.Options) (limits map[string]time.Time) {
	for _, n := range d.Needs {
		if n.Into == "" || options.Rules < signing.RulesChanges {
			continue
		}
		limit := options.Now.UTC()
		for _, unit := range record.Units {
			if unit.Active == nil {
				continue
			}
			if earlier, found := unit.Active.RestoreLimits[n.Into]; found && earlier.Before(limit) {
				limit = earlier
			}
		}
		if limits == nil {
			limits = map[string]time.Time{}
		}
		limits[n.Into] = limit
	}
	return limits
}

// viewHolders sets View.CurrentHolders and View.Withheld.
func viewHolders(view *cluster.View, record *Record, trust *signing.Trust) {
	terms := cluster.TakeOver{Trust: trust, Position: record.Position, Rules: record.Rules, Before: map[string]*desired.Deployment{}}
	anyTakeOver := len(record.Holders) > 0
	for name, a := range view.Deployments {
		if a.Desired != nil {
			terms.Before[name] = a.Desired
			anyTakeOver = anyTakeOver || slices.ContainsFunc(a.Desired.Volumes, func(v desired.Volume) bool { return v.From != "" })
		}
	}
	if anyTakeOver {
		terms = terms.WithHolders(record.Holders)
		view.CurrentHolders, view.Withheld = terms.Holders, terms.Withheld()
	}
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

// refuseTakeOvers marks a newly compiled deployment as invalid, in the map "results", if it takes
// over another deployment's volume without permission.
func (e *Evaluation) refuseTakeOvers(src signing.Source, running map[string]UnitRecord, results map[string]*compiled, terms cluster.TakeOver) error {
	watched := &errorRecordingSource{Source: src}
	terms.Source, terms.Running, terms.Authors = watched, map[string]signing.Hash{}, map[string][]string{}
	terms.Reviews = map[string]signing.ChangeReview{}
	for name, unit := range running {
		if unit.Active != nil {
			terms.Running[name] = unit.Active.Tree
		}
	}
	for name, result := range results {
		if result.deployment == nil || result.invalid != nil {
			continue
		}
		terms.Authors[name] = authorsSince(e.Units[name].Active, e.Verdict.Position.Units[name])
		terms.Reviews[name] = e.reviewOf(name)
		gate := e.gate(name)
		gate.TakeOver = func(n desired.Need) string { return terms.Missing(name, e.Verdict.Position.Units[name], n) }
		if err := cmp.Or(result.deployment.Gate(gate), terms.CheckHolders(result.deployment, gate.Privileges)); err != nil {
			results[name] = &compiled{invalid: err}
		}
	}
	return watched.err
}
