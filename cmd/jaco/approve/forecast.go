package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// branchForecaster predicts what the clusters that follow a branch decide. It starts from a node's state where it
// has one, and from a replay of the clone otherwise. The review and the plan share it.
type branchForecaster struct {
	repo   *cli.Clone
	tip    signing.Hash
	branch string // the deployed branch, such as "main"
	tags   []signing.Hash
	// node is the state of a cluster that follows the branch, or nil.
	node *rpc.Position
	// policy is a commit with the policy in force, if that is known without the node's state.
	policy signing.Hash
	// environments holds the environments of the cluster or plan that the user has selected, if selected is set.
	// Otherwise the forecasts cover every declared environment.
	environments []string
	selected     bool
	pullRequest  *review.PullRequest // nil for changes on the branch
	refused      map[string]review.RefusedRevision
	doubt        string // applies to every forecast
	unavailable  error  // why no forecast is possible, or nil

	trust     *signing.Trust // the policy in force; set by loadPolicy
	replay    *signing.Replay
	forecasts map[forecastKey]*review.Forecast
}

// forecastKey identifies a forecast. The zero value is the node's forecast.
type forecastKey struct {
	estimated    bool
	environments string // joined with commas
	strict       bool   // no change from before the fork is assumed to be approved
}

// unitForecast is the forecast of one cluster, with a unit's name in that cluster.
type unitForecast struct {
	*review.Forecast
	unit string
}

// NodePosition returns the state of the selected cluster, or nil if no node provides it in time.
func NodePosition(ctx context.Context, global *cli.Flags) (node *rpc.Position) {
	ctx, cancel := context.WithTimeout(ctx, cli.NodeTimeout)
	defer cancel()
	_ = cli.WithClient(global, func(client *rpc.Client) (err error) { // the forecast states that it comes from the clone
		node, err = client.Position(ctx)
		return err
	})
	return node
}

func (b *branchForecaster) options() signing.Options {
	if b.node == nil {
		return cluster.VerifyOptions(cluster.RulesOf(cluster.FormatNewest), time.Now(), b.branch, b.tags)
	}
	return cluster.VerifyOptions(b.node.Rules, time.Now(), b.branch, b.tags)
}

// loadPolicy sets b.trust to the policy in force.
func (b *branchForecaster) loadPolicy() (err error) {
	b.forecasts = make(map[forecastKey]*review.Forecast)
	at := signing.Position{Commit: cmp.Or(b.policy, b.tip)}
	switch {
	case b.node != nil:
		at = b.node.Position
	case b.policy.IsZero():
		if err := b.loadReplay(); err != nil {
			b.unavailable = fmt.Errorf("%w; the signers' names come from the branch's trust.yaml, which may be unapproved", err)
		} else {
			at = b.replay.Policy()
		}
	}
	if b.trust, err = at.Trust(b.repo); err != nil {
		return fmt.Errorf("read trust.yaml in commit %s: %w", at.PolicyCommit().Short(), err)
	}
	return nil
}

func (b *branchForecaster) loadReplay() error {
	if b.replay != nil {
		return nil
	}
	replay, err := signing.NewReplay(b.repo, b.tip, b.options())
	if err == nil {
		b.replay = replay
	}
	return err
}

// addTags makes later predictions count tags that have been pushed.
func (b *branchForecaster) addTags(ids []signing.Hash) {
	b.tags = append(b.tags, ids...)
	for _, f := range b.forecasts {
		f.AddTags(ids...)
	}
}

// forecastsOf returns a forecast for each cluster on which a tag with the given scope matters.
func (b *branchForecaster) forecastsOf(scope string) (all []unitForecast, err error) {
	if b.unavailable != nil {
		return nil, b.unavailable
	}
	folder, environment := signing.SplitQualifiedName(scope)
	var open []string // the environments that no forecast covers yet
	switch {
	case environment != "":
		open = []string{environment}
	case b.selected && folder != signing.TrustUnit:
		open = slices.Clone(b.environments)
	default:
		open = slices.Clone(b.trust.Environments)
	}
	if unit, covered := b.unitOnNode(folder, environment); covered {
		f, err := b.nodeForecast()
		if err != nil {
			return nil, err
		}
		all = append(all, unitForecast{f, unit})
		open = slices.DeleteFunc(open, func(name string) bool { return slices.Contains(b.node.Environments, name) })
	}
	clusters := slices.Collect(slices.Chunk(open, 1))
	if len(all)+len(clusters) == 0 {
		clusters = [][]string{nil}
	}
	for _, environments := range clusters {
		f, err := b.estimate(environments, folder == signing.TrustUnit)
		if err != nil {
			return nil, err
		}
		all = append(all, unitForecast{f, folder})
	}
	return all, nil
}

// unitOnNode returns the unit's name in the node's cluster, and whether the node's state covers the unit.
func (b *branchForecaster) unitOnNode(folder, environment string) (unit string, covered bool) {
	if b.node == nil {
		return "", false
	}
	unit = signing.UnitName(b.node.Environments, folder, environment)
	_, readable := b.node.Units[unit]
	isOtherClusterFile := folder == signing.ClusterUnit && unit != folder
	return unit, unit != "" && !isOtherClusterFile && (readable || !b.node.Partial)
}

func (b *branchForecaster) newForecast(key forecastKey, from signing.Position) *review.Forecast {
	f := &review.Forecast{Source: b.repo, From: from, Tip: b.tip, Options: b.options(), PullRequest: b.pullRequest, Estimated: key.estimated, Doubt: b.doubt}
	b.forecasts[key] = f
	return f
}

func (b *branchForecaster) nodeForecast() (f *review.Forecast, err error) {
	if f = b.forecasts[forecastKey{}]; f != nil {
		return f, nil
	}
	from := b.node.Position
	if b.node.Partial {
		if from, err = signing.AssumeApproved(b.repo, from); err != nil {
			return nil, err
		}
	}
	f = b.newForecast(forecastKey{}, from)
	f.Options.ClusterID, f.Refused = b.node.ClusterID, b.refused
	return f, nil
}

// estimate returns the forecast for a cluster whose state is unknown.
func (b *branchForecaster) estimate(environments []string, strict bool) (*review.Forecast, error) {
	key := forecastKey{true, strings.Join(environments, ","), strict || b.pullRequest == nil}
	if f := b.forecasts[key]; f != nil {
		return f, nil
	}
	if err := b.loadReplay(); err != nil {
		return nil, err
	}
	var head signing.Hash
	if !key.strict {
		head = b.pullRequest.Head
	}
	e, err := b.replay.Estimate(environments, head)
	if err != nil {
		return nil, err
	}
	f := b.newForecast(key, e.Position)
	f.Assumed, f.Doubt = e.Assumed, cmp.Or(f.Doubt, b.estimateDoubt(e))
	return f, nil
}

// estimateDoubt returns the reason why an estimate may differ from the state of every node, or "".
func (b *branchForecaster) estimateDoubt(e signing.Estimate) string {
	switch {
	case b.replay.Shallow:
		return "the clone is shallow; run `git fetch --unshallow`"
	case !e.Skipped.IsZero():
		return fmt.Sprintf("the cluster may refuse commit %s of the branch; see `jaco status sync`", e.Skipped.Short())
	case b.pullRequest == nil:
		return "the cluster's state is estimated from this clone"
	case e.Position.Policy != nil && b.node == nil:
		return fmt.Sprintf("the trust.yaml on the branch is invalid or lacks approvals in this clone, so version %d applies here", b.trust.Version)
	}
	return ""
}

// outcomes returns the distinct results of predict on the clusters for a scope.
func (b *branchForecaster) outcomes(scope string, predict func(unitForecast) review.Outcome) (all []review.Outcome) {
	forecasts, err := b.forecastsOf(scope)
	if err != nil {
		return []review.Outcome{review.UnknownOutcome(scope, err)}
	}
	if scope == signing.TrustUnit { // all clusters have the same policy
		forecasts = forecasts[:1]
	}
	for _, f := range forecasts {
		all = append(all, predict(f))
	}
	if !slices.ContainsFunc(all, func(o review.Outcome) bool { return !reflect.DeepEqual(o, all[0]) }) {
		return all[:1]
	}
	for i, f := range forecasts {
		all[i].Cluster = cmp.Or(strings.Join(f.From.Environments, ", "), "the selected cluster")
	}
	return all
}

// releases returns the changes that a tag releases besides the change that it names.
func (b *branchForecaster) releases(scope string, tag signing.PlannedTag) (all []review.Release, err error) {
	forecasts, err := b.forecastsOf(scope)
	for _, f := range forecasts {
		var some []review.Release
		var failed error
		if scope == signing.TrustUnit {
			some, failed = f.PolicyReleases()
		} else {
			some, failed = f.TagReleases(f.unit, tag)
		}
		all, err = append(all, some...), errors.Join(err, failed)
	}
	return all, err
}

// newPullRequestForecaster returns the forecaster for a pull request. It ignores a node that follows another branch.
func newPullRequestForecaster(ctx context.Context, repo *cli.Clone, base cli.BranchTip, head signing.Hash, node *rpc.Position) (*branchForecaster, error) {
	b := &branchForecaster{repo: repo, tip: base.Commit, branch: cmp.Or(base.Name, "main")}
	if node != nil && cmp.Or(base.Name, node.Branch) == node.Branch {
		switch {
		case repo.Contains(ctx, b.tip, node.Commit):
			b.node, b.branch = node, node.Branch
		case repo.Contains(ctx, node.Commit, b.tip):
			b.node, b.branch, b.tip = node, node.Branch, node.Commit
		}
	}
	b.pullRequest = &review.PullRequest{Head: head, Branch: base.Revision, UpToDate: repo.Contains(ctx, head, b.tip)}
	commits, err := repo.Output(ctx, "rev-list", b.tip.String()+".."+head.String())
	if err != nil {
		return nil, err
	}
	for text := range strings.FieldsSeq(commits) {
		if id, err := signing.ParseHash(text); err == nil && id != head {
			b.pullRequest.Earlier = append(b.pullRequest.Earlier, id)
		}
	}
	if b.pullRequest.Tree, b.pullRequest.Conflicts, err = repo.MergedTree(ctx, b.tip, head, b.pullRequest.UpToDate); err != nil {
		b.unavailable = fmt.Errorf("merging the pull request needs git 2.38 or later and a writable clone: %w", err)
	}
	if b.tags, b.doubt, err = repo.ApprovalTags(ctx); err != nil {
		return nil, err
	}
	return b, b.loadPolicy()
}

// PredictMerge returns the state of each change between fork and head in the given environments, once head is merged
// into base. It also describes the merge that the outcomes assume. The parameter node may be nil.
func PredictMerge(ctx context.Context, repo *cli.Clone, base cli.BranchTip, fork, head signing.Hash, node *rpc.Position,
	environments []string,
) (outcomes []review.Outcome, merge string, err error) {
	b, err := newPullRequestForecaster(ctx, repo, base, head, node)
	if err != nil {
		return nil, "", err
	}
	current, _ := repo.Output(ctx, "branch", "--show-current") // empty for a detached HEAD
	b.pullRequest.Direct, b.environments, b.selected = current == b.branch, environments, true
	changes, err := pullRequestChanges(repo, b.trust, fork, head)
	if err != nil {
		return nil, "", err
	}
	for _, change := range changes {
		if _, environment := signing.SplitQualifiedName(change.scope); environment != "" && !slices.Contains(environments, environment) {
			continue
		}
		tag := approvalTag(change.Comparison, change.scope, "").planned("")
		outcomes = append(outcomes, b.outcomes(change.scope, func(f unitForecast) review.Outcome { return f.Check(f.unit, change.scope, tag) })...)
	}
	if len(outcomes) > 0 {
		merge = mergeClause(b, outcomes[0])
	}
	return outcomes, merge, nil
}

// UsablePolicy returns a position at a commit, for reading its policy. If the commit's trust.yaml is invalid, the position
// names the policy in force. A valid file is used without its approvals, so that missing tags cannot fail a pipeline.
func UsablePolicy(ctx context.Context, repo *cli.Clone, commit signing.Hash) (signing.Position, error) {
	_, invalid := signing.LoadTrust(repo, commit)
	if invalid == nil {
		return signing.Position{Commit: commit}, nil
	}
	b := &branchForecaster{repo: repo, tip: commit}
	var err error
	if b.tags, _, err = repo.ApprovalTags(ctx); err != nil || b.loadReplay() != nil {
		return signing.Position{}, invalid
	}
	return b.replay.Policy(), nil
}
