package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// impossibleRestore returns why a service must not stop for a restore that its spec requests, or "". Only a new revision
// is checked.
func (vp *volumePlacer) impossibleRestore(s *service, uses []volumeUse) string {
	if s.converged || s.accepted.Revision != vp.accepted.Deployments[s.key.Deployment].Revision {
		return ""
	}
	for _, u := range uses {
		if slices.ContainsFunc(vp.volumes.copies[u.DockerName], (*volumeCopy).binds) || vp.volumes.lostCopy(u.DockerName) != nil {
			continue
		}
		if why := vp.missingBackup(s, u); why != "" {
			return "volume " + u.Name + " " + why
		}
	}
	return ""
}

// family returns the copies of all volumes with the same desired.BaseVolume as the given volume, in
// a fixed order. These are the original volume and the volumes that were restored in its place.
func (vp *volumePlacer) family(dockerName string) []*volumeCopy {
	if vp.families == nil {
		vp.families = map[string][]*volumeCopy{}
		for _, d := range vp.volumes.allCopies() {
			base := desired.BaseVolume(d.DockerName)
			vp.families[base] = append(vp.families[base], d)
		}
	}
	return vp.families[desired.BaseVolume(dockerName)]
}

// missingBackup returns an explanation if a restore is certain to find no backup, or else "". This
// avoids stopping the service for a restore that must fail.
func (vp *volumePlacer) missingBackup(s *service, u volumeUse) string {
	v := vp.volumes.declaration(u.DockerName)
	if v == nil || !v.Restores() || vp.volumes.witness().Objection(s.key.Deployment,
		v) != "" { // an objection names the right line
		return ""
	}
	target, err := vp.in.View.Cluster.BackupTarget(v.RestoreTarget())
	if err != nil {
		return ""
	}
	source := verified.RestoreSource(s.key.Deployment, v)
	record := vp.in.View.BackupsOf(vp.in.Backups, source)
	if err := record.MissingBackup(v.Restore, target.Name, vp.in.ClusterID, vp.in.Now); err != nil {
		return fmt.Sprintf("cannot be restored from %s at target %s: %v; list the backups with jaco status backups %s", source, target.Name, err, source.Deployment)
	}
	return ""
}

// Witness returns the verified.Witness of the records, for a view.
func (in *Input) Witness(view *verified.View) *verified.Witness {
	isMember := func(name string) bool {
		return slices.ContainsFunc(in.Nodes, func(n cluster.Node) bool { return n.Name == name })
	}
	era := in.Era
	era.ID = in.ClusterID
	return &verified.Witness{View: view, Records: in.Backups, Volumes: in.Volumes, IsMember: isMember, Cluster: era,
		Now: in.Now, DryRun: in.DryRun}
}

// switchWait returns why a slot must not switch to other data yet, or "". The parameter d is the slot's
// copy of the volume, or nil.
func (vp *volumePlacer) switchWait(s *service, u volumeUse, d *volumeCopy) string {
	if d != nil && d.used && d.State != cluster.VolumePlanned {
		return ""
	}
	if v := vp.volumes.declaration(u.DockerName); v != nil && (v.Backup != nil || v.Restores()) && (d == nil || d.isVacant() || d.State == cluster.VolumePlanned) {
		if why := vp.volumes.witness().Objection(s.key.Deployment, v); why != "" {
			return why
		}
	}
	if d != nil && d.used {
		return ""
	}
	// The writes of a run that outlives the switch would go to data that is no longer live.
	replaced := slices.DeleteFunc(slices.Clone(vp.family(u.DockerName)), func(o *volumeCopy) bool {
		return !vp.nodes.isReady(o.Node) || o.DockerName == u.DockerName && (u.Home == "" || o.Node == u.Home) ||
			o.DockerName != u.DockerName && vp.volumes.declared(o.DockerName)
	})
	if len(replaced) == 0 {
		return ""
	}
	if run := vp.volumes.runUsing(replaced); run != nil {
		return fmt.Sprintf("volume %s is waiting for job %s/%s to finish on node %s, because the job uses the current data",
			u.Name, run.Deployment, run.Service, run.Node)
	}
	return ""
}
