package approve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// releaser implements --promote-from: a person gives one environment the image tags that another environment runs.
//
// A commit that waits on the branch would hold back the environment's other changes. A release that lacks approvals is therefore
// pushed only as a tag, and the last approver pushes the commit. The tags count for that commit, because they name the same change.
type releaser struct {
	session   *reviewSession
	repo      *cli.Clone
	cluster   *images.ClusterState
	promotion images.Promotion
	source    signing.Hash // the commit with the tags
	running   signing.Hash // the commit that the source environment runs
	out       io.Writer

	released []reviewTag // the pushed change, if the caller waits for its rollout
}

// releaseDraft is a release on top of one head of the branch.
type releaseDraft struct {
	commit localgit.Commit // has one edit
	images string          // the new content of images.env
	branch *branchForecaster
	group  reviewGroup // has one tag
	open   []review.ReleaseApproval
	unfit  status.Unfit
}

// releaseTask releases the images that another environment runs, or those of a revision.
type releaseTask struct {
	promotion images.Promotion
	revision  string
}

func (t releaseTask) review(ctx context.Context, s *reviewSession) error {
	return cli.WithClient(s.global, func(client *rpc.Client) error {
		r, err := s.newReleaser(ctx, client, t.promotion, t.revision)
		if err != nil {
			return err
		}
		if err := s.reviewRelease(ctx, r); err != nil {
			return err
		}
		return s.followRollouts(ctx, client, r.cluster.Node.Environments, r.released)
	})
}

// newReleaser asks the cluster which commit the source environment runs. Unless it is "", the revision selects another commit.
func (s *reviewSession) newReleaser(
	ctx context.Context, client *rpc.Client, p images.Promotion, revision string,
) (*releaser, error) {
	cli.AwaitHead(ctx, client)
	cluster, err := images.ReadCluster(ctx, client)
	if err != nil {
		return nil, err
	}
	repo := s.repo
	repo.SetDeployed(cluster.Node.Branch)
	repo.Fetch(ctx)
	r := &releaser{session: s, repo: repo, cluster: cluster, promotion: p, out: s.out}
	d := cluster.Deployment(p.Source())
	switch {
	case d == nil:
		return nil, cli.WithHint(fmt.Errorf("the cluster does not report %s", p.Source()),
			"Check the name with `jaco status`. If "+p.From+" has its own cluster, select that cluster with --context.")
	case d.Revision == "":
		return nil, fmt.Errorf("%s has not run yet; to wait for it, run: jaco status %[1]s --wait", p.Source())
	}
	if r.running, err = repo.FetchCommit(ctx, d.Revision); err != nil {
		return nil, err
	}
	if revision == "" {
		r.source = r.running
		return r, nil
	}
	if r.source, err = localgit.ResolveCommit(ctx, repo.Dir, revision); err != nil {
		return nil, fmt.Errorf("--revision: the clone has no commit %s; run `git fetch`", revision)
	}
	return r, nil
}

// name returns the deployment that gets the tags.
func (r *releaser) name() string { return r.promotion.Target().String() }

// draft returns the release on top of the head of the branch. The result is nil if the branch has the tags already.
func (r *releaser) draft(ctx context.Context) (*releaseDraft, error) {
	node := r.cluster.Node
	base, err := r.repo.FetchDeployed(ctx, node.Commit)
	if err != nil {
		return nil, err
	}
	if !r.repo.Contains(ctx, base.Commit, r.source) {
		return nil, fmt.Errorf("the branch %s does not contain commit %s", base.Revision, r.source.Short())
	}
	trust, err := node.Trust(r.repo)
	if err != nil {
		return nil, fmt.Errorf("read the trust policy in force: %w", err)
	}
	release, err := images.PlanRelease(r.repo, trust, node.Branch, r.promotion, r.source, base.Commit)
	if err != nil || release == nil {
		return nil, err
	}
	edit, err := localgit.StoreFile(ctx, r.repo.Dir, release.Path, []byte(release.Text))
	if err != nil {
		return nil, err
	}
	d := &releaseDraft{commit: localgit.Commit{Parent: base.Commit, Edits: []localgit.Edit{edit},
		Message: release.Message}, images: release.Text}
	head, err := d.commit.Draft(ctx, r.repo.Dir)
	if err != nil {
		return nil, err
	}
	if d.branch, err = newPullRequestForecaster(ctx, r.repo, base, head, node); err != nil {
		return nil, err
	}
	reviewer := pullRequestReviewer{branch: d.branch, fork: base.Commit}
	reviewer.useStatus(r.cluster.Status)
	groups, err := reviewer.reviews(ctx, r.name())
	if err != nil {
		return nil, err
	}
	if len(groups) != 1 || len(groups[0].tags) != 1 {
		return nil, fmt.Errorf("the new tags do not change %s; check its folder with `jaco status plan`", r.name())
	}
	d.group = groups[0]
	unit := signing.UnitName(node.Environments, r.promotion.Folder, r.promotion.To)
	d.open = openApprovals(d.branch, base.Commit, unit)
	if d.unfit = r.cluster.Status.UnfitBuild(unit, release.Tags); d.unfit.IsSuspect {
		return nil, cli.WithHint(errors.New(d.unfit.Reason),
			"To see what to do, run: jaco status "+r.promotion.Source().String())
	}
	r.describe(d, trust, release)
	return d, nil
}

// describe turns the review of a pull request into the review of a release.
func (r *releaser) describe(d *releaseDraft, trust *signing.Trust, release *images.Release) {
	source := r.promotion.Source()
	first := &d.group.sections[0]
	first.kind = "Release of"
	first.commits = fmt.Sprintf(", with the images of %s at %s", source, r.source.Short())
	first.notes = append(first.notes, r.otherBuildNotes(d)...)
	if release.IsOlder {
		first.Dangers = append(first.Dangers, r.name()+" returns to an older build")
	}
	for _, section := range d.group.sections {
		section.Commits = nil // the unsigned draft is never pushed
	}
	current, _ := images.PlanRelease(r.repo, trust, d.branch.Name, r.promotion, r.running, d.commit.Parent) // an error counts as a difference
	switch running := r.cluster.Deployment(source); {
	case d.unfit.Reason != "":
		first.Dangers = append(first.Dangers, d.unfit.Reason)
	case current == nil || current.Text != release.Text:
		first.Dangers = append(first.Dangers, fmt.Sprintf("%s runs other images now", source))
	case running.Health != status.HealthHealthy || running.Outcome.State != status.OutcomeDeployed:
		first.Dangers = append(first.Dangers, fmt.Sprintf("%s is %s and %s; see `jaco status %[1]s`", source, running.Sync, running.Health))
	}
	d.group.question = "Release this to %s?"
}

// predict returns the result of the release, if the key with the given fingerprint signs its commit.
func (d *releaseDraft) predict(key string) review.Outcome {
	d.branch.pullRequest.CommitKey = key
	clear(d.branch.forecasts)
	tag := d.group.tags[0]
	return tag.withEffect(d.branch.outcomes(tag.scope,
		func(f unitForecast) review.Outcome { return f.Outcome(f.unit, tag.scope) })[0])
}

// staysOffBranch reports whether the release lacks approvals, and would be the first change that waits.
func (d *releaseDraft) staysOffBranch(o review.Outcome) bool {
	lacksApprovals := o.State == review.Waits && len(o.Have) < o.Need
	return lacksApprovals && !d.branch.hasWaitingChange(d.group.tags[0].scope)
}

// reviewRelease shows a release and, with --sign, signs and pushes it.
func (s *reviewSession) reviewRelease(ctx context.Context, r *releaser) error {
	d, err := r.draft(ctx)
	if err != nil {
		return err
	}
	if d == nil {
		r.printNothingToRelease()
		return nil
	}
	key := s.repo.ConfiguredKey(ctx)
	if key != "" && s.sign {
		if err := r.checkSigner(d, key); err != nil {
			return err
		}
	}
	groups := []reviewGroup{d.group}
	planner{global: s.global, branch: d.branch}.addPlans(ctx, groups)
	d.group = groups[0]
	if err := d.group.refusal("nothing was pushed"); err != nil {
		return err
	}
	if key != "" {
		if err := r.checkOutcome(d, key); err != nil {
			return err
		}
	}
	s.show(d.group, "With your approval")
	if !s.sign {
		_, err := fmt.Fprintln(s.out, "To release it, add --sign.")
		return err
	}
	if !s.confirm(d.group) {
		return errNotSigned
	}
	if err := runHooks(ctx, r.repo, &d.commit); err != nil {
		return err
	}
	return r.push(ctx, d, key)
}

func (r *releaser) printNothingToRelease() {
	fmt.Fprintf(r.out, "Nothing to release: the branch already has the images of %s for %s.\n", r.promotion.Source(), r.name())
	if d := r.cluster.Deployment(r.promotion.Source()); d.Sync != status.AxisSynced {
		fmt.Fprintf(r.out, "%s is %s, so it may not run its newest build. See `jaco status %[1]s`.\n", r.promotion.Source(), review.Printable(string(d.Sync)))
	}
	switch d := r.cluster.Deployment(r.promotion.Target()); {
	case d == nil:
	case r.cluster.Status.Sync.PendingOf(d.Name) != nil:
		fmt.Fprintf(r.out, "A change of %s waits. To review it, run: %s\n", r.name(), verified.ApproveCommand(r.name()))
	case d.Sync != status.AxisSynced:
		fmt.Fprintf(r.out, "%s is %s. For the next step, run: jaco status %[1]s\n", r.name(), review.Printable(string(d.Sync)))
	}
}

// checkSigner returns an error unless a key's signer may approve a draft.
func (r *releaser) checkSigner(d *releaseDraft, key string) error {
	signer, err := d.branch.trust.KeySigner(key, time.Now())
	if err != nil {
		return cli.WithHint(fmt.Errorf("trust.yaml does not accept your key: %w", err), unknownKeyHint)
	}
	if eligible := r.eligibleSigners(d); !slices.Contains(eligible, signer.Signer) {
		return fmt.Errorf("you (%s) may not approve the images of %s; ask %s", signer.Signer, r.name(),
			signing.AwaitedSigners(1, eligible))
	}
	return nil
}

// checkOutcome predicts the effect of a key's signature. It returns an error if the signature cannot help.
func (r *releaser) checkOutcome(d *releaseDraft, key string) error {
	if err := r.checkSigner(d, key); err != nil {
		return err
	}
	o := d.predict(key)
	if o.State == review.Refused {
		return refusalError("nothing was pushed", []string{o.Reason})
	}
	d.group.tags[0].outcome.outcomes = []review.Outcome{o}
	return nil
}

// eligibleSigners returns the signers who may approve a draft.
func (r *releaser) eligibleSigners(d *releaseDraft) []string {
	file := d.commit.Edits[0].Path
	return d.branch.trust.In(r.promotion.To).AlsoApproves(file, file, time.Now()).Eligible
}
