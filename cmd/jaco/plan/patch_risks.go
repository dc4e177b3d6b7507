package plan

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// openRisk is a risk in the clone's files that a patch may answer.
type openRisk struct {
	desired.Risk
	unit fleet.Draft
	// isRunning is set if the running revision has the risk. The service may then depend on it, so no choice is a default.
	isRunning bool
}

// addRisks finds the risks that the refused deployments add. It reads the clone, because a deployment that lacks a
// privilege is refused before its risks are checked.
func (j *patchJob) addRisks(ctx context.Context) error {
	if j.tree == nil {
		return nil
	}
	var revisions fleet.Cluster
	if head, err := localgit.OpenHead(ctx, j.tree.dir); err == nil { // otherwise every file is new
		defer func() { _ = head.Close() }() // it is only read
		revisions.Source = head
	}
	for i := range j.clusters {
		p := &j.clusters[i]
		if len(p.refused) == 0 || p.policy != "" && !hasCommit(revisions.Source, p.policy) {
			continue // without the accepted commit, a risk that already runs would look new
		}
		drafts, err := j.tree.drafts(p.environments)
		if err != nil {
			return err
		}
		revisions.Environments = p.environments
		for _, name := range slices.Compact(slices.Sorted(slices.Values(p.refused))) {
			if draft, isDeployment := drafts[name]; isDeployment {
				p.addRisksOf(draft, p.runningRevision(revisions, draft), firstEnvironment(drafts, draft))
			}
		}
	}
	return nil
}

// hasCommit reports whether a repository, which may be nil, has a commit.
func hasCommit(source signing.Source, commit string) bool {
	id, err := signing.ParseHash(commit)
	if source == nil || err != nil {
		return false
	}
	_, err = signing.ReadCommit(source, id)
	return err == nil
}

// runningRevision returns the revision with which the cluster compares the risks of a draft, or nil.
func (p *patchProblems) runningRevision(revisions fleet.Cluster, draft fleet.Draft) *desired.Deployment {
	for _, name := range []string{draft.Name, draft.Folder} {
		if revisions.Source == nil || p.running[name] == "" {
			continue
		}
		if running, err := revisions.Running(name, p.running[name]); err == nil {
			d, _ := running.Compile() // nil for an invalid revision
			return d
		}
	}
	return nil
}

// firstEnvironment returns the deployment of a draft's folder in the cluster's first environment, or nil.
func firstEnvironment(drafts map[string]fleet.Draft, draft fleet.Draft) *desired.Deployment {
	first, found := drafts[draft.Folder]
	if !found || first.Name == draft.Name {
		return nil
	}
	d, _ := first.Compile() // nil for invalid files, which the plan reports
	return d
}

func (p *patchProblems) addRisksOf(draft fleet.Draft, running, first *desired.Deployment) {
	d, err := draft.Compile()
	if err != nil {
		return
	}
	production := desired.Production{Deployment: first}
	added := production.AddedRisks(d, running)
	for _, r := range production.AddRisksTo(d).Risks {
		isListed := func(other desired.Risk) bool { return other.Problem.Field == r.Problem.Field }
		isRefused := slices.Contains(p.refusedFields[draft.Name], r.Problem.Field) && !slices.ContainsFunc(added, isListed)
		if added.Has(r.Key) || isRefused {
			p.risks = append(p.risks, openRisk{Risk: r, unit: draft})
		}
	}
}

// addRunningRisks adds all risks of a deployment, unless it has another problem to fix.
func (p *patchProblems) addRunningRisks(tree *patchTree, name string) error {
	if len(p.refused)+len(p.waits) > 0 {
		return nil
	}
	drafts, err := tree.drafts(p.environments)
	if draft, found := drafts[name]; found {
		d, _ := draft.Compile() // nil if the clone's files are invalid, which the plan reports
		for i := 0; d != nil && i < len(d.Risks); i++ {
			p.risks = append(p.risks, openRisk{Risk: d.Risks[i], unit: draft, isRunning: true})
		}
	}
	return err
}

// question returns the risk's choices, without numbers.
func (r openRisk) question() *remedyQuestion {
	q := &remedyQuestion{problem: fmt.Sprintf("%s: %s", r.unit, r.Problem)}
	for _, choice := range r.Choices {
		if choice.Edit == nil {
			q.manual = append(q.manual, choice.String())
			continue
		}
		o := &remedyOption{unit: r.unit, edit: riskRemedy{r, choice}}
		q.options = append(q.options, o)
		if choice.IsDefault && !r.isRunning {
			q.fallback = o
		}
	}
	return q
}

// riskRemedy is the edit of one choice.
type riskRemedy struct {
	risk   openRisk
	choice desired.RiskChoice
}

func (r riskRemedy) subject() string { return r.risk.Problem.Field }

func (r riskRemedy) describe() string { return "To " + r.choice.Purpose + ": " + r.choice.Step + "." }

func (r riskRemedy) apply(files composeedit.Files) (composeedit.Files, error) {
	unit := r.risk.unit
	answer := composeedit.RiskAnswer{
		Deployment: unit.Name, Prefix: unit.Path(), Environment: unit.Environment, Key: r.risk.Key, Edit: r.choice.Edit,
	}
	return answer.Apply(files)
}
