package preview

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// checkTakeOvers checks the new revisions that take over a volume of another deployment. It adds
// the required approvals to the plan, or refuses the revision if the approvals cannot be obtained.
// It returns the terms that it applied.
func (p *planner) checkTakeOvers() cluster.TakeOver {
	terms := cluster.TakeOver{Trust: p.policy, Before: p.old, Now: p.Now, Position: p.after, Rules: p.verifyOptions().Rules, Adds: p.addsTakeOver}
	terms.Gone = maps.Clone(p.old)
	maps.DeleteFunc(terms.Gone, func(name string, _ *desired.Deployment) bool { return !p.removed(name) })
	terms.ComposePaths = func(name string) []string {
		unit := p.Units[name]
		paths, _ := p.policy.In(unit.Environment).ComposePaths(p.source, cmp.Or(unit.Folder, name), unit.Tree) // p.old was compiled from these files
		return paths
	}
	terms.Files = func(name string) []string {
		unit := p.after.Units[name]
		return cluster.FolderFiles(signing.NewTreeFS(p.source, unit.Tree), cmp.Or(unit.Folder, name))
	}
	var replaced map[string]string
	if p.State != nil && p.State.View != nil {
		replaced = p.State.View.Holders
	}
	terms = terms.WithHolders(replaced)
	for _, name := range slices.Sorted(maps.Keys(p.next)) {
		err := p.next[name].Gate(desired.Options{
			Privileges: p.privileges(p.policy, name), ImagesPinned: p.policy.ImagesPinned,
			TakeOver: func(n desired.Need) string { return p.checkTakeOver(terms, name, n) },
		})
		if err == nil {
			err = terms.CheckHolders(p.next[name], p.privileges(p.policy, name), func(n desired.Need) string { return p.checkTakeOver(terms, name, n) })
		}
		if p.refuseIfInvalid(name, err) {
			delete(p.next, name)
		}
	}
	return terms
}

// consent returns the consent to a takeover before the change, and after the given signers have approved
// the change.
func (p *planner) consent(name, owner string, signers []string) (before, after cluster.Consent) {
	invalid := false
	if p.State != nil && p.State.View != nil && p.State.View.Deployments[name] != nil {
		before, invalid = p.State.View.Deployments[name].Consent, p.State.View.Deployments[name].Invalid != nil
	}
	if _, changed := p.changed[name]; !changed {
		return before, before
	}
	if invalid {
		return before, before.Then(signing.ChangeReview{Signers: signers})
	}
	after.Signers = signers
	for _, other := range slices.Sorted(maps.Keys(p.changed)) {
		if p.removed(other) && p.Units[other].Removed.IsZero() && p.Units[name].Tree.IsZero() && after.Renamed != owner {
			after.Renamed, after.Renamers, after.Authors = other, signers, signers
		}
	}
	return before, after
}

// addsTakeOver implements cluster.TakeOver.Adds. A new deployment is compared with each removed deployment,
// because it may have been renamed.
func (p *planner) addsTakeOver(name string, n desired.Need, restoresSource bool) bool {
	tree := p.Units[name].Tree
	if change, changed := p.changed[name]; changed {
		tree = change.Tree
	}
	bases := []signing.Hash{p.Units[name].Tree}
	if p.State != nil && p.State.View != nil && p.State.View.Deployments[name] != nil {
		bases[0] = p.State.View.Deployments[name].Tree
	}
	for other := range p.changed {
		if p.removed(other) && p.Units[name].Tree.IsZero() {
			bases = append(bases, p.Units[other].Tree)
		}
	}
	return !slices.ContainsFunc(bases, func(base signing.Hash) bool {
		return !cluster.AddsTakeOver(signing.NewTreeFS(p.source, base), signing.NewTreeFS(p.source, tree), n, restoresSource)
	})
}

// checkTakeOver returns why taking over one volume of another deployment would be refused, or "".
// If the compose file is unchanged, it must already have the approvals. If the file has changed,
// there must be enough signers whose approval would count, and that requirement is added to the plan.
func (p *planner) checkTakeOver(terms cluster.TakeOver, name string, n desired.Need) string {
	unit, owner := p.Units[name], terms.Owner(name, n)
	edited := slices.Contains(p.changed[name].Paths, n.File)
	if edited {
		unit = signing.Unit{}
	}
	r := terms.Requirement(name, unit, n)
	if r == nil {
		return ""
	}
	before, after := p.consent(name, owner, r.Eligible)
	terms.Consent = map[string]cluster.Consent{name: before}
	if terms.Requirement(name, unit, n).Met() {
		return ""
	}
	if r.Need > 1 && n.Written.Source == "" {
		after.Authors = nil // no line names the volume, and a commit has only one signature
	}
	terms.Consent[name] = after
	signers := terms.Requirement(name, unit, n).Have
	if edited {
		signers = terms.Consenting(name, n, r.Eligible)
	}
	if len(signers) < r.Need {
		return terms.Missing(name, unit, n)
	}
	if after.Renamed != owner && terms.Rules >= signing.RulesChanges && p.mayMoveFiles() && p.addsTakeOver(name, n, true) {
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
			"%s: add the line that names %s in a commit that removes or moves no files, or the cluster will refuse it", name, n.Written.Source))
	}
	if after.Renamed == owner && terms.Rules >= signing.RulesChanges && len(p.removedFolders()) > 1 {
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
			"%s: rename %s in a commit that removes no other folder, or the cluster will stop it and refuse %[1]s", name, owner))
	}
	need := Need{Need: r.Need, Eligible: signers, Have: []string{}, Files: r.Paths}
	for i := range p.plan.Units {
		u := &p.plan.Units[i]
		if u.Unit == name && !slices.ContainsFunc(u.Needs, func(other Need) bool { return other.covers(need) }) {
			u.Needs = append(u.Needs, need)
		}
	}
	return ""
}

// removedFolders returns the folders of the deployments that the change removes.
func (p *planner) removedFolders() map[string]bool {
	folders := map[string]bool{}
	for name := range p.old {
		if p.removed(name) {
			folders[cmp.Or(p.Units[name].Folder, name)] = true
		}
	}
	return folders
}

// ranks returns desired.Terms.Rank and desired.Terms.Renamed, as the verifier computes them.
func (p *planner) ranks(gone map[string]*desired.Deployment) (ranks map[string]int, renamed map[string]string) {
	ranks, renamed = map[string]int{}, map[string]string{}
	single := len(p.removedFolders()) == 1
	for name, d := range p.next {
		if _, changed := p.changed[name]; !changed {
			ranks[name] = 1
		}
		for old, was := range gone {
			if single && p.Units[name].Tree.IsZero() && was.Environment == d.Environment {
				renamed[name] = old
			}
		}
	}
	return ranks, renamed
}

// mayMoveFiles reports whether the change removes a file of any deployment.
func (p *planner) mayMoveFiles() bool {
	files := signing.NewTreeFS(p.source, p.Tree.Root)
	for _, change := range p.changed {
		if slices.ContainsFunc(change.Paths, func(path string) bool { _, err := fs.Stat(files, path); return err != nil }) {
			return true
		}
	}
	return false
}

// covers reports whether any approvals that satisfy n also satisfy the other requirement.
func (n Need) covers(other Need) bool {
	return n.Need >= other.Need && slices.Contains(n.Files, other.Files[0]) &&
		!slices.ContainsFunc(n.Eligible, func(name string) bool { return !slices.Contains(other.Eligible, name) })
}

// leftVolumes warns about volumes that would start empty because their deployment was renamed.
func (p *planner) leftVolumes() {
	after := map[string]signing.Unit{}
	for name, u := range p.Units {
		after[name] = signing.Unit{Tree: u.Tree}
	}
	for name, u := range p.changed {
		after[name] = signing.Unit{Tree: u.Tree}
	}
	p.renaming = cluster.Renaming{
		Before: p.Units, After: after, Commit: p.Tree.Root, Environments: p.Environments, Rules: p.verifyOptions().Rules,
		Old: func(name string) *desired.Deployment { return p.old[name] },
		New: func(name string) *desired.Deployment {
			if d := p.next[name]; d != nil || p.removed(name) {
				return d
			}
			return p.old[name]
		},
	}
	p.left = p.renaming.Left(p.knownLeft())
	view := &cluster.View{Environments: p.Environments, Deployments: map[string]*cluster.Accepted{}}
	for _, l := range p.left {
		if !slices.Contains(p.knownLeft(), l) && p.next[l.Deployment] != nil {
			if p.State != nil {
				if last := cluster.LastUsed(p.State.Volumes, l.Engine); last != nil && p.isMember(last.Node) {
					l.Engine = last.Engine
				} else if p.State.Format >= cluster.FormatVolumes {
					continue // the simulation shows whether the service waits
				}
			}
			view.Deployments[l.Deployment] = &cluster.Accepted{Desired: p.next[l.Deployment], Privileges: p.privileges(p.policy, l.Deployment)}
			p.plan.Warnings = append(p.plan.Warnings, l.Deployment+": "+l.Advice(view))
		}
	}
}

// knownLeft returns the volumes that earlier renames have left behind.
func (p *planner) knownLeft() []cluster.LeftVolume {
	if p.State == nil || p.State.View == nil {
		return nil
	}
	return p.State.View.LeftVolumes
}

// takenOver reports whether a new revision of another deployment takes over a volume.
func (p *planner) takenOver(name, engine string) bool {
	for other, d := range p.next {
		for _, v := range d.Volumes {
			if other != name && v.From != "" && d.EngineVolume(v.Name) == engine {
				return true
			}
		}
	}
	return false
}

// holdsData reports whether a node holds a usable copy of a volume.
func (p *planner) holdsData(engine string) bool {
	return p.State != nil && cluster.LiveCopy(p.State.Volumes, engine) != nil
}

// addVolumes adds the changes to a deployment's volumes to the plan.
func (p *planner) addVolumes(name string, before, after *desired.Deployment) {
	if before == nil {
		before = &desired.Deployment{Name: name}
	}
	if after == nil {
		after = &desired.Deployment{Name: name}
	}
	had := map[string]desired.Volume{}
	for _, v := range before.Volumes {
		had[before.EngineVolume(v.Name)] = v
	}
	replaced := map[string]bool{} // volumes that a replaced or new service mounts
	for _, c := range desired.Diff(before, after) {
		if s := after.Service(c.Service); s != nil && (c.Kind == desired.Replaced || c.Kind == desired.Added) {
			for _, m := range s.Container.Mounts {
				replaced[m.Volume] = true
			}
		}
	}
	add := func(v desired.Volume, engine string, action VolumeAction) {
		p.plan.Volumes = append(p.plan.Volumes, Volume{Deployment: name, Environment: p.environmentOf(name), Name: v.Name, Engine: engine, Action: action, Data: []VolumeCopy{}, Restored: action == VolumeMake && v.Restores()})
	}
	for _, v := range after.Volumes {
		engine := after.EngineVolume(v.Name)
		_, known := had[engine]
		delete(had, engine)
		switch {
		case !known && !v.External && (p.holdsData(engine) || v.FromEngine() != "" && !v.Restores()):
			add(v, engine, VolumeUse)
		case !known && !v.External:
			add(v, engine, VolumeMake)
			if v.Restores() && p.State == nil {
				p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("volume %s/%s will be restored (%s); run the plan against the cluster to see which writes will no longer be visible", name, v.Name, v.Restore))
			}
		case replaced[v.Name]:
			add(v, engine, VolumeUse)
		}
	}
	for _, engine := range slices.Sorted(maps.Keys(had)) {
		if v := had[engine]; p.State == nil && v.Restores() && slices.ContainsFunc(after.Volumes, func(o desired.Volume) bool {
			return o.Name == v.Name && o.Restore == nil && after.EngineVolume(o.Name) == desired.BaseVolume(engine)
		}) {
			p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("volume %s/%s no longer has x-jaco-restore; if that restore has succeeded, the new revision will be held; run the plan against the cluster to check", name, v.Name))
		}
		switch v := had[engine]; {
		case p.takenOver(name, engine):
		case v.Prune && !v.External && !p.renaming.Keeps(p.knownLeft(), name, v.Name):
			add(v, engine, VolumePrune)
		default:
			add(v, engine, VolumeKeep)
		}
	}
}
