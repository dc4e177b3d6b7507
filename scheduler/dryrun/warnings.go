package dryrun

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// passwordWarnings returns a warning for each database whose password variable changes. Either revision may be nil.
func passwordWarnings(displayName string, running, next *desired.Deployment) (warnings []string) {
	for _, warning := range review.PasswordWarnings(running, next) {
		warnings = append(warnings, displayName+": "+warning)
	}
	return warnings
}

// imageReturns returns a warning for each service with data that goes back to an image from the history of the
// accepted revision. Any of the three revisions may be nil.
func imageReturns(displayName string, accepted *verified.Accepted, running, next *desired.Deployment) (warnings []string) {
	if accepted == nil || running == nil || next == nil {
		return nil
	}
	for i := range running.Services {
		s, to := &running.Services[i], next.Service(running.Services[i].Name)
		changesImage := to != nil && to.Container.Image != s.Container.Image
		if !changesImage || s.Job || !shareStorage(verified.DataMounts(running, s), verified.DataMounts(next, to)) {
			continue
		}
		ranLater := false // the revisions are sorted newest first
		for d := range accepted.Revisions() {
			old := cmp.Or(d.Service(s.Name), &desired.Service{}).Container.Image
			if ranLater = ranLater || old == s.Container.Image; ranLater && old == to.Container.Image {
				warnings = append(warnings, fmt.Sprintf("%s/%s returns to the earlier image %s, which may be unable to read the data that %s has written",
					displayName, s.Name, desired.ShortImage(old), desired.ShortImage(s.Container.Image)))
				break
			}
		}
	}
	return warnings
}

func shareStorage(as, bs []verified.DataMount) bool {
	return slices.ContainsFunc(as, func(a verified.DataMount) bool {
		return slices.ContainsFunc(bs, func(b verified.DataMount) bool { return a.Storage == b.Storage })
	})
}

// cancelledEdits returns the warnings about edits that have no effect because a later file overrides them. The
// deployment next was compiled from nextTree. The parameter accepted is its revision in the cluster, or nil.
func cancelledEdits(source signing.Source, accepted *verified.Accepted, approvedTree, nextTree signing.Hash, next *desired.Deployment) []desired.Note {
	oldTree := approvedTree
	if accepted != nil {
		oldTree = accepted.Tree // the approved tree may have been refused
	}
	if next == nil || oldTree.IsZero() {
		return nil
	}
	options := desired.Options{Environment: next.Environment, Legacy: next.Legacy}
	return desired.CancelledEdits(signing.NewTreeFS(source, oldTree), signing.NewTreeFS(source, nextTree), next.Name, next.Path(), options)
}

// limitWarnings names the limits that the repository would almost reach with all its deployments. It omits the
// limits of unchanged deployments, which may belong to other teams.
func limitWarnings(trust *signing.Trust, settings desired.Cluster, all, changed map[string]*desired.Deployment) []string {
	warnings := slices.Concat(trust.NearLimits(), settings.NearLimits)
	for _, d := range changed {
		warnings = append(warnings, d.NearLimits...)
	}
	var total desired.Size
	for _, d := range all {
		total = total.Add(d.Size)
	}
	return append(warnings, total.NearLimits(verified.MaxFleetSize())...).Messages()
}

// backupsBeforeUpdate warns of the before_update backups that the rollout of the given view will
// wait for. The simulation takes no backups, so the rest of the plan assumes that the backups
// succeed.
func (p *planner) backupsBeforeUpdate(w *simulation, view *verified.View) {
	for name, hold := range scheduler.BackupHolds(w.input(view)) {
		for _, b := range hold.Pending {
			p.plan.Warnf(status.CodeAwaitingBackup, "volume %s/%s will be backed up first (before_update); nothing in %s changes until that backup has succeeded",
				p.displayName(name), b.Volume, p.displayName(name))
		}
	}
}

// drains warns about the replicas that stay on nodes that the change drains. w is the simulated
// cluster after the change.
func (p *planner) drains(w *simulation, next *verified.View) {
	for node, d := range scheduler.Drains(w.input(next)) {
		if p.State.View.Cluster.Nodes[node].Availability == desired.NodeDrain {
			continue
		}
		for _, s := range d.Stays {
			p.plan.Warn(status.CodeCannotMove, s.Replica+" will stay on drained node "+node+": "+s.Reason)
		}
	}
}

// upgrades warns about the nodes whose version of jacod the change alters.
func (p *planner) upgrades(next *verified.View) {
	wanted := next.Cluster.Upgrade
	if wanted == nil || wanted.Equal(p.State.View.Cluster.Upgrade) {
		return
	}
	from := map[string][]string{}
	for _, n := range p.State.Nodes {
		if n.Version != wanted.Version && !removesNode(next, n.Name) {
			from[n.Version] = append(from[n.Version], n.Name)
		}
	}
	for _, version := range slices.Sorted(maps.Keys(from)) {
		slices.Sort(from[version])
		p.plan.Warnf(status.CodeUpgrading, "jacod will change from %s to %s on %s, one node at a time; containers keep running, but the edge (mesh, DNS and ingress) restarts",
			version, wanted.Version, strings.Join(from[version], ", "))
	}
}

// commitTrustFirst is the warning for a working tree that changes both the trust policy and other files.
const commitTrustFirst = "changes to trust.yaml and keys/ need a commit of their own, so commit them first; " +
	"this plan checks the other changes against the new privileges, and otherwise against the current trust policy"
