package preview

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// verifyOptions returns the approval rules of the cluster. An offline plan uses the newest rules.
func (p *planner) verifyOptions() signing.Options {
	rules := cluster.RulesOf(cluster.FormatNewest)
	if p.view() != nil {
		rules = p.State.View.Rules
	}
	return cluster.VerifyOptions(rules, p.Now, "", nil)
}

// guardedSections warns about changes to the sections of cluster.yaml in signing.GuardedSections
// that still lack approvals. The warning includes the command that approves them.
func (p *planner) guardedSections(u signing.UnitReview) {
	if u.Unit != signing.ClusterUnit {
		return
	}
	waiting := p.view() != nil && p.Units[u.Unit].Waits == u.Tree &&
		slices.ContainsFunc(p.State.View.Pending, func(pending signing.Pending) bool { return pending.Unit == u.Unit && pending.Command != "" })
	if !waiting && !p.Trust.RuleExceedsRoot() && len(u.Needs) == 1 && u.Needs[0].Need == 1 && p.Units[u.Unit].Waits.IsZero() {
		return // the author's commit signature also approves the section
	}
	for _, need := range u.Needs {
		for _, section := range signing.KnownGuardedSections() {
			if !need.Met() && slices.Contains(need.Paths, signing.SectionPath(section)) {
				p.plan.Warnf(status.CodeAwaitingApproval, "the %s section of %s needs approval from %d of these signers: %s; after the push, a signer other than the author approves with: %s",
					section, p.clusterFile(), need.Need, strings.Join(need.Eligible, ", "), verified.ApproveCommand(u.Unit))
			}
		}
	}
}

// warnOfMissingApprovals adds a warning if a commit's signature may not be enough for a changed
// unit: an earlier change of the unit lacks approvals, or a forge may squash the commits.
func (p *planner) warnOfMissingApprovals(u signing.UnitReview) {
	var pending []signing.Pending
	if p.view() != nil {
		pending = p.State.View.Pending
	}
	waiting := slices.IndexFunc(pending, func(change signing.Pending) bool {
		return change.Unit == u.Unit && len(change.Paths) > 0 && !change.Invalid
	})
	forges := p.Trust.Proposers()
	switch {
	case waiting >= 0 && (u.Unit == signing.TrustUnit || p.Units[u.Unit].Waits != u.Tree):
		p.plan.Warnf(status.CodeAwaitingApproval, "%s has an earlier change that waits for approval, and a later commit's signature does not approve it: %s\n"+
			"After the push, `%s` approves both changes.", u.Scope, pending[waiting].Reason, verified.ApproveCommand(u.Scope))
	case waiting < 0 && len(forges) > 0 && u.Unit != signing.TrustUnit:
		p.plan.Proposers = forges
	}
}

// warnOfUnpinnedImages warns if a change needs a receipt that cannot exist. The new revision may be nil.
func (p *planner) warnOfUnpinnedImages(name string, d *desired.Deployment) {
	for i := 0; d != nil && len(p.changed[name].VerifiedIn) > 0 && i < len(d.Services); i++ {
		if s := &d.Services[i]; !strings.Contains(s.Container.Image, "@sha256:") {
			p.plan.Warnf(status.CodeUnpinnedImage, "%s needs a receipt, but no receipt can match, because the image of service %s is not pinned by digest\n"+
				"Write it as NAME:TAG@sha256:…, or run `jaco bootstrap images --promote`.", p.changed[name].Scope, s.Name)
		}
	}
}

// warnOfStricterRename adds a warning if a new deployment may be a removed one that had a weaker rule. A
// commit's signature does not approve such a rename, because the diff hides the lines.
func (p *planner) warnOfStricterRename(u signing.UnitReview) {
	if u.Known || u.Tree.IsZero() || p.verifyOptions().Rules < signing.RulesChanges {
		return
	}
	folder, environment := p.after.Locate(u.Unit)
	for _, old := range slices.Sorted(maps.Keys(p.changed)) {
		from, _ := p.position().Locate(old)
		if old != signing.TrustUnit && old != signing.ClusterUnit && p.removed(old) &&
			!p.Trust.In(environment).Implies("deployments/"+from+"/compose.yaml", "deployments/"+folder+"/compose.yaml") {
			p.plan.Warnf(status.CodeAwaitingApproval, "the commit's signature may not approve %[1]s, because its files may come from %[2]s, which has a weaker rule\n"+
				"Read all files of %[1]s, and push the commit together with a signed tag approve/%[1]s/NAME. Otherwise %[2]s stops, and %[1]s waits.", u.Scope, old)
			return
		}
	}
}
