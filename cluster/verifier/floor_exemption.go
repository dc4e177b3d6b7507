package verifier

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// A floor forbids what came before its commit, and not what a deployment had at that commit. Otherwise a
// security fix of one deployment would leave every other deployment without a way back (guarantee G12).

// floorExemptions adapts the floors of one claim to each deployment.
type floorExemptions struct {
	src      signing.Source
	state    *cluster.Snapshot
	from, to signing.Hash // the accepted commit before and after the claim
	// before and after hold the revisions before and after the claim.
	before, after map[string]UnitRecord
	view          *verified.View // from before the claim
	compiled      compileCache
}

// apply returns a new floor as it applies to one deployment. The parameter previous is the deployment's
// floor so far, or nil. What it forbids stays forbidden.
func (x *floorExemptions) apply(name string, floor Floor, previous *Floor) *Floor {
	old, active := x.before[name].Active, x.after[name].Active
	if active == nil || name == signing.ClusterUnit {
		return &floor
	}
	// The floor's commit may be on a merged branch, which lacks the deployment's latest changes.
	atFloor := []signing.Hash{x.content(name, floor.Commit), x.content(name, x.to)}
	had := func(tree signing.Hash) bool { return !tree.IsZero() && slices.Contains(atFloor, tree) }
	if had(active.Tree) && !previous.isAbove(active) {
		floor.Before = nil
	}
	if old == nil {
		return &floor
	}
	if had(old.Tree) && !previous.isAbove(old) {
		floor.Claim = old.Claim
	}
	status, _ := x.state.DeploymentStatus(name)
	if unchanged := had(x.content(name, x.from)); unchanged || x.staysRolledBack(status) {
		for _, pin := range x.before[name].pins() {
			if (pin == old || status.FallsBackTo(pin.Revision)) && floor.isAbove(pin) && !previous.forbids(pin) {
				floor.Running = append(floor.Running, pin.Revision)
			}
		}
	}
	return &floor
}

// staysRolledBack reports whether a requested rollback holds back a deployment's newest revision. A floor must not
// end that rollback, or an image bot could bring back a change that a person has withdrawn.
func (x *floorExemptions) staysRolledBack(s cluster.DeploymentStatus) bool {
	if !s.OnRequest {
		return false
	}
	pin := x.after[s.Name].Active
	newest := verified.Accepted{Revision: pin.Revision, Rules: pin.Rules, Desired: x.compiled.deployment(s.Name, pin), Previous: x.view.Deployments[s.Name]}
	newest.Signed = pin.Signed
	return newest.RunsEarlierRevision(s)
}

// content returns a deployment's content at a commit. It returns zero, which exempts nothing, if the
// content cannot be read.
func (x *floorExemptions) content(name string, commit signing.Hash) signing.Hash {
	pin := x.after[name].Active
	tree, _ := signing.ContentAt(x.src, commit, cmp.Or(pin.Folder, name), pin.Environment)
	return tree
}
