package approve

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// netChange returns what a change from the commit base to the commit head does to a deployment that does not run base. It
// also reports whether a requested rollback holds the change back.
func (r *clusterReviewer) netChange(ctx context.Context, d *status.Deployment, base, head string, change *review.Review) (_ reviewSection, held bool, err error) {
	c, net, errNet := r.compare(ctx, d.Name, d.Revision, d.Environment, head)
	_, undone, errUndone := r.compare(ctx, d.Name, d.Revision, d.Environment, base)
	if err := cmp.Or(errNet, errUndone); err != nil {
		return reviewSection{}, false, err
	}
	section := reviewSection{Review: net, kind: "Net change of", commits: commitRange(c)}
	switch held, err = r.staysRolledBack(ctx, d, c); {
	case err != nil:
		return reviewSection{}, false, err
	case held:
		net.Changes, net.Dangers, net.Files = []review.Change{}, []string{}, []review.File{}
		section.notes = []string{fmt.Sprintf("The deployment stays rolled back to %s. This change is deployed once another change ends the rollback.",
			terminal.ShortID(d.Revision))}
		return section, true, nil
	}
	omitServices(net, d.KeptServices)
	for _, c := range net.Changes {
		if d.Outcome.State == status.OutcomeWithdrawn && slices.Contains(undone.Changes, c) {
			net.Dangers = append(net.Dangers, "this ends the rollback, and brings back "+c.Service+" "+c.String())
		}
	}
	for _, c := range change.Changes {
		if slices.Contains(d.KeptServices, c.Service) {
			net.Changes = append(net.Changes, c)
		}
	}
	running := terminal.ShortID(d.Revision)
	section.notes = []string{"The deployment runs " + running + ". This is what changes on the cluster."}
	if d.RollbackHold {
		section.notes = append(section.notes, "This change ends the requested rollback if a person signs it.")
	} else if d.Outcome.State == status.OutcomeWithdrawn {
		section.notes = append(section.notes, "This change ends the requested rollback.")
	}
	return section, false, nil
}

// staysRolledBack reports whether a requested rollback will hold a waiting change back. The comparison leads from
// the revision that runs to that change.
func (r *clusterReviewer) staysRolledBack(ctx context.Context, d *status.Deployment, net *signing.Comparison) (bool,
	error) {
	if d.Withdrawn == "" {
		return false, nil
	}
	rules := r.branch.Node.Rules
	newest := &verified.Accepted{Revision: net.Base, Desired: review.Before(net)}
	recorded := cluster.DeploymentStatus{
		Converged: net.Base, OnRequest: true, RollbackHold: d.RollbackHold, RollbackSignedAt: d.RollbackSignedAt,
	}
	for _, revision := range slices.Compact([]string{d.Withdrawn, cmp.Or(d.Target, d.Withdrawn)}) {
		c, _, err := r.compare(ctx, d.Name, d.Revision, d.Environment, revision)
		if err != nil || newest.Desired == nil {
			return false, err
		}
		newest = &verified.Accepted{Revision: c.Head, Desired: review.After(c), Rules: rules, Previous: newest}
		recorded.RolledBack = cmp.Or(recorded.RolledBack, c.Head)
	}
	for _, service := range d.KeptServices {
		recorded.Kept = append(recorded.Kept, cluster.KeptService{Service: service, Healthy: recorded.RolledBack})
	}
	next := &verified.Accepted{Revision: net.Head, Desired: review.After(net), Rules: rules, Previous: newest}
	if next.Desired == nil || newest.Desired == nil {
		return false, nil
	}
	earlier := verified.SignatureTimes{Settings: d.SettingsSignedAt}
	next.Signed = verified.NewSignatureTimes(newest.Desired, next.Desired, earlier,
		verified.SignedByPerson(r.branch.Now()))
	return next.RollbackVerdict(recorded) != verified.RollbackEnds, nil
}

// omitServices removes the effects and dangers of the services that a rollback leaves on the newer revision.
func omitServices(r *review.Review, names []string) {
	for _, name := range names {
		r.Changes = slices.DeleteFunc(r.Changes, func(c review.Change) bool { return c.Service == name })
		r.Dangers = slices.DeleteFunc(r.Dangers, func(danger string) bool { return strings.HasPrefix(danger, "service "+name+" ") })
	}
}
