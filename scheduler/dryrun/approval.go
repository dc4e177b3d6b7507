package dryrun

import (
	"cmp"
	"fmt"
	"io/fs"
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
	rules := signing.RulesNewest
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

// waitingChange returns the earlier change of a unit that lacks approvals, or nil. The view may be nil.
func waitingChange(view *verified.View, unit string) *signing.Pending {
	for i := 0; view != nil && i < len(view.Pending); i++ {
		if change := &view.Pending[i]; change.Unit == unit && len(change.Paths) > 0 && !change.Invalid {
			return change
		}
	}
	return nil
}

// earlierChangeWarnings returns a warning if u builds on an earlier change that lacks approvals. The parameter
// waitingTree is the content of that change.
func earlierChangeWarnings(u signing.UnitReview, earlier *signing.Pending, waitingTree signing.Hash) []string {
	if u.Unit != signing.TrustUnit && u.Tree == waitingTree {
		return nil
	}
	return []string{fmt.Sprintf("%s has an earlier change that waits for approval, and a later commit's signature does not approve it: %s\n"+
		"After the push, `%s` approves both changes.", u.Scope, earlier.Reason, verified.ApproveCommand(u.Scope))}
}

// unpinnedImages returns a warning for each image that prevents a required receipt. The new revision may be nil.
func unpinnedImages(u signing.UnitReview, next *desired.Deployment) (warnings []string) {
	for i := 0; next != nil && len(u.VerifiedIn) > 0 && i < len(next.Services); i++ {
		if s := &next.Services[i]; !strings.Contains(s.Container.Image, "@sha256:") {
			warnings = append(warnings, fmt.Sprintf("%s needs a receipt, but no receipt can match, because the image of service %s is not pinned by digest\n"+
				"Write it as NAME:TAG@sha256:…, or run `jaco bootstrap images --promote`.", u.Scope, s.Name))
		}
	}
	return warnings
}

// staleDigests returns a warning for each service of a deployment whose tag changes, but whose digest does not.
// The parameter files is the folder of next.
func staleDigests(deployment string, files fs.FS, running, next *desired.Deployment) (warnings []string) {
	for _, c := range desired.ImageChanges(running, next) {
		if warning := c.Warning(); warning != "" {
			warnings = append(warnings, fmt.Sprintf("%s: %s\nTo update the digest, run: jaco bootstrap images --pin %s --newest",
				deployment, warning, pinTarget(files, next, c.Service)))
		}
	}
	return warnings
}

// pinTarget returns the argument of --pin for a service. It names the environment only if the command would edit that
// environment's own file, which it always does for a tag in images.env.
func pinTarget(files fs.FS, d *desired.Deployment, service string) string {
	sources, _ := desired.ImageSources(files, d.Name, d.Path(), d.Environment) // the files have compiled
	own := d.Path() + "/" + desired.EnvironmentPath(d.Environment, "") + "/"
	for _, source := range sources {
		if source.Service == service && (source.Updated || strings.HasPrefix(source.File, own)) {
			return d.Reference() + "/" + service
		}
	}
	return cmp.Or(d.Folder, d.Name) + "/" + service
}

// stricterRenames returns a warning if u is a new deployment that may replace a removed deployment with a weaker
// rule. A commit's signature does not approve such a rename, because the diff hides the lines.
func stricterRenames(u signing.UnitReview, changed map[string]signing.UnitReview, trust *signing.Trust, before, after signing.Position) []string {
	if u.Known || u.Tree.IsZero() {
		return nil
	}
	folder, environment := after.Locate(u.Unit)
	for _, old := range slices.Sorted(maps.Keys(changed)) {
		from, _ := before.Locate(old)
		if old != signing.TrustUnit && old != signing.ClusterUnit && changed[old].Tree.IsZero() &&
			!trust.In(environment).Implies("deployments/"+from+"/compose.yaml", "deployments/"+folder+"/compose.yaml") {
			return []string{fmt.Sprintf("the commit's signature may not approve %[1]s, because its files may come from %[2]s, which has a weaker rule\n"+
				"Read all files of %[1]s, and push the commit together with a signed tag approve/%[1]s/NAME. Otherwise %[2]s stops, and %[1]s waits.", u.Scope, old)}
		}
	}
	return nil
}
