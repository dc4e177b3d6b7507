package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// A revision can switch a service to other data by accident, for example by renaming a volume,
// naming an unnamed volume, or dropping or repeating an x-jaco-restore line. The scheduler does not
// run that revision, and suggests the compose file line that would make the intent explicit. The
// previous revision keeps running.

// unintendedSwitch returns why a service must not start on the volumes that its spec names, or
// "" if it may. Only a new revision is checked: whether a rollback may return to an earlier volume
// is decided by findKept.
func (p *pass) unintendedSwitch(s *service, spec *desired.Service, uses []volumeUse) string {
	if spec != s.spec || s.converged || s.accepted.Revision != p.accepted.Deployments[s.key.Deployment].Revision {
		return ""
	}
	for _, u := range uses {
		why := ""
		if d := newest(p.volumes.copies[u.DockerName], (*volumeCopy).binds); d != nil {
			why = p.implicitReturn(s, u, d)
		} else if p.volumes.lostCopy(u.DockerName) == nil {
			why = cmp.Or(p.replacedMount(s, u), p.missingBackup(s, u))
		}
		if why != "" {
			return "volume " + u.Name + " " + why
		}
	}
	return ""
}

// implicitReturn returns an explanation if a compose file implicitly selects a volume copy from before
// the latest restore or switch of volumes. Otherwise it returns "". The file may select the older
// copy explicitly: with a backup time, with `x-jaco-restore: none` or with x-jaco-from.
func (p *pass) implicitReturn(s *service, u volumeUse, d *volumeCopy) string {
	latest := u.Restores() && u.Restore.At.IsZero()
	implicit := u.Restore == nil && u.DockerName == desired.BaseVolume(u.DockerName)
	if !latest && !implicit || d.used || d.State == cluster.VolumePlanned || d.CreateIndex >= s.accepted.ClaimIndex {
		return ""
	}
	live := p.laterData(s, u, d)
	if live == nil || p.declared(live.DockerName) {
		return ""
	}
	stale := fmt.Sprintf("%s (last used %s), although %s has newer data", d.DockerName, timestamp(d.UsedAt), live.DockerName)
	deployment, place := s.key.Deployment, p.accepted.VolumePlace(s.key.Deployment, u.Name)
	if !latest && slices.Contains(p.in.View.PastChoices.Originals, u.DockerName) {
		return fmt.Sprintf("has two copies, and a commit from before the recovery has returned from %s to %s; %s, write `x-jaco-restore: none` if that "+
			"commit took effect, or `%s` if it was rolled back", live.DockerName, d.DockerName, place, p.accepted.TakeOverLine(deployment, live.DockerName))
	}
	if latest {
		return fmt.Sprintf("was restored from `latest` before, so the service would start on %s; to continue with the newer data, write `%s` %s, and %s; "+
			"to return to the older volume, write `%s` instead; to restore again, write the time of a backup (see jaco status backups %s)",
			stale, p.accepted.TakeOverLine(deployment, live.DockerName), place, p.accepted.RemovalAdvice(deployment, []string{"x-jaco-restore"}),
			p.accepted.TakeOverLine(deployment, d.DockerName), deployment)
	}
	also := ""
	if home := p.volumes.copyOn(live.DockerName, u.Home); u.Home != "" && (home == nil || home.IsCopy()) {
		also = ", and " + p.accepted.RemovalAdvice(deployment, []string{"x-jaco-home"})
	}
	return fmt.Sprintf("would switch back to %s; %s, write `%s` to continue with the newer data%s; "+
		"write `x-jaco-restore: none` instead to return to the older data%s",
		stale, place, p.accepted.TakeOverLine(deployment, live.DockerName), also, p.otherFormerNames(s, u, live.DockerName))
}

// laterData returns the copy under another Docker name that has held a volume's data after the copy d, or nil. That is
// a restore of the volume, the service's other volume at the same path, or the volume of the deployment's former name.
func (p *pass) laterData(s *service, u volumeUse, d *volumeCopy) (live *volumeCopy) {
	consider := func(o *volumeCopy, runs bool) {
		later := runs || o.UsedAt.After(d.UsedAt) // UsedAt is not updated while a replica runs
		if o.DockerName != u.DockerName && o.HasData && o.GivenUp.IsZero() && !o.IsCopy() && later && (live == nil || o.UsedAt.After(live.UsedAt)) {
			live = o
		}
	}
	for _, o := range p.volumes.family(u.DockerName) {
		if o.Deployment == d.Deployment && o.Name == d.Name || o.Deployment == s.key.Deployment && o.Name == u.Name {
			consider(o, false)
		}
	}
	if u.Explicit || !d.Written {
		return live
	}
	for _, o := range p.volumes.copiesOwnedBy(s.key) {
		if o.Path == u.Path && o.Name != u.Name && !o.Unnamed() {
			consider(o, o.used)
		}
	}
	for _, l := range p.in.View.LeftVolumes {
		if l.Deployment == s.key.Deployment && l.Volume == u.Name {
			if last := p.lastUsed(l); last != nil {
				consider(p.volumes.copyOn(last.DockerName, last.Node), p.ownerRuns(last))
			}
		}
	}
	return live
}

// ownerRuns reports whether the service that used a copy last still runs on the copy's node.
func (p *pass) ownerRuns(v *cluster.Volume) bool {
	return slices.ContainsFunc(p.in.Replicas, func(r cluster.Replica) bool {
		return r.Deployment == v.Deployment && r.Service == v.Service && r.Node == v.Node && active(&r) && !r.Stop
	})
}

// otherFormerNames returns a warning if a volume may have been renamed from other volumes than the given Docker volume, or "".
// That happens if one commit renames and edits several folders. The warning starts with "; ".
func (p *pass) otherFormerNames(s *service, u volumeUse, engine string) string {
	var lines []string
	for _, l := range p.in.View.LeftVolumes {
		if l.Deployment != s.key.Deployment || l.Volume != u.Name {
			continue
		}
		if last := p.lastUsed(l); last != nil && last.DockerName != engine {
			lines = append(lines, "`"+p.accepted.TakeOverLine(s.key.Deployment, last.DockerName)+"`")
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return "; several deployments were removed together, so first check which was renamed: the right line may be " + cluster.ListNames(lines)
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

// lastUsed returns the volume copy that a renamed deployment most likely should continue with, or
// nil.
func (p *pass) lastUsed(l verified.LeftVolume) *cluster.Volume {
	var copies []cluster.Volume
	for _, d := range p.volumes.allCopies() {
		if d.DockerName == l.DockerName || !p.declared(d.DockerName) {
			copies = append(copies, d.Volume)
		}
	}
	if last := l.LastUsed(copies); last != nil {
		return last
	}
	if d := newest(p.volumes.copies[l.DockerName], (*volumeCopy).binds); d != nil {
		return &d.Volume
	}
	return nil
}

// replacedMount detects a new, empty volume that would hide the service's data. It returns an
// explanation if the service has data at the same mount path in a volume that is no longer
// declared. Otherwise it returns "".
func (p *pass) replacedMount(s *service, u volumeUse) string {
	if u.Explicit {
		return ""
	}
	var old *volumeCopy
	for _, d := range p.volumes.copiesOwnedBy(s.key) {
		atPath := d.Unnamed() && d.Target == u.Path || d.Path == u.Path
		if atPath && d.HasData && d.PinsService() && !p.declared(d.DockerName) && (old == nil || d.UsedAt.After(old.UsedAt)) {
			old = d
		}
	}
	if old == nil {
		return ""
	}
	for _, d := range p.volumes.allCopies() { // the service may have had another name since
		if d.Deployment != s.key.Deployment || d.Path != u.Path || !d.HasData || !d.PinsService() || p.declared(d.DockerName) {
			continue
		}
		if runs := p.ownerRuns(&d.Volume); runs && !p.ownerRuns(&old.Volume) || runs == p.ownerRuns(&old.Volume) && d.UsedAt.After(old.UsedAt) {
			old = d
		}
	}
	return fmt.Sprintf("would start empty, but the service's data at %s is in %s on node %s; "+
		"%s, write `%s` to continue with that data, or `x-jaco-from: %s` to start empty",
		u.Path, old.DockerName, old.Node, p.accepted.VolumePlace(s.key.Deployment, u.Name),
		p.accepted.TakeOverLine(s.key.Deployment, old.DockerName), desired.FromNothing)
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
