package preview

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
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
	command := "the command that `jaco status sync` prints" // a command for HEAD would cover later commits too
	waiting := false
	if p.view() != nil && p.Units[u.Unit].Waits == u.Tree {
		for _, pending := range p.State.View.Pending {
			if pending.Unit == u.Unit && pending.Command != "" {
				command, waiting = pending.Command, true
			}
		}
	}
	if !waiting && !p.Trust.RuleExceedsRoot() && len(u.Needs) == 1 && u.Needs[0].Need == 1 && p.Units[u.Unit].Waits.IsZero() {
		return // the author's commit signature also approves the section
	}
	for _, need := range u.Needs {
		for _, section := range signing.KnownGuardedSections() {
			if !need.Met() && slices.Contains(need.Paths, signing.SectionPath(section)) {
				p.warnf("the %s section of %s needs approval from %d of these signers: %s; after the push, a signer other than the author approves with: %s",
					section, p.clusterFile(), need.Need, strings.Join(need.Eligible, ", "), command)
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
		p.warnf("%s has an earlier change that waits for approval, and a later commit's signature does not approve it: %s\n"+
			"After the push, `jaco status sync` prints the command that approves both changes.", u.Scope, pending[waiting].Reason)
	case waiting < 0 && len(forges) > 0 && u.Unit != signing.TrustUnit:
		// The tag's name contains the time, so that several signers can run the same command. The
		// branch has its full name, because git would prefer a tag named origin/BRANCH. The command does
		// not fetch, so that the base is the commit that the signer compared with.
		p.warnf("a squash merge by %s does not approve %s\nTo approve it before the merge, run this on the pull request's head: "+
			`tag=approve/%[2]s/$(date +%%s) && git tag -s -m "Approve %[2]s" -m "%[3]s: $(git merge-base refs/remotes/origin/%[4]s HEAD)" $tag HEAD && `+
			`git push origin refs/tags/$tag`,
			strings.Join(forges, " or "), u.Scope, signing.BaseTrailer, cmp.Or(p.Branch, "main"))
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
			p.warnf("the commit's signature may not approve %[1]s, because its files may come from %[2]s, which has a weaker rule\n"+
				"Read all files of %[1]s, and push the commit together with a signed tag approve/%[1]s/NAME. Otherwise %[2]s stops, and %[1]s waits.", u.Scope, old)
			return
		}
	}
}
