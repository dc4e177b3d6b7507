package agent

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// planVolumePruning plans the removal of the volumes with x-jaco-prune that a signed commit has
// removed from their compose file. A volume stays as long as any revision that may still run
// declares it. If a container still uses the volume, the engine refuses, and the removal is
// retried.
func (d *differ) planVolumePruning() {
	if d.view == nil || len(d.view.Prune) == 0 {
		return
	}
	wanted := namedVolumes(d.view)
	for _, p := range d.view.Prune {
		v, present := d.volumes[p.DockerName]
		if present && !wanted[p.DockerName] && d.hasSettled(p.Deployment) && d.isPruned(p, v, d.recorded[p.DockerName]) {
			d.addAction(action{kind: actRemoveVolume, key: "volume:" + p.DockerName, volume: p, why: "given up, with x-jaco-prune: true"})
		}
	}
}

// planPreviewCleanup plans the removal of the volumes of closed previews, once no replica of theirs is assigned to this node.
func (d *differ) planPreviewCleanup() {
	for _, name := range slices.Sorted(maps.Keys(d.volumes)) {
		deployment, _ := desired.PreviewOfVolume(name)
		labels := d.volumes[name].Labels
		if !d.view.IsOfClosedPreview(name) || labels[engine.LabelDeployment] != deployment || namedVolumes(d.view)[name] {
			continue
		}
		isLeftover := func(r cluster.Replica) bool {
			spec, _ := d.view.Spec(r.Deployment, cluster.DeclaredService(r.Service), r.SpecHash)
			return r.Deployment == deployment && !r.Phase.Final() && spec == nil
		}
		if !slices.ContainsFunc(d.assigned, isLeftover) {
			volume := verified.PrunedVolume{Deployment: deployment, Volume: labels[engine.LabelVolume], DockerName: name, Revision: d.view.Commit}
			d.addAction(action{kind: actRemoveVolume, key: "volume:" + name, volume: volume, why: "its preview is closed"})
		}
	}
}

// hasSettled reports whether a deployment is removed, or its newest revision has converged. Until then, pruning is
// unsafe. For example, the commit that removes a volume may be held while an older revision still runs and needs
// the volume. The view may no longer contain that revision, so namedVolumes would miss the volume.
func (d *differ) hasSettled(deployment string) bool {
	a := d.view.Deployments[deployment]
	return a == nil || slices.ContainsFunc(d.deployments, func(s cluster.DeploymentStatus) bool { return s.Name == deployment && s.Converged == a.Revision })
}

// isPruned reports whether v is really the volume that the commit removed from its compose file. It
// compares the cluster's record of the volume, or the volume's labels if no record exists. A
// matching name is not enough, because an unrelated volume could have that name.
func (d *differ) isPruned(p verified.PrunedVolume, v engine.Volume, record *cluster.Volume) bool {
	if record != nil {
		return record.Deployment == p.Deployment && record.Name == p.Volume
	}
	return v.Labels[engine.LabelCluster] == d.cluster && v.Labels[engine.LabelDeployment] == p.Deployment && v.Labels[engine.LabelVolume] == p.Volume
}

// recordsByName returns this node's volume records by engine name.
func (in *input) recordsByName() map[string]*cluster.Volume {
	out := make(map[string]*cluster.Volume, len(in.records))
	for i := range in.records {
		out[in.records[i].DockerName] = &in.records[i]
	}
	return out
}

// pruned reports whether a signed commit requested the removal of a volume.
func (in *input) pruned(engineName string) bool {
	return in.view.IsOfClosedPreview(engineName) ||
		slices.ContainsFunc(in.view.Prune, func(p verified.PrunedVolume) bool { return p.DockerName == engineName })
}

// planRestoreCleanup plans the removal of volumes left by abandoned restores. It skips a volume
// that a replica on this node is waiting for.
func (d *differ) planRestoreCleanup() {
	for i := range d.records {
		name := d.records[i].DockerName
		if v, present := d.volumes[name]; !present || !protection.IsAbandonedRestore(v.Mark, &d.records[i]) {
			continue
		}
		waits := func(r *cluster.Replica) bool { return slices.Contains(d.view.EngineVolumes(r), name) }
		if !slices.ContainsFunc(d.assigned, func(r cluster.Replica) bool { return !r.Phase.Final() && waits(&r) }) && !d.settled.anyActive(waits) {
			d.addAction(action{kind: actDiscard, key: "volume:" + name, volume: verified.PrunedVolume{DockerName: name}, why: "its restore was abandoned"})
		}
	}
}
