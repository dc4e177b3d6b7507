package verifier

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// collectConsent returns the consent of each newly compiled deployment.
func (e *Evaluation) collectConsent(results map[string]*compiled) map[string]cluster.Consent {
	all := map[string]cluster.Consent{}
	for name := range results {
		if e.Rules < signing.RulesChanges || name == signing.ClusterUnit {
			continue
		}
		record, passed := e.Units[name], e.Verdict.Passed[name]
		review, changed := e.Verdict.Reviews[name]
		fresh := cluster.Consent(review)
		if record.Active != nil {
			fresh = cluster.Consent{Signers: fresh.Signers}
		}
		switch {
		case len(passed) > 0:
			// A verdict has no signers for a superseded revision. If that makes the deployment invalid, the
			// leader claims the superseded revision first; see Halfway.
			if last := passed[len(passed)-1].Tree; last.IsZero() || record.Active != nil && last == record.Active.Tree {
				all[name] = fresh
			}
		case record.Invalid == nil:
			all[name] = fresh
		case changed:
			all[name] = record.Invalid.Consent.Then(review)
		case !slices.Contains(e.Verdict.Approved, name):
			all[name] = record.Invalid.Consent
		}
		if consent := all[name]; consent.Renamed != "" && cluster.IsOnBranch(e.Verdict.Position.Units[consent.Renamed]) {
			all[name] = cluster.Consent{Signers: consent.Signers} // the old folder is back
		}
	}
	return all
}

// restoreLimits returns the value of Pin.RestoreLimits for a new revision. A restore keeps the limit that it has
// in any running revision. A renamed deployment also inherits the limits of its previous name.
func restoreLimits(d *desired.Deployment, renamed string, record *Record, options signing.Options) (limits map[string]time.Time) {
	for _, n := range d.Needs {
		if n.Into == "" || options.Rules < signing.RulesChanges {
			continue
		}
		limit := options.Now.UTC()
		for name, unit := range record.Units {
			if unit.Active == nil {
				continue
			}
			for engine, earlier := range unit.Active.RestoreLimits {
				if (engine == n.Into || name == renamed) && earlier.Before(limit) {
					limit = earlier
				}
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
// over another deployment's volume without permission. A takeover is permitted if its approvers
// could also have approved the deployment that loses the volume.
func (e *Evaluation) refuseTakeOvers(src signing.Source, running map[string]UnitRecord, results map[string]*compiled, terms cluster.TakeOver) error {
	watched := &errorRecordingSource{Source: src}
	terms.Adds = func(name string, need desired.Need, restoresSource bool) bool {
		var running signing.Hash
		if active := e.Units[name].Active; active != nil {
			running = active.Tree
		}
		return cluster.AddsTakeOver(signing.NewTreeFS(watched, running), signing.NewTreeFS(watched, e.Verdict.Position.Units[name].Tree), need, restoresSource)
	}
	terms.Files = func(name string) []string {
		unit := e.Verdict.Position.Units[name]
		return cluster.FolderFiles(signing.NewTreeFS(watched, unit.Tree), cmp.Or(unit.Folder, name))
	}
	paths := map[string][]string{}
	terms.ComposePaths = func(name string) []string {
		if pin := running[name].Active; paths[name] == nil && pin != nil {
			// A revision that runs has readable files, and watched records a missing object.
			paths[name], _ = e.Trust.In(pin.Environment).ComposePaths(watched, cmp.Or(pin.Folder, name), pin.Tree)
		}
		return paths[name]
	}
	for name, result := range results {
		if result.deployment == nil || result.invalid != nil {
			continue
		}
		gate := e.gate(name)
		gate.TakeOver = func(n desired.Need) string { return terms.Missing(name, e.Verdict.Position.Units[name], n) }
		if err := cmp.Or(result.deployment.Gate(gate), terms.CheckHolders(result.deployment, gate.Privileges, gate.TakeOver)); err != nil {
			results[name] = &compiled{invalid: err}
		}
	}
	return watched.err
}
