package review

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// RefusedRevision describes a deployment whose approved revision the cluster refuses to run.
type RefusedRevision struct {
	Running signing.Hash // the revision that runs instead, or zero
	Reason  string
}

// Release is a change that an approval releases, although the approval's own review does not show it.
type Release struct {
	Reason string `json:"reason"`
	*Review
}

// PolicyReleases returns the changes that start once the root signers have approved the new trust policy:
// waiting changes, and approved revisions that the current policy refuses.
func (f *Forecast) PolicyReleases() ([]Release, error) {
	if err := f.prepare(); err != nil {
		return nil, err
	}
	after, err := f.predict(f.merges[0], signing.Scenario{ApprovePolicy: true})
	if err != nil {
		return nil, err
	}
	return f.releases(f.branch, after, signing.TrustUnit)
}

// Reapprovals returns the units on the branch that need a new approval, or nil if the branch cannot be verified.
func (f *Forecast) Reapprovals() []signing.Reapproval {
	if f.prepare() != nil {
		return nil
	}
	// Verify has read the same objects.
	all, _ := f.branch.Trust.Reapprovals(f.branch.Source, f.branch.Verdict.Position, f.Options)
	return all
}

// newlyOutdated returns the units that need a reapproval in a prediction, but not on the branch.
func (f *Forecast) newlyOutdated(p *signing.Prediction) (units []string) {
	before := f.Reapprovals()
	after, _ := p.Trust.Reapprovals(p.Source, p.Verdict.Position, f.Options) // Verify has read the same objects
	for _, r := range after {
		if !slices.ContainsFunc(before, func(old signing.Reapproval) bool { return old.Unit == r.Unit }) {
			units = append(units, signing.QualifiedName(p.Verdict.Position.Locate(r.Unit)))
		}
	}
	return units
}

// TagReleases returns the changes of other units that start with a tag. A tag has that effect if it admits an
// unsigned commit.
func (f *Forecast) TagReleases(unit string, tag signing.PlannedTag) ([]Release, error) {
	if err := f.prepare(); err != nil || f.PullRequest != nil || f.branch.Verdict.Unsigned == nil {
		return nil, err
	}
	after, err := f.predict(merge{}, signing.Scenario{Tags: []signing.PlannedTag{tag}})
	if err != nil {
		return nil, err
	}
	return f.releases(f.branch, after, unit)
}

// releases returns the changes that start between two predictions, except those of one unit.
func (f *Forecast) releases(before, after *signing.Prediction, except string) (releases []Release, err error) {
	was, now := before.Verdict.Position, after.Verdict.Position
	names := slices.AppendSeq(slices.Collect(maps.Keys(was.Units)), maps.Keys(now.Units))
	slices.Sort(names)
	for _, unit := range slices.Compact(names) {
		reason := f.releaseReason(unit, before, after)
		if unit == except || reason == "" {
			continue
		}
		request := signing.CompareRequest{
			Unit: unit, Environments: now.Environments, BaseEnvironment: was.Units[unit].Environment, Head: cmp.Or(now.Units[unit].Revision, now.Commit),
		}
		if refused, known := f.Refused[unit]; known {
			request.Base = refused.Running
		} else if old := was.Units[unit]; !old.Tree.IsZero() && old.Tree != now.Units[unit].Tree {
			request.Base = old.Revision
		}
		c, err := after.Trust.Compare(after.Source, request)
		if err != nil {
			return nil, err
		}
		r, err := Of(c, before.Trust, f.Options.Now)
		if err != nil {
			return nil, err
		}
		if f.Estimated {
			reason += "; the cluster's state is estimated from this clone"
		}
		releases = append(releases, Release{reason, r})
	}
	return releases, nil
}

// releaseReason explains why a unit starts between two predictions. It returns "" if the unit does not start.
func (f *Forecast) releaseReason(unit string, before, after *signing.Prediction) string {
	was, now := before.Verdict.Position.Units[unit], after.Verdict.Position.Units[unit]
	changed, newPolicy := was.Tree != now.Tree, before.Trust.Digest != after.Trust.Digest
	if !changed && !newPolicy || f.checkDeployment(after, after.Trust, unit) != nil {
		return ""
	}
	if changed {
		return "the waiting change " + cmp.Or(effectOf(unit, after.Verdict), "starts") + Outcome{Have: signerNames(now.Signers)}.approvals()
	}
	if err := f.checkDeployment(after, before.Trust, unit); err != nil {
		var fields []string
		for _, problem := range problemsOf(err) {
			fields = append(fields, cmp.Or(problem.Field, problem.File))
		}
		return "the new policy allows a revision that the current policy refuses, because of " + strings.Join(slices.Compact(fields), ", ")
	}
	if refused, known := f.Refused[unit]; known {
		return "the cluster checks a refused revision again, which may then start; it is refused now: " + oneLine(refused.Reason)
	}
	return ""
}

// checkDeployment returns an error if a policy refuses the approved files of a deployment, or if they are invalid.
// It does not check conflicts with other deployments.
func (f *Forecast) checkDeployment(p *signing.Prediction, trust *signing.Trust, unit string) error {
	at := p.Verdict.Position
	u := at.Units[unit]
	if unit == signing.ClusterUnit || u.Tree.IsZero() {
		return nil
	}
	options := claimcheck.CompileOptions(trust, at, unit)
	_, err := claimcheck.Compile(signing.NewTreeFS(p.Source, u.Tree), unit, u, options)
	return err
}

// problemsOf returns the problems in an error of checkDeployment. The list is never empty.
func problemsOf(err error) desired.Problems {
	if problems, found := errors.AsType[desired.Problems](err); found && len(problems) > 0 {
		return problems
	}
	return desired.Problems{{Message: err.Error()}}
}
