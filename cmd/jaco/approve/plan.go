package approve

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// planner adds the result of "jaco status plan" to reviews. The plan decides what a cluster refuses, holds and
// restarts. A forecast only decides who must still sign.
type planner struct {
	global *cli.Flags
	branch *branchForecaster
	// isOffline is set if the node cannot plan the change, because it has other environments than branch.Node.
	isOffline bool
}

// planKey identifies one plan. The zero value is the node's plan.
type planKey struct {
	isOffline    bool
	environments string // joined with commas
	base         signing.Hash
}

// addPlans sets the plan of each tag that approves a change, and the warnings of each group.
func (p planner) addPlans(ctx context.Context, groups []reviewGroup) {
	folders := plannedFolders(groups)
	head := p.head()
	if len(folders) == 0 || head.IsZero() {
		return
	}
	files, err := p.files(ctx, head, folders)
	plans := map[planKey]*dryrun.Plan{}
	nodeCanPlan := p.branch.Node != nil && !p.branch.Node.Partial && !p.isOffline
	if err == nil && nodeCanPlan {
		plans[planKey{}], _ = cli.PlanOnNode(ctx, p.global, files) // an offline plan replaces it
	}
	for i := range groups {
		g := &groups[i]
		for j := range g.tags {
			tag := &g.tags[j]
			if !tag.isPlanned() {
				continue
			}
			key, unit := p.keyOf(tag.scope, g.sections[tag.section].Base, plans[planKey{}] != nil)
			failure := err
			if plans[key] == nil && err == nil {
				plans[key], failure = p.planOffline(ctx, files, key)
			}
			if failure != nil {
				g.addWarning("the plan has failed, so refusals and restarts are unknown: " + failure.Error())
				continue
			}
			tag.plan = newUnitPlan(plans[key], unit)
			g.addPlanWarnings(plans[key], tag.scope)
		}
		g.warnings = slices.DeleteFunc(g.warnings, g.repeatsOpenRoute)
	}
}

// repeatsOpenRoute reports whether a warning of the plan is about an open route that a section lists as a danger.
func (g *reviewGroup) repeatsOpenRoute(warning string) bool {
	isRepeated := func(problem string) bool { return strings.HasPrefix(warning, problem) }
	return slices.ContainsFunc(g.sections, func(s reviewSection) bool {
		return slices.ContainsFunc(s.OpenRoutes, isRepeated)
	})
}

// isPlanned reports whether a tag approves a change of a deployment or of the cluster's settings.
func (t reviewTag) isPlanned() bool {
	return t.scope != "" && t.scope != signing.TrustUnit && t.infix != reapprovalInfix
}

func plannedFolders(groups []reviewGroup) (folders []string) {
	for _, g := range groups {
		for _, tag := range g.tags {
			if folder, _ := signing.SplitQualifiedName(tag.scope); tag.isPlanned() {
				folders = append(folders, folder)
			}
		}
	}
	return folders
}

// head returns the commit or tree with the reviewed changes. It is zero if git cannot merge them.
func (p planner) head() signing.Hash {
	switch pr := p.branch.pullRequest; {
	case pr == nil:
		return p.branch.Tip
	case !pr.Conflicts:
		return pr.Tree
	}
	return signing.Hash{}
}

// files returns the files of head. A plan takes all files as approved, so the folders that are not reviewed have their
// approved files instead.
func (p planner) files(ctx context.Context, head signing.Hash, reviewed []string) ([]dryrun.File, error) {
	node := p.branch.Node
	approved := map[string]signing.Hash{} // by folder with a waiting change; zero if the folder is new
	if node != nil {
		for name, unit := range node.Units {
			if folder, _ := node.Locate(name); !unit.Since.IsZero() {
				approved[folder] = cmp.Or(approved[folder], unit.Revision)
			}
		}
	}
	sourceOf := func(path string) signing.Hash {
		folder := strings.TrimPrefix(deploymentFolder(path), "deployments/")
		if node == nil || folder == "" || slices.Contains(reviewed, folder) {
			return head
		}
		if revision, waits := approved[folder]; waits {
			return revision
		}
		return node.Commit
	}
	sources := map[signing.Hash]bool{head: true, sourceOf("deployments/*/*"): true}
	for revision := range maps.Values(approved) {
		sources[revision] = true
	}
	delete(sources, signing.Hash{})
	var all []dryrun.File
	for source := range sources {
		files, err := p.branch.repo.Files(ctx, source, func(path string) bool { return sourceOf(path) == source })
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

// keyOf returns the plan that covers a scope, and the scope's name in that plan. The parameter base is the commit with
// the scope's approved files, or zero.
func (p planner) keyOf(scope string, base signing.Hash, hasNodePlan bool) (planKey, string) {
	b := p.branch
	folder, environment := signing.SplitQualifiedName(scope)
	unit, isOnNode := b.unitOnNode(folder, environment)
	if isOnNode && hasNodePlan {
		return planKey{}, unit
	}
	environments := b.clusterOf(environment)
	if isOnNode {
		environments = b.Node.Environments
	}
	if b.pullRequest != nil {
		base = b.Tip
	}
	if folder != signing.ClusterUnit {
		folder = signing.UnitName(environments, folder, environment)
	}
	return planKey{isOffline: true, environments: strings.Join(environments, ","), base: base}, folder
}

func (p planner) planOffline(ctx context.Context, files []dryrun.File, key planKey) (*dryrun.Plan, error) {
	b := p.branch
	tree, err := dryrun.NewTree(files)
	if err != nil {
		return nil, err
	}
	in := dryrun.Input{Tree: tree, Trust: b.trust, Now: b.Now()}
	in.Environments = strings.FieldsFunc(key.environments, func(r rune) bool { return r == ',' })
	if !key.base.IsZero() {
		commit, err := signing.ReadCommit(b.repo, key.base)
		if err != nil {
			return nil, err
		}
		in.Accepted = b.repo
		in.Against = key.base
		in.Base = commit.Tree
	}
	return dryrun.ComputeOffline(ctx, in)
}

// ApplyPlan corrects the outcomes of a forecast with the plan of the same changes.
func ApplyPlan(outcomes []review.Outcome, plan *dryrun.Plan) {
	for i, o := range outcomes {
		folder, environment := signing.SplitQualifiedName(o.Name)
		if len(plan.Clusters) == 0 {
			outcomes[i] = newUnitPlan(plan, signing.UnitName(plan.Environments, folder, environment)).apply(o)
		}
	}
}
