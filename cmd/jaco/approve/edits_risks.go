package approve

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// checkRisks returns an error if the node's cluster would refuse an edited deployment for a desired.Risk.
func (e *editsReview) checkRisks(d *editsDraft) error {
	if e.node == nil || !verified.RefusesRisks(e.node.Rules) {
		return nil
	}
	commit, err := signing.ReadCommit(d.branch.repo, d.id)
	if err != nil {
		return err
	}
	check := riskCheck{
		cluster: fleet.Cluster{Source: d.branch.repo, Environments: e.node.Environments, Node: e.node},
		status:  e.status,
	}
	check.drafts, _ = check.cluster.Drafts(commit.Tree) // the review reports invalid files
	for _, tag := range d.group.tags {
		if unit, isCovered := d.branch.unitOnNode(signing.SplitQualifiedName(tag.scope)); isCovered {
			check.edited = append(check.edited, unit)
		}
	}
	var lines []string
	for _, unit := range check.edited {
		for _, problem := range check.addedRisks(unit).Refusals() {
			lines = append(lines, "  "+review.Printable(check.drafts[unit].String()+": "+problem.String()))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return cli.WithHint(
		errors.New("nothing was pushed, because the cluster would refuse the change:\n"+strings.Join(lines, "\n")),
		"To write the answers, run: jaco status plan --patch | git apply",
	)
}

// riskCheck compares the deployments of a draft with the revisions that a cluster has accepted.
type riskCheck struct {
	cluster fleet.Cluster
	status  *status.Status
	drafts  map[string]fleet.Draft // by unit
	edited  []string               // the units that the draft changes
}

// addedRisks returns the risks that an edited unit adds. It returns nil if the clone cannot determine them.
func (c riskCheck) addedRisks(unit string) desired.Risks {
	d := c.compileEdited(unit)
	if d == nil {
		return nil
	}
	own, errOwn := c.compileAccepted(unit)
	first, errFirst := c.compileAccepted(d.Folder)
	if errOwn != nil || errFirst != nil {
		return nil
	}
	editedFirst := c.compileEdited(d.Folder)
	production := desired.Production{Deployment: cmp.Or(editedFirst, first)}
	was := cmp.Or(own, first)
	added := production.AddedRisks(d, was)
	if editedFirst != nil { // production's change does not wait for a preview that cannot open
		added = added.AddedTo(production.AddRisksTo(was))
	}
	for name := range c.cluster.Node.Units {
		if _, stays := c.drafts[name]; own == nil && !stays { // the unit may be this deployment under a new name
			former, _ := c.compileAccepted(name) // nil for cluster.yaml
			added = added.AddedTo(production.AddRisksTo(former))
		}
	}
	return added
}

// compileEdited returns the new revision of a unit. It returns nil if the unit is unchanged, removed or invalid.
func (c riskCheck) compileEdited(unit string) *desired.Deployment {
	draft, found := c.drafts[unit]
	if !found || !slices.Contains(c.edited, unit) {
		return nil
	}
	d, _ := draft.Compile() // the review reports invalid files
	return d
}

// compileAccepted returns the newest accepted revision of a unit, or nil if the cluster has accepted no revision.
func (c riskCheck) compileAccepted(unit string) (*desired.Deployment, error) {
	approved := c.cluster.Node.Units[unit]
	at := slices.IndexFunc(c.status.Deployments, func(d status.Deployment) bool { return d.Name == unit })
	if at < 0 || approved.Tree.IsZero() {
		return nil, nil
	}
	reported := &c.status.Deployments[at]
	if reported.Target == "" && reported.Sync == status.AxisInvalid {
		return nil, nil
	}
	accepted, err := c.cluster.Running(unit, cmp.Or(reported.Target, approved.Revision.String()))
	if err != nil {
		return nil, err
	}
	return accepted.Compile()
}
