package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// HoldsVolume reports whether a node may report a backup of a volume. The node must hold the live
// copy of the Docker volume, and the accepted revision must map the compose name to that Docker
// volume. A host path takes the place of both. The leader checks this for every backup report.
//
// A backup can finish after a commit has replaced its volume or renamed its deployment, so former
// names are accepted too. They are accepted only for a copy that this cluster has used, because any
// node can report a volume with any name.
func HoldsVolume(s *cluster.Snapshot, view *View, node, engine string, name cluster.DataName) bool {
	if view != nil && holdsPathOrCopy(s, view, node, engine, name) {
		return true
	}
	live := cluster.LiveCopy(s.VolumeCopies(engine), engine)
	if view == nil || live == nil || live.Node != node {
		return false
	}
	declares := func(d *desired.Deployment) bool {
		if d == nil {
			return false
		}
		v := d.Volume(name.Volume)
		return v != nil && v.Copy == nil && v.EngineName(d.Name) == engine
	}
	if a := view.InForce(s.DeploymentStatuses()).Deployments[name.Deployment]; a != nil && declares(a.Desired) {
		return true
	}
	removed := view.DeclaredVolume(name) == nil && (cluster.DataName{Deployment: live.Deployment, Volume: live.Name}) == name
	return !live.Found() && (removed || slices.ContainsFunc(slices.Collect(view.Deployments[name.Deployment].Revisions()), declares))
}

// MayListBackups reports whether a node may send the report. An accepted revision must back up the
// volume, and the node must be a voter, be about to create the volume, or have the host path.
func MayListBackups(s *cluster.Snapshot, view *View, c *cluster.ReportBackupList, voter bool) bool {
	if view == nil {
		return false
	}
	declared := slices.ContainsFunc(slices.Collect(view.Deployments[c.Name.Deployment].Revisions()), func(d *desired.Deployment) bool {
		return d != nil && d.Volume(c.Name.Volume) != nil && d.Volume(c.Name.Volume).Backup != nil && d.EngineVolume(c.Name.Volume) == c.DockerName
	})
	planned := slices.ContainsFunc(s.VolumeCopies(c.DockerName), func(v cluster.Volume) bool { return v.Node == c.Node && v.State == cluster.VolumePlanned })
	return declared && (voter || planned || holdsPathOrCopy(s, view, c.Node, c.DockerName, c.Name))
}
