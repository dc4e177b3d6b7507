package approve

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// branchForecaster predicts what the clusters that follow a branch decide. It starts from a node's state where it
// has one, and from an estimate otherwise. The review and the plan share it.
type branchForecaster struct {
	fleet.Branch
	repo *cli.Clone
	// environments holds the environments of the cluster or plan that the user has selected, if selected is set.
	// Otherwise the forecasts cover every declared environment.
	environments []string
	selected     bool
	pullRequest  *review.PullRequest // nil for changes on the branch
	refused      map[string]review.RefusedRevision
	doubt        string // applies to every forecast
	unavailable  error  // why no forecast is possible, or nil

	trust     *signing.Trust // the policy in force; set by loadPolicy
	forecasts map[forecastKey]*review.Forecast
}

func newForecaster(repo *cli.Clone, branch string) *branchForecaster {
	return &branchForecaster{
		Branch:    fleet.Branch{Source: repo, Name: branch, Now: time.Now},
		repo:      repo,
		forecasts: map[forecastKey]*review.Forecast{},
	}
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

// loadPolicy sets b.trust to the policy in force.
func (b *branchForecaster) loadPolicy() error {
	policy, err := b.Policy()
	if policy.Unknown != nil {
		b.unavailable = fmt.Errorf("%w; the signers' names come from the branch's trust.yaml, which may be unapproved", policy.Unknown)
	}
	b.trust = policy.Trust
	return err
}

// addTag makes later predictions count a signed tag.
func (b *branchForecaster) addTag(id signing.Hash) {
	b.Tags = append(b.Tags, id)
	for _, f := range b.forecasts {
		f.AddTags(id)
	}
}

// clusterOf returns the environments of the cluster that runs an environment, as far as the policy shows. The default
// is the policy's first environment.
func (b *branchForecaster) clusterOf(environment string) []string {
	if len(b.trust.Environments) == 0 {
		return nil
	}
	environment = cmp.Or(environment, b.trust.Environments[0])
	for _, c := range b.trust.Clusters {
		if slices.Contains(c.Environments, environment) {
			return c.Environments
		}
	}
	return []string{environment}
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
		open = slices.DeleteFunc(open, func(name string) bool { return slices.Contains(b.Node.Environments, name) })
	}
	clusters := slices.Collect(slices.Chunk(open, 1))
	if len(all)+len(clusters) == 0 {
		clusters = [][]string{nil}
	}
	for _, environments := range clusters {
		unit := folder
		if listed := b.clusterOf(environment); environment != "" && folder != signing.ClusterUnit &&
			listed[0] != environment {
			environments = listed
			unit = signing.UnitName(listed, folder, environment)
		}
		f, err := b.estimate(environments, folder == signing.TrustUnit)
		if err != nil {
			return nil, err
		}
		all = append(all, unitForecast{f, unit})
	}
	return all, nil
}

// changes returns the changes between two commits; see fleet.Changes. An environment that has never run is new, even if
// its folder had shared files before.
func (b *branchForecaster) changes(base, head signing.Hash) ([]fleet.Change, error) {
	changes, err := fleet.Changes(b.repo, b.trust, base, head, func(folder, environment string) bool {
		return b.hasApproved(signing.QualifiedName(folder, environment), func(u signing.Unit) bool {
			return u.Environment == ""
		})
	})
	for i, c := range changes {
		gainsEnvironment := c.From.Environment == "" && c.To.Environment != "" && c.Unit != signing.ClusterUnit
		if !gainsEnvironment || c.From.Tree.IsZero() ||
			b.hasApproved(c.Scope, func(signing.Unit) bool { return true }) {
			continue
		}
		request := signing.CompareRequest{Unit: c.Unit, Environments: c.Environments, Head: head}
		if changes[i].Comparison, err = b.trust.Compare(b.repo, request); err != nil {
			return nil, err
		}
	}
	return changes, err
}

// hasApproved reports whether a cluster has approved files for a scope that match.
func (b *branchForecaster) hasApproved(scope string, matches func(signing.Unit) bool) bool {
	forecasts, _ := b.forecastsOf(scope) // the outcomes report errors
	return slices.ContainsFunc(forecasts, func(f unitForecast) bool {
		unit := f.From.Units[f.unit]
		return !unit.Tree.IsZero() && matches(unit)
	})
}

// hasWaitingChange reports whether the branch may have an unapproved change of a unit.
func (b *branchForecaster) hasWaitingChange(scope string) bool {
	forecasts, err := b.forecastsOf(scope)
	return err != nil || slices.ContainsFunc(forecasts, func(f unitForecast) bool { return f.HasWaitingChange(f.unit) })
}

// unitOnNode returns the unit's name in the node's cluster, and whether the node's state covers the unit.
func (b *branchForecaster) unitOnNode(folder, environment string) (unit string, covered bool) {
	if b.Node == nil {
		return "", false
	}
	unit = signing.UnitName(b.Node.Environments, folder, environment)
	_, readable := b.Node.Units[unit]
	isOtherClusterFile := folder == signing.ClusterUnit && unit != folder
	return unit, unit != "" && !isOtherClusterFile && (readable || !b.Node.Partial)
}

func (b *branchForecaster) newForecast(key forecastKey, from signing.Position) *review.Forecast {
	f := &review.Forecast{Source: b.repo, From: from, Tip: b.Tip, Options: b.Options(), PullRequest: b.pullRequest, Estimated: key.estimated, Doubt: b.doubt}
	b.forecasts[key] = f
	return f
}

func (b *branchForecaster) nodeForecast() (f *review.Forecast, err error) {
	if f = b.forecasts[forecastKey{}]; f != nil {
		return f, nil
	}
	from := b.Node.Position
	if b.Node.Partial {
		if from, err = signing.AssumeApproved(b.repo, from); err != nil {
			return nil, err
		}
	}
	f = b.newForecast(forecastKey{}, from)
	f.Options.ClusterID, f.Refused = b.Node.ClusterID, b.refused
	return f, nil
}

// estimate returns the forecast for a cluster whose state is unknown.
func (b *branchForecaster) estimate(environments []string, strict bool) (*review.Forecast, error) {
	key := forecastKey{true, strings.Join(environments, ","), strict || b.pullRequest == nil}
	if f := b.forecasts[key]; f != nil {
		return f, nil
	}
	var head signing.Hash
	if !key.strict {
		head = b.pullRequest.Head
	}
	e, err := b.Estimate(environments, head)
	if err != nil {
		return nil, err
	}
	f := b.newForecast(key, e.Position)
	f.Assumed, f.Doubt = e.Assumed, cmp.Or(f.Doubt, b.estimateDoubt(e))
	return f, nil
}

// estimateDoubt returns the reason why an estimate may differ from the state of every node, or "".
func (b *branchForecaster) estimateDoubt(e fleet.Estimate) string {
	switch {
	case e.Shallow:
		return "the clone is shallow; run `git fetch --unshallow`"
	case !e.Skipped.IsZero():
		return fmt.Sprintf("the cluster may refuse commit %s of the branch; see `jaco status sync`", e.Skipped.Short())
	case b.pullRequest == nil:
		return "the cluster's state is estimated from this clone"
	case e.Position.Policy != nil && b.Node == nil:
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
