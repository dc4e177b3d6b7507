package approve

import (
	"context"
	"errors"
	"fmt"
	"io"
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
	d.group.question = "Sign and push this change of %s?"
	if len(d.group.tags) == 0 {
		d.group.question = "Sign and push this change?"
	}
	return d, err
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
	if err := checkPrivileges(d, e.node); err != nil {
		return nil, err
	}
	if err := e.checkRisks(d); err != nil {
		return nil, err
	}
	return d, e.showWholeNewEnvironments(d)
}

// showWholeNewEnvironments replaces the review of each environment that a draft adds to an existing folder with a
// review of all its files. The commit's signature cannot approve such an environment, because it also runs shared files
// that the commit does not change. The author therefore signs a tag too.
func (e *editsReview) showWholeNewEnvironments(d *editsDraft) error {
	for i := range d.group.tags {
		tag := &d.group.tags[i]
		folder, environment := signing.SplitQualifiedName(tag.scope)
		unit, isCovered := d.branch.unitOnNode(folder, environment)
		if environment == "" || !isCovered || !e.node.Units[unit].Tree.IsZero() {
			continue
		}
		if e.session.unattended && e.hasWaitingChange(folder) { // a script would approve another person's change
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

// render prints the review, and the diff of each edited file that the review lacks.
func (d *editsDraft) render(out io.Writer) error {
	renderReview(out, d.group.sections...)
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
		renderReview(out, reviewSection{Review: others, kind: "Change of"})
	}
	return nil
}

// predict returns the outcome of one change with the signature of the commit, and with its tag if that is needed.
func (d *editsDraft) predict(tag reviewTag, key string) tagOutcome {
	if !tag.isNeeded {
		return predictTag(d.branch, tag, "")
	}
	predicted := predictTag(d.branch, tag, key)
	for i, o := range predicted.outcomes {
		if o.State == review.Waits { // the verifier's reason is about the commit's signature
			predicted.outcomes[i].Reason = fmt.Sprintf(
				"%d of %d approvals; waiting for %s",
				len(o.Have),
				o.Need,
				awaitedSigner(o),
			)
		}
	}
	return predicted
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

// showOutcomes predicts and prints the result of the commit, if the key with the given fingerprint signs it. The key is
// "" if it is unknown. It returns an error if the cluster would refuse the commit.
func (d *editsDraft) showOutcomes(out io.Writer, key string) error {
	isRefused := slices.ContainsFunc(d.group.sections, func(s reviewSection) bool { return s.Invalid != "" })
	if key != "" && len(d.group.tags) > 0 {
		d.branch.pullRequest.CommitKey = key
		clear(d.branch.forecasts)
		var all []review.Outcome
		for i := range d.group.tags {
			tag := &d.group.tags[i]
			tag.outcome = d.predict(*tag, key)
			renderReleases(out, *tag)
			all = append(all, tag.outcome.outcomes...)
		}
		for i := range all {
			all[i].Reason = plannedCommit.Replace(all[i].Reason)
			isRefused = isRefused || all[i].State == review.Refused
		}
		fmt.Fprintln(out, "With your signature:")
		RenderOutcomes(out, all, "")
		fmt.Fprintln(out)
	}
	if isRefused {
		return cli.WithHint(errors.New("nothing was pushed, because the cluster would refuse the change"),
			"`jaco status plan` lists all problems.")
	}
	return nil
}
