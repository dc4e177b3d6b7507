package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// reviewGroup is what one confirmation covers.
type reviewGroup struct {
	sections []reviewSection
	tags     []reviewTag // empty if a tag would not help
	question string      // %s stands for the scopes of the approval tags
	next     string      // what to do if the group is not signed now
}

// reviewSection is one review with its heading.
type reviewSection struct {
	*review.Review
	title string
	notes []string
}

// reviewTag is a tag that has not been signed yet.
type reviewTag struct {
	name, message string
	commit        signing.Hash
	// scope is the unit that an approval tag names. It is "" for a rollback tag, which has no outcome.
	scope           string
	staysRolledBack bool // a requested rollback holds the approved change back
	outcome         tagOutcome
}

// planned returns the tag as the key with the given fingerprint would sign it.
func (t reviewTag) planned(key string) signing.PlannedTag {
	return signing.PlannedTag{Name: t.name, Message: t.message, Commit: t.commit, Key: key}
}

// approvalTag returns the tag that approves a comparison. The name ends with a random number, because several
// signers may approve at the same time.
func approvalTag(c *signing.Comparison, scope, infix string) reviewTag {
	name := fmt.Sprintf("approve/%s/%s-%s%d", scope, c.Head.Short(), infix, tagNumber())
	return reviewTag{name: name, message: c.TagMessage("Approve " + scope), commit: c.Head, scope: scope}
}

func tagNumber() int { return 100_000 + rand.IntN(900_000) } //nolint:gosec // it only avoids collisions

// compare returns a comparison and its review.
func compare(src signing.Source, trust *signing.Trust, request signing.CompareRequest) (*signing.Comparison, *review.Review, error) {
	c, err := trust.Compare(src, request)
	if err != nil {
		return nil, nil, err
	}
	r, err := review.Of(c, trust, time.Now())
	return c, r, err
}

// clusterReviewer computes the reviews for a cluster's status. It does not trust that status: a tag names the two
// contents that were compared, and so approves nothing if the cluster has named a wrong base.
type clusterReviewer struct {
	repo   *cli.Clone
	status *status.Status
	trust  *signing.Trust
	unit   string // "" selects all
	branch *branchForecaster
}

// newClusterReviewer returns the reviewer for a status. The node's state is nil if the node does not provide it.
func newClusterReviewer(ctx context.Context, repo *cli.Clone, st *status.Status, node *rpc.Position, name string) (r *clusterReviewer, err error) {
	r = &clusterReviewer{repo: repo, status: st}
	for _, environment := range st.Cluster.Environments {
		if err := signing.CheckEnvironmentName(environment); err != nil {
			return nil, fmt.Errorf("read the cluster's status: %w", err)
		}
	}
	if name != "" {
		if r.unit, err = cli.DeploymentIn(st.Cluster.Environments, name); err != nil {
			return nil, err
		}
	}
	if r.branch, err = newClusterForecaster(ctx, repo, st, node); err != nil {
		return nil, err
	}
	r.trust = r.branch.trust
	return r, nil
}

// newClusterForecaster returns the forecaster for the changes that wait in a cluster.
func newClusterForecaster(ctx context.Context, repo *cli.Clone, st *status.Status, node *rpc.Position) (b *branchForecaster, err error) {
	b = &branchForecaster{repo: repo, branch: st.Sync.Branch, node: node, environments: st.Cluster.Environments, selected: true, refused: refusedRevisions(st)}
	accepted := st.Sync.Accepted
	if node != nil {
		accepted = node.Commit.String()
	}
	if b.tip, err = repo.FetchCommit(ctx, accepted); err != nil {
		return nil, err
	}
	// A node does not accept unsigned commits at the tip until a tag covers them.
	if head, err := repo.FetchCommit(ctx, st.Sync.Head); err == nil && repo.Contains(ctx, head, b.tip) {
		b.tip = head
	}
	if b.tags, b.doubt, err = repo.ApprovalTags(ctx); err != nil {
		return nil, err
	}
	// A node of an earlier release shows its policy only in the full status. A limited token sees no signers.
	if node == nil && len(st.Sync.Signers) > 0 {
		for _, p := range st.Sync.Pending {
			if p.Deployment == signing.TrustUnit {
				accepted = cmp.Or(p.Base, accepted)
			}
		}
		if b.policy, err = repo.FetchCommit(ctx, accepted); err != nil {
			return nil, err
		}
	}
	return b, b.loadPolicy()
}

// refusedRevisions returns the deployments whose approved revision is invalid.
func refusedRevisions(st *status.Status) map[string]review.RefusedRevision {
	refused := make(map[string]review.RefusedRevision)
	for i := range st.Deployments {
		if d := &st.Deployments[i]; d.Sync == status.AxisInvalid {
			running, _ := signing.ParseHash(d.Revision) // zero if no revision has run
			refused[d.Name] = review.RefusedRevision{Running: running, Reason: d.Reason}
		}
	}
	return refused
}

// deploymentName returns the name of the selected deployment, or "".
func (r *clusterReviewer) deploymentName() string {
	if r.unit == signing.ClusterUnit || r.unit == signing.TrustUnit {
		return ""
	}
	return r.status.Cluster.DisplayName(r.unit)
}

// compare compares a unit in two commits that the status names. The base may be "".
func (r *clusterReviewer) compare(ctx context.Context, unit, base, environment, head string) (*signing.Comparison, *review.Review, error) {
	request := signing.CompareRequest{Unit: unit, Environments: r.status.Cluster.Environments, BaseEnvironment: environment}
	var problems [4]error
	if folder, _ := signing.SplitUnitName(request.Environments, unit); unit != signing.TrustUnit {
		problems[0] = rpc.CheckUnit(folder)
	}
	if environment != "" {
		problems[1] = signing.CheckEnvironmentName(environment)
	}
	if base != "" {
		request.Base, problems[2] = r.repo.FetchCommit(ctx, base)
	}
	request.Head, problems[3] = r.repo.FetchCommit(ctx, head)
	if err := cmp.Or(problems[:]...); err != nil {
		return nil, nil, err
	}
	return compare(r.repo, r.trust, request)
}

// waiting returns a group for each waiting change, and one group for everything that needs a new approval.
func (r *clusterReviewer) waiting(ctx context.Context) (groups []reviewGroup, err error) {
	for _, p := range r.status.Sync.Pending {
		if r.unit != "" && p.Deployment != r.unit || p.Deployment == signing.ReanchorUnit {
			continue
		}
		g, err := r.change(ctx, &p)
		if err != nil {
			return nil, err
		}
		groups = append(groups, g)
	}
	var again reviewGroup
	for _, o := range r.status.Sync.Outdated {
		if r.unit != "" && o.Deployment != r.unit || o.Command == "" {
			continue
		}
		c, all, err := r.compare(ctx, o.Deployment, "", "", o.Revision)
		if err != nil {
			return nil, err
		}
		again.sections = append(again.sections, reviewSection{all, "All files of " + c.Scope + " at " + c.Head.Short(), []string{string(o.Sync) + ": " + o.Reason}})
		again.tags = append(again.tags, approvalTag(c, c.Scope, "again-"))
	}
	if len(again.tags) > 0 {
		again.question, again.next = "Approve %s again?", "To approve all of this again, add --sign."
		groups = append(groups, again)
	}
	if _, err := cli.SelectTarget(r.status, cli.Target{Deployment: r.unit}); len(groups) == 0 && r.deploymentName() != "" {
		return nil, err
	}
	return groups, nil
}

// change returns the group for one waiting change.
func (r *clusterReviewer) change(ctx context.Context, p *status.Pending) (reviewGroup, error) {
	c, change, err := r.compare(ctx, p.Deployment, p.Base, p.BaseEnvironment, p.Revision)
	if err != nil {
		return reviewGroup{}, err
	}
	change.Dangers = append(change.Dangers, rollbacksElsewhere(r.status, p)...)
	g := reviewGroup{sections: []reviewSection{{change, "Change of " + c.Scope + commitRange(c), []string{p.Reason}}}}
	tag := approvalTag(c, c.Scope, "")
	if d, err := cli.SelectTarget(r.status, cli.Target{Deployment: p.Deployment}); err == nil && p.Base != "" && d.Revision != "" && d.Revision != p.Base {
		var net reviewSection
		if net, tag.staysRolledBack, err = r.netChange(ctx, d, p, change); err != nil {
			return g, err
		}
		g.sections = append(g.sections, net)
	}
	if p.Review == "" {
		g.next = "An approval tag does not help here. `jaco status sync` shows the next step."
		return g, nil
	}
	g.tags, g.question = []reviewTag{tag}, "Approve this change of %s?"
	g.next = "To approve it, run: " + verified.ApproveCommand(c.Scope)
	return g, nil
}

// rollbacksElsewhere returns a warning for each other environment that has rolled back the commit of a waiting change.
func rollbacksElsewhere(st *status.Status, p *status.Pending) (warnings []string) {
	folder, _ := signing.SplitUnitName(st.Cluster.Environments, p.Deployment)
	for i := range st.Deployments {
		if d := &st.Deployments[i]; d.Folder == folder && d.Name != p.Deployment && d.Target == p.Revision && d.Sync == status.AxisHeld {
			warnings = append(warnings, fmt.Sprintf("%s has rolled this commit back; see `jaco status %[1]s`", d.DisplayName()))
		}
	}
	return warnings
}

// netChange returns what a waiting change does to a deployment that does not run its approved revision. It also
// reports whether a requested rollback holds the change back.
func (r *clusterReviewer) netChange(ctx context.Context, d *status.Deployment, p *status.Pending, change *review.Review) (_ reviewSection, held bool, err error) {
	c, net, errNet := r.compare(ctx, d.Name, d.Revision, d.Environment, p.Revision)
	_, undone, errUndone := r.compare(ctx, d.Name, d.Revision, d.Environment, p.Base)
	if err := cmp.Or(errNet, errUndone); err != nil {
		return reviewSection{}, false, err
	}
	switch held, err = r.staysRolledBack(ctx, d, c); {
	case err != nil:
		return reviewSection{}, false, err
	case held:
		net.Changes, net.Dangers, net.Files = []review.Change{}, []string{}, []review.File{}
		note := fmt.Sprintf("The deployment stays rolled back to %s. This change is deployed once another change ends the rollback.", terminal.ShortID(d.Revision))
		return reviewSection{net, "Net change of " + c.Scope + commitRange(c), []string{note}}, held, nil
	}
	omitServices(net, d.KeptServices)
	for _, c := range net.Changes {
		if d.RolledBackOnRequest && slices.Contains(undone.Changes, c) {
			net.Dangers = append(net.Dangers, "this ends the rollback, and brings back "+c.Service+" "+c.String())
		}
	}
	for _, c := range change.Changes {
		if slices.Contains(d.KeptServices, c.Service) {
			net.Changes = append(net.Changes, c)
		}
	}
	note := fmt.Sprintf("The approved revision %s was rolled back or has not finished rolling out. This is what changes on the cluster.", terminal.ShortID(p.Base))
	return reviewSection{net, "Net change of " + c.Scope + commitRange(c), []string{note}}, held, nil
}

// omitServices removes the effects and dangers of the services that a rollback leaves on the newer revision.
func omitServices(r *review.Review, names []string) {
	for _, name := range names {
		r.Changes = slices.DeleteFunc(r.Changes, func(c review.Change) bool { return c.Service == name })
		r.Dangers = slices.DeleteFunc(r.Dangers, func(danger string) bool { return strings.HasPrefix(danger, "service "+name+" ") })
	}
}

func commitRange(c *signing.Comparison) string {
	if c.Base.IsZero() {
		return ", which is new in " + c.Head.Short()
	}
	return " from " + c.Base.Short() + " to " + c.Head.Short()
}

// pullRequestReviews returns the changes between a commit and its merge base with a branch. It returns one group for
// each environment, one for the units that all environments share, and one for the trust policy. An empty name
// selects all changes.
func pullRequestReviews(b *branchForecaster, fork signing.Hash, name string) (groups []reviewGroup, err error) {
	changes, err := pullRequestChanges(b.repo, b.trust, fork, b.pullRequest.Head)
	if err != nil {
		return nil, err
	}
	var keys []string // for each group
	for _, c := range changes {
		if selected := name == "" || name == c.Unit || name == c.scope || slices.Contains(c.aliases, name); !selected {
			continue
		}
		change, err := review.Of(c.Comparison, b.trust, time.Now())
		if err != nil {
			return nil, err
		}
		change.Name = c.scope
		_, key := signing.SplitQualifiedName(c.scope)
		if c.Unit == signing.TrustUnit {
			key = "/" // not the name of an environment
		}
		if !slices.Contains(keys, key) {
			keys, groups = append(keys, key), append(groups, reviewGroup{question: "Approve these changes of %s?", next: "To approve them before the merge, add --sign."})
		}
		g := &groups[slices.Index(keys, key)]
		g.sections = append(g.sections, reviewSection{Review: change, title: "Change of " + c.scope + commitRange(c.Comparison)})
		g.tags = append(g.tags, approvalTag(c.Comparison, c.scope, ""))
	}
	return groups, nil
}

// pullRequestChange is the part of a pull request that one tag approves.
type pullRequestChange struct {
	*signing.Comparison
	scope   string   // the unit's name in the tag
	aliases []string // the names of a shared unit in each environment
}

// pullRequestChanges returns the changes between two commits, in every declared environment.
func pullRequestChanges(src signing.Source, trust *signing.Trust, fork, head signing.Hash) (changes []pullRequestChange, err error) {
	requests, err := pullRequestUnits(src, trust, fork, head)
	if err != nil {
		return nil, err
	}
	for _, request := range requests {
		c, err := trust.Compare(src, request)
		if err != nil {
			return nil, err
		}
		scope := c.Scope
		if c.Shared && c.From.Environment == "" { // one tag serves all environments
			scope = request.Unit
		}
		if at := slices.IndexFunc(changes, func(other pullRequestChange) bool { return other.scope == scope }); at >= 0 {
			changes[at].aliases = append(changes[at].aliases, c.Scope)
		} else if len(c.Files) > 0 {
			changes = append(changes, pullRequestChange{c, scope, []string{c.Scope}})
		}
	}
	return changes, nil
}

// pullRequestUnits lists the trust policy, and the units that differ between two commits in any environment.
func pullRequestUnits(src signing.Source, trust *signing.Trust, base, head signing.Hash) ([]signing.CompareRequest, error) {
	requests := []signing.CompareRequest{{Unit: signing.TrustUnit, Base: base, Head: head}}
	clusters := slices.Collect(slices.Chunk(trust.Environments, 1))
	if len(clusters) == 0 {
		clusters = [][]string{nil}
	}
	for _, environments := range clusters {
		before, errBefore := unitsAt(src, trust, base, environments)
		after, errAfter := unitsAt(src, trust, head, environments)
		if err := errors.Join(errBefore, errAfter); err != nil {
			return nil, err
		}
		names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		slices.Sort(names)
		for _, unit := range slices.Compact(names) {
			if was, is := before[unit], after[unit]; was.Tree != is.Tree || was.Environment != is.Environment {
				request := signing.CompareRequest{Unit: unit, Environments: environments, Base: base, BaseEnvironment: was.Environment, Head: head}
				if was.Tree.IsZero() { // the folder may exist, but only for other environments
					request.Base = signing.Hash{}
				}
				requests = append(requests, request)
			}
		}
	}
	return requests, nil
}

func unitsAt(src signing.Source, trust *signing.Trust, id signing.Hash, environments []string) (map[string]signing.Unit, error) {
	commit, err := signing.ReadCommit(src, id)
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w", id.Short(), err)
	}
	at, _, err := trust.PositionOfTree(src, commit.Tree, environments)
	return at.Units, err
}
