package preview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// verifyOptions returns the approval rules of the cluster. An offline plan uses the newest rules.
func (p *planner) verifyOptions() signing.Options {
	rules := cluster.RulesOf(cluster.FormatNewest)
	if p.State != nil && p.State.View != nil {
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
	if p.State != nil && p.State.View != nil && p.Units[u.Unit].Waits == u.Tree {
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
				p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
					"the %s section of %s needs approval from %d of these signers: %s; after the push, a signer other than the author approves with: %s",
					section, p.clusterFile(), need.Need, strings.Join(need.Eligible, ", "), command))
			}
		}
	}
}
