package verifier

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// collectConsent sets e.consent for the newly compiled deployments that have a takeover or do not compile.
func (e *Evaluation) collectConsent(src signing.Source, results map[string]*compiled) error {
	e.consent = map[string]cluster.Consent{}
	for name, result := range results {
		if e.Rules < signing.RulesChanges || name == signing.ClusterUnit {
			continue
		}
		var consent cluster.Consent
		if invalid := e.Units[name].Invalid; invalid != nil && len(e.Verdict.Passed[name]) == 0 {
			consent = invalid.Consent
		}
		if result.deployment != nil && !slices.ContainsFunc(result.deployment.Needs, func(n desired.Need) bool { return n.From != "" }) {
			continue
		}
		if before, known := e.previousTree(name); known && slices.Contains(e.Verdict.Approved, name) {
			watched, review := &errorRecordingSource{Source: src}, e.Verdict.Reviews[name]
			added := cluster.AddedTakeOverValues(signing.NewTreeFS(watched, e.Verdict.Position.Units[name].Tree), signing.NewTreeFS(watched, before))
			if watched.err != nil {
				return fmt.Errorf("compare the revisions of %s: %w", name, watched.err)
			}
			if consent = consent.Add(added, review.Signers); before.IsZero() {
				consent.Renamed, consent.Renamers = review.Renamed, review.Renamers
			}
		}
		e.consent[name] = consent
	}
	return nil
}

// previousTree returns the content that preceded a unit's newly approved content. The content is unknown
// if the verdict has approved it too. If the unit is invalid for that reason, the leader claims the
// previous revision first; see Halfway.
func (e *Evaluation) previousTree(name string) (tree signing.Hash, known bool) {
	passed, active := e.Verdict.Passed[name], e.Units[name].Active
	if len(passed) == 0 {
		if before := e.From.Units[name]; before.Removed.IsZero() {
			tree = before.Tree
		}
		return tree, true
	}
	tree = passed[len(passed)-1].Tree
	return tree, tree.IsZero() || active != nil && tree == active.Tree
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
