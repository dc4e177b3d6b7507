package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// checkBackupOwner checks that a node which reports a backup holds the volume's live copy (the copy
// that services use). The error wraps ErrConflict. The check applies from FormatLineage on.
//
// The state machine cannot read compose files, so it cannot always map a name to a volume. Two
// other checks cover that gap: the leader, which has the files, calls HoldsVolume before proposing,
// and readers call Backup.Describes.
func (t *tx) checkBackupOwner(node, engine string, name DataName) error {
	live := t.liveCopy(engine)
	if live == nil || live.Node != node {
		return fmt.Errorf("%w: node %s does not have the live copy of volume %s", ErrConflict, node, engine)
	}
	if !t.isVolumeOf(live, name) {
		return fmt.Errorf("%w: volume %s on node %s is not the volume %s", ErrConflict, engine, node, name)
	}
	return nil
}

func (t *tx) liveCopy(engine string) *Volume {
	return LiveCopy(volumes().list(t.txn, indexed("engine", engine)), engine)
}

// isVolumeOf reports whether v can be the volume with the given deployment and compose name. Any
// node can report a volume with any labels, so labels are trusted only for a volume that the
// scheduler has used.
func (t *tx) isVolumeOf(v *Volume, name DataName) bool {
	old := backups().get(t.txn, name.String())
	switch {
	case v.Engine == desired.BaseVolume(v.Engine) && desired.VolumeFrom(v.Engine) == name.String(),
		old != nil && old.Engine == v.Engine,
		v.Origin != OriginFound && v.Origin != "" && (DataName{v.Deployment, v.Name}) == name:
		return true
	case slices.ContainsFunc(replicas().list(t.txn, indexed("node", v.Node)), func(r Replica) bool { return r.Deployment == name.Deployment }):
		// For a renamed or external volume, the only evidence of ownership is that the deployment
		// has a replica on the volume's node.
		return true
	case v.Deployment != "" && v.Deployment != name.Deployment, old != nil && old.Engine != "" && t.liveCopy(old.Engine) != nil:
		return false
	}
	return !slices.ContainsFunc(volumes().list(t.txn, allRecords()), func(other Volume) bool {
		return other.Node != v.Node && other.Engine != v.Engine && other.Binds() && (DataName{other.Deployment, other.Name}) == name
	})
}

// HoldsVolume reports whether a node may report a backup of a volume. The node must hold the live
// copy of the Docker volume, and the accepted revision must map the compose name to that Docker
// volume. The leader checks this for every backup report.
//
// A backup can finish after a commit has replaced its volume or renamed its deployment, so former
// names are accepted too. They are accepted only for a copy that this cluster has used, because any
// node can report a volume with any name.
func (s *Snapshot) HoldsVolume(view *View, node, engine string, name DataName) bool {
	live := LiveCopy(volumes().list(s.tx, indexed("engine", engine)), engine)
	if view == nil || live == nil || live.Node != node {
		return false
	}
	declares := func(d *desired.Deployment) bool {
		return d != nil && volumeOf(d, name.Volume) != nil && d.EngineVolume(name.Volume) == engine
	}
	if a := view.InForce(s.DeploymentStatuses()).Deployments[name.Deployment]; a != nil && declares(a.Desired) {
		return true
	}
	removed := view.DeclaredVolume(name) == nil && (DataName{live.Deployment, live.Name}) == name
	return !live.Found() && (removed || slices.ContainsFunc(slices.Collect(view.Deployments[name.Deployment].Revisions()), declares))
}
