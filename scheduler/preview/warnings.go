package preview

import (
	"cmp"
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

// warnOfPasswords warns if a new revision changes a database's password variable. Either revision may be nil.
func (p *planner) warnOfPasswords(name string, running, next *desired.Deployment) {
	for _, warning := range review.PasswordWarnings(running, next) {
		p.plan.Warn(status.CodeSecretRisk, p.displayName(name)+": "+warning)
	}
}

// warnOfReturns warns if a new revision returns a service with data to an earlier image.
// Either revision may be nil.
func (p *planner) warnOfReturns(name string, running, next *desired.Deployment) {
	a := p.accepted(name)
	if a == nil || running == nil || next == nil {
		return
	}
	for i := range running.Services {
		s, to := &running.Services[i], next.Service(running.Services[i].Name)
		if to == nil || s.Job || to.Container.Image == s.Container.Image || !verified.AnyPair(verified.WrittenVolumes(running, s), verified.WrittenVolumes(next, to),
			func(a, b verified.VolumeUse) bool { return a.DockerName == b.DockerName }) {
			continue
		}
		ranLater := false // the revisions are sorted newest first
		for d := range a.Revisions() {
			old := cmp.Or(d.Service(s.Name), &desired.Service{}).Container.Image
			if ranLater = ranLater || old == s.Container.Image; ranLater && old == to.Container.Image {
				p.plan.Warnf(status.CodeDataRisk, "%s/%s returns to the earlier image %s, which may be unable to read the data that %s has written",
					p.displayName(name), s.Name, desired.ShortImage(old), desired.ShortImage(s.Container.Image))
				break
			}
		}
	}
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

// warnLimits warns about the limits that the repository would almost reach after the change. It
// omits the limits of unchanged deployments, which may belong to other teams.
func (p *planner) warnLimits() {
	warnings := slices.Concat(p.policy.NearLimits(), p.clusterSettings().NearLimits)
	var total desired.Size
	for name, d := range p.old {
		if p.next[name] == nil && !p.removed(name) {
			total = total.Add(d.Size)
		}
	}
	for _, d := range p.next {
		total, warnings = total.Add(d.Size), append(warnings, d.NearLimits...)
	}
	warnings = append(warnings, total.NearLimits(verified.MaxFleetSize(p.verifyOptions().Rules))...)
	p.plan.Warn(status.CodeNearLimit, warnings.Messages()...)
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
