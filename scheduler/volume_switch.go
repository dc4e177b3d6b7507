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
func (p *pass) impossibleRestore(s *service, uses []volumeUse) string {
	if s.converged || s.accepted.Revision != p.accepted.Deployments[s.key.Deployment].Revision {
		return ""
	}
	for _, u := range uses {
		if slices.ContainsFunc(p.volumes.copies[u.DockerName], (*volumeCopy).binds) || p.volumes.lostCopy(u.DockerName) != nil {
			continue
		}
		if why := p.missingBackup(s, u); why != "" {
			return "volume " + u.Name + " " + why
		}
	}
	return ""
}

// family returns the copies of all volumes with the same desired.BaseVolume as the given volume, in
// a fixed order. These are the original volume and the volumes that were restored in its place.
func (vp *volumePass) family(engine string) []*volumeCopy {
	if vp.families == nil {
		vp.families = map[string][]*volumeCopy{}
		for _, d := range vp.allCopies() {
			base := desired.BaseVolume(d.DockerName)
			vp.families[base] = append(vp.families[base], d)
		}
	}
	return vp.families[desired.BaseVolume(engine)]
}

// missingBackup returns an explanation if a restore is certain to find no backup, or else "". This
// avoids stopping the service for a restore that must fail.
func (p *pass) missingBackup(s *service, u volumeUse) string {
	v := p.declaration(u.DockerName)
	if v == nil || !v.Restores() || p.witness().Objection(s.key.Deployment, v) != "" { // an objection names the right line
		return ""
	}
	target, err := p.in.View.Cluster.BackupTarget(v.RestoreTarget())
	if err != nil {
		return ""
	}
	source := verified.RestoreSource(s.key.Deployment, v)
	record := p.in.View.BackupsOf(p.in.Backups, source)
	if err := record.MissingBackup(v.Restore, target.Name, p.in.ClusterID, p.now); err != nil {
		return fmt.Sprintf("cannot be restored from %s at target %s: %v; list the backups with jaco status backups %s", source, target.Name, err, source.Deployment)
	}
	return ""
}

// copiesOwnedBy returns the volume copies whose most recent user is the given service, in a fixed
// order.
func (vp *volumePass) copiesOwnedBy(key cluster.ServiceKey) []*volumeCopy {
	if vp.owned == nil {
		vp.owned = map[cluster.ServiceKey][]*volumeCopy{}
		for _, d := range vp.allCopies() {
			owner := cluster.ServiceKey{Deployment: d.Deployment, Service: d.Service}
			vp.owned[owner] = append(vp.owned[owner], d)
		}
	}
	return vp.owned[key]
}

// declared reports whether a running revision declares a volume with the given Docker volume name.
func (p *pass) declared(engine string) bool { return p.declaration(engine) != nil }

// declaration returns the declaration of the volume with the given Docker volume name in a running
// revision, or nil.
func (p *pass) declaration(engine string) *desired.Volume {
	if p.volumes.declared == nil {
		p.volumes.declared = map[string]*desired.Volume{}
		for _, a := range p.in.View.Deployments {
			if a.Desired == nil {
				continue
			}
			for i := range a.Desired.Volumes {
				v := &a.Desired.Volumes[i]
				if engine := a.Desired.EngineVolume(v.Name); !v.External || p.volumes.declared[engine] == nil {
					p.volumes.declared[engine] = v
				}
			}
		}
	}
	return p.volumes.declared[engine]
}

// refuseSwitch rolls back a revision that would switch a service to other data unintentionally. If
// no earlier revision can run, the service's slots wait.
func (p *pass) refuseSwitch(s *service, why string) {
	s.refused = true
	r := volumeReason(why)
	s.addReason(reasonVolume, r) // also for a service that is scaled to zero
	p.rollBack(s, why)
	for i := range s.slots {
		s.slots[i].waits, s.slots[i].why = true, r
	}
}

// Witness returns the verified.Witness of the records, for a view.
func (in *Input) Witness(view *verified.View) *verified.Witness {
	isMember := func(name string) bool {
		return slices.ContainsFunc(in.Nodes, func(n cluster.Node) bool { return n.Name == name })
	}
	era := in.Era
	era.ID = in.ClusterID
	return &verified.Witness{View: view, Records: in.Backups, Volumes: in.Volumes, IsMember: isMember, Cluster: era, Format: in.Format, Now: in.Now, Preview: in.Preview}
}

// witness returns the verified.Witness of the pass. It has the volume records as indexVolumes has left them.
func (p *pass) witness() *verified.Witness {
	if p.volumes.witness == nil {
		w := p.in.Witness(p.accepted)
		w.Volumes = nil
		for _, d := range p.volumes.allCopies() {
			w.Volumes = append(w.Volumes, d.Volume)
		}
		p.volumes.witness = w
	}
	return p.volumes.witness
}

// switchWait returns why a slot must not switch to other data yet, or "". The parameter d is the slot's
// copy of the volume, or nil.
func (p *pass) switchWait(s *service, u volumeUse, d *volumeCopy) string {
	if d != nil && d.used && d.State != cluster.VolumePlanned {
		return ""
	}
	if v := p.declaration(u.DockerName); v != nil && (v.Backup != nil || v.Restores()) && (d == nil || d.isVacant() || d.State == cluster.VolumePlanned) {
		if why := p.witness().Objection(s.key.Deployment, v); why != "" {
			return why
		}
	}
	if d != nil && d.used {
		return ""
	}
	// The writes of a run that outlives the switch would go to data that is no longer live.
	replaced := slices.DeleteFunc(slices.Clone(p.volumes.family(u.DockerName)), func(o *volumeCopy) bool {
		return !p.nodes.isReady(o.Node) || o.DockerName == u.DockerName && (u.Home == "" || o.Node == u.Home) ||
			o.DockerName != u.DockerName && p.declared(o.DockerName)
	})
	if len(replaced) == 0 {
		return ""
	}
	if run := p.runUsing(replaced); run != nil {
		return fmt.Sprintf("volume %s is waiting for job %s/%s to finish on node %s, because the job uses the current data",
			u.Name, run.Deployment, run.Service, run.Node)
	}
	return ""
}
