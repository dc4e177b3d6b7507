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
func (t *applier) checkBackupOwner(node, engine string, name DataName) error {
	live := t.liveCopy(engine)
	if live == nil || live.Node != node {
		return fmt.Errorf("%w: node %s does not have the live copy of volume %s", ErrConflict, node, engine)
	}
	if !t.isVolumeOf(live, name) {
		return fmt.Errorf("%w: volume %s on node %s is not the volume %s", ErrConflict, engine, node, name)
	}
	return nil
}

func (t *applier) liveCopy(engine string) *Volume {
	return LiveCopy(volumes().list(t.txn, indexed("engine", engine)), engine)
}

// isVolumeOf reports whether v can be the volume with the given deployment and compose name. Any
// node can report a volume with any labels, so labels are trusted only for a volume that the
// scheduler has used.
func (t *applier) isVolumeOf(v *Volume, name DataName) bool {
	old := backups().get(t.txn, name.String())
	switch {
	case v.DockerName == desired.BaseVolume(v.DockerName) && desired.VolumeFrom(v.DockerName) == name.String(),
		old != nil && old.DockerName == v.DockerName,
		v.Origin != OriginFound && v.Origin != "" && (DataName{v.Deployment, v.Name}) == name:
		return true
	case slices.ContainsFunc(replicas().list(t.txn, indexed("node", v.Node)), func(r Replica) bool { return r.Deployment == name.Deployment }):
		// For a renamed or external volume, the only evidence of ownership is that the deployment
		// has a replica on the volume's node.
		return true
	case v.Deployment != "" && v.Deployment != name.Deployment, old != nil && old.DockerName != "" && t.liveCopy(old.DockerName) != nil:
		return false
	}
	return !slices.ContainsFunc(volumes().list(t.txn, allRecords()), func(other Volume) bool {
		return other.Node != v.Node && other.DockerName != v.DockerName && other.PinsService() && (DataName{other.Deployment, other.Name}) == name
	})
}
