package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// editsDraft is the review of some edits on top of one head of the deployed branch.
type editsDraft struct {
	local    localgit.Commit // the edits as the clone has them
	commit   localgit.Commit // the edits that are shown and signed
	id       signing.Hash    // of the commit without a signature
	replaced []localgit.Edit // the edits that undo the commit
	policy   *signing.Trust  // of the commit; nil if it is invalid
	branch   *branchForecaster
	group    reviewGroup
}

// draft returns the review of a snapshot.
func (e *editsReview) draft(ctx context.Context, edits cloneEdits) (d *editsDraft, err error) {
	repo := e.workspace.repo
	base := e.workspace.branch
	d = &editsDraft{
		local:  edits.local,
		commit: localgit.Commit{Parent: base.Commit, Edits: edits.onBranch, Message: "Draft"},
	}
	if len(edits.onBranch) == 0 {
		return nil, errors.New("the edits were undone while the command ran")
	}
	if d.id, err = d.commit.Draft(ctx, repo.Dir); err != nil {
		return nil, err
	}
	if err := checkNoPlaintext(ctx, repo, d.id, true); err != nil { // before the diff shows the secret
		return nil, err
	}
	if d.replaced, err = localgit.Diff(ctx, repo.Dir, d.id, base.Commit); err != nil {
		return nil, err
	}
	if tree, invalid := fleet.OpenCommit(repo, d.id); invalid == nil {
		d.policy = tree.Written
	}
	if d.branch, err = newPullRequestForecaster(ctx, repo, base, d.id, e.node); err != nil {
		return nil, err
	}
	reviewer := pullRequestReviewer{branch: d.branch, fork: base.Commit}
	if e.status != nil {
		reviewer.useStatus(e.status)
	}
	groups, err := reviewer.reviews(ctx, "")
	for _, g := range groups {
		d.group.add(g)
	}
	for i := range d.group.sections {
		section := &d.group.sections[i]
		section.Commits = slices.DeleteFunc(section.Commits, func(c review.Commit) bool { return c.ID == d.id })
		if section.kind == "Change of" {
			section.commits = ""
		}
	}
	d.group.question = "Sign and push this change?"
	return d, cmp.Or(err, d.addOtherFiles())
}

// draftPolicy returns the review of the edits of the trust policy, with the next version.
func (e *editsReview) draftPolicy(ctx context.Context) (*editsDraft, error) {
	edits, err := e.editsToPush(ctx, policyPaths)
	if err != nil {
		return nil, err
	}
	d, err := e.draft(ctx, edits)
	if err != nil || d.policy == nil {
		return d, err
	}
	inForce := d.branch.trust
	tip, invalid := fleet.OpenCommit(e.workspace.repo, d.commit.Parent)
	hasWaitingPolicy := invalid != nil || tip.Written.Digest != inForce.Digest
	isRestored := hasWaitingPolicy && d.policy.Digest == inForce.Digest
	if isRestored || d.policy.Version > inForce.Version {
		return d, nil
	}
	if edits.onBranch, err = d.withVersion(ctx, inForce.Version+1); err != nil {
		return nil, err
	}
	return e.draft(ctx, edits)
}

// preferCommonRoots narrows the signers that a policy waits for to the root signers of both policies, if there are any.
// Another signer's approval counts toward only one of the two thresholds.
func (d *editsDraft) preferCommonRoots() {
	countsOnce := func(name string) bool {
		return d.policy == nil || !slices.Contains(d.policy.Root, name) || !slices.Contains(d.branch.trust.Root, name)
	}
	for _, tag := range d.group.tags {
		for i, o := range tag.outcome.outcomes {
			if common := slices.DeleteFunc(slices.Clone(o.Eligible), countsOnce); len(common) > 0 {
				tag.outcome.outcomes[i].Eligible = common
			}
		}
	}
}

// withVersion returns the draft's edits with another version of trust.yaml.
func (d *editsDraft) withVersion(ctx context.Context, version int) ([]localgit.Edit, error) {
	repo := d.branch.repo
	text, err := readFileAt(ctx, repo, d.id.String(), cli.TrustFile)
	if err != nil {
		return nil, err
	}
	if text, err = composeedit.SetTrustVersion(text, version); err != nil {
		return nil, fmt.Errorf("raise the version of trust.yaml: %w", err)
	}
	raised, err := localgit.StoreFile(ctx, repo.Dir, cli.TrustFile, text)
	others := slices.DeleteFunc(
		slices.Clone(d.commit.Edits),
		func(edit localgit.Edit) bool { return edit.Path == cli.TrustFile },
	)
	return append(others, raised), err
}

// draftOthers returns the review of the edits outside of the trust policy.
func (e *editsReview) draftOthers(ctx context.Context, edits cloneEdits) (*editsDraft, error) {
	d, err := e.draft(ctx, edits)
	if err != nil {
		return nil, err
	}
	if err := e.checkReaders(ctx, d); err != nil {
		return nil, err
	}
	if err := e.tagNewEnvironments(d); err != nil {
		return nil, err
	}
	groups := []reviewGroup{d.group}
	planner{global: e.session.global, branch: d.branch, isOffline: e.hasOtherEnvironments()}.addPlans(ctx, groups)
	d.group = groups[0]
	return d, nil
}

// hasOtherEnvironments reports whether e.node is a prediction with environments that the cluster does not have yet.
func (e *editsReview) hasOtherEnvironments() bool {
	return e.node != nil && !slices.Equal(e.node.Environments, e.status.Cluster.Environments)
}

// tagNewEnvironments marks each environment that a draft adds to a folder. The commit's signature cannot approve such
// an environment, because it also runs shared files that the commit does not change. The author therefore signs a tag
// too.
func (e *editsReview) tagNewEnvironments(d *editsDraft) error {
	for i := range d.group.tags {
		tag := &d.group.tags[i]
		folder, environment := signing.SplitQualifiedName(tag.scope)
		unit, isCovered := d.branch.unitOnNode(folder, environment)
		if environment == "" || !isCovered || !e.node.Units[unit].Tree.IsZero() {
			continue
		}
		if tag.isWithheld = e.session.yes && e.hasWaitingChange(folder); tag.isWithheld {
			continue
		}
		request := signing.CompareRequest{Unit: unit, Environments: e.node.Environments, Head: d.id}
		c, all, err := compare(d.branch.repo, d.branch.trust, request)
		if err != nil {
			return err
		}
		if c.To.Tree.IsZero() { // the edits remove an environment that has never run
			continue
		}
		all.Commits = nil
		d.group.sections[tag.section] = reviewSection{Review: all, kind: "All files of", commits: ", which is new"}
		whole := approvalTag(c, tag.scope, "")
		whole.section = tag.section
		whole.isNeeded = true
		*tag = whole
	}
	return nil
}

// hasWaitingChange reports whether a change of a folder waits in any environment.
func (e *editsReview) hasWaitingChange(folder string) bool {
	return slices.ContainsFunc(e.status.Sync.Pending, func(p status.Pending) bool {
		other, _ := signing.SplitUnitName(e.node.Environments, p.Deployment)
		return other == folder
	})
}

// addOtherFiles adds a section with the diff of each edited file that belongs to no change.
func (d *editsDraft) addOtherFiles() error {
	shown := map[string]bool{}
	for _, section := range d.group.sections {
		for _, f := range section.Files {
			shown[f.Path] = true
		}
	}
	others := &review.Review{Name: "other files", Summary: []string{"no deployment's settings change"}}
	for _, old := range d.replaced {
		if shown[review.Printable(old.Path)] {
			continue
		}
		at := slices.IndexFunc(d.commit.Edits, func(edit localgit.Edit) bool { return edit.Path == old.Path })
		f, err := review.DiffFile(
			d.branch.repo,
			signing.FileChange{Path: old.Path, Old: old.Version(), New: d.commit.Edits[at].Version()},
			d.branch.trust,
		)
		if err != nil {
			return err
		}
		others.Files = append(others.Files, f)
	}
	if len(others.Files) > 0 {
		d.group.sections = append(d.group.sections, reviewSection{Review: others, kind: "Change of"})
	}
	return nil
}

// plannedCommit rewords the placeholder that a forecast has for the id of a planned commit.
var plannedCommit = strings.NewReplacer(
	"commit <merge>",
	"your commit",
	"trust change <merge>",
	"your change",
	"<merge>",
	"your commit",
)

// predict sets the outcomes of the commit and of its needed tags, if the key with the given fingerprint signs them. The
// key is "" if it is unknown. It returns an error if the cluster would refuse the commit.
func (d *editsDraft) predict(key string) error {
	const clause = "nothing was pushed"
	if err := d.group.refusal(clause); err != nil {
		return err
	}
	var problems []string
	for _, section := range d.group.sections {
		problems = append(problems, problemLines(section)...)
	}
	if len(problems) == 0 && key != "" {
		d.branch.pullRequest.CommitKey = key
		clear(d.branch.forecasts)
		for i := range d.group.tags {
			problems = append(problems, d.predictChange(&d.group.tags[i], key)...)
		}
	}
	if len(problems) > 0 {
		return refusalError(clause, problems)
	}
	return nil
}

// predictChange sets the outcome of one change, and returns the reasons why a cluster would refuse it.
func (d *editsDraft) predictChange(tag *reviewTag, key string) (problems []string) {
	if !tag.isNeeded {
		key = ""
	}
	tag.outcome = predictTag(d.branch, *tag, key)
	for i := range tag.outcome.outcomes {
		o := &tag.outcome.outcomes[i]
		if o.Reason = plannedCommit.Replace(o.Reason); o.State == review.Refused {
			problems = append(problems, o.Reason)
		}
	}
	return problems
}
