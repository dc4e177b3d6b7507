package scheduler

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// volumeCopy is one node's copy of a volume during a pass. It comes from a volume record, or is
// inferred from a replica that predates volume records.
type volumeCopy struct {
	cluster.Volume
	node *node // nil if the node is not a member
	// used is set if an active replica mounts the copy, even if that replica is being stopped.
	used bool
	// serving is set if a replica that is not being stopped mounts the copy.
	serving bool
	// changed is set if the plan must write the record.
	changed bool
	// guessed is set if the log format has no volume records, so it is unknown whether the copy
	// holds data.
	guessed bool
	// named is set for an unnamed volume that a compose file has taken over with x-jaco-from. Its
	// record keeps its Target, so that a rollback to the previous revision finds it again.
	named bool
}

// Unnamed reports whether the volume has no name in the compose file of any running revision.
func (d *volumeCopy) Unnamed() bool { return d.Volume.Unnamed() && !d.named }

// binds reports whether a service that declares the volume must run on this copy's node. Unlike
// cluster.Volume.PinsService, it includes a copy that a replica is about to fill.
func (d *volumeCopy) binds() bool {
	if d.IsCopy() || d.FailingOver() {
		return false
	}
	return d.PinsService() || d.used && d.GivenUp.IsZero() && (d.guessed || d.node != nil && d.node.status.keepsReplicas())
}

// isLeftover reports whether a Give-Up trailer discarded the copy, but the copy still exists on its
// node. No replica may start on the copy, and the volume cannot be created again on that node.
func (d *volumeCopy) isLeftover() bool {
	return d.State == cluster.VolumePresent && !d.GivenUp.IsZero()
}

// isVacant reports whether a Give-Up trailer discarded the copy and the copy no longer exists. The
// volume can then be created again on that node.
func (d *volumeCopy) isVacant() bool {
	return d.State != cluster.VolumePresent && !d.IsCopy() && !d.GivenUp.IsZero()
}

// isServed reports whether a replica uses the copy on a node that is neither Down nor removed.
func (d *volumeCopy) isServed() bool {
	return d.used && d.State != cluster.VolumeMissing && d.node != nil && !d.node.removed && d.node.state != cluster.NodeDown
}

// volumeUse is a volume that a spec mounts by name.
type volumeUse struct {
	verified.VolumeUse
	// shared is set if several replicas of the service may share one copy.
	shared bool
}

// volumePass is the state of the volumes during a pass.
type volumePass struct {
	copies map[string][]*volumeCopy // all copies, by Docker volume name, sorted by node
	// unnamed holds the copies of unnamed volumes, by service.
	unnamed         map[cluster.ServiceKey][]*volumeCopy
	inventoried     map[string]bool // the nodes that have reported all their volumes
	unreported      string          // a member that has not reported its volumes, or ""
	unreportedReady string          // a Ready member that has not reported its volumes yet, or ""
	// hasRecords is set if the log format has volume records. Without them, the location of data is
	// inferred from replica records.
	hasRecords bool
	// generation is the latest result of nextGeneration.
	generation uint64
	// branch is the latest result of newBranch.
	branch uint64
	// declared caches the results of pass.declaration, by Docker volume name.
	declared map[string]*desired.Volume
	// families caches the results of family, by desired.BaseVolume.
	families map[string][]*volumeCopy
	// owned caches the results of copiesOwnedBy, by service.
	owned map[cluster.ServiceKey][]*volumeCopy
	// witness caches the result of pass.witness.
	witness *verified.Witness
	// fenced caches the results of pass.fencedOn, by node name.
	fenced map[string][]*cluster.Volume
	// pending holds the replicas that may still be running although their Down node has promised to
	// stop them. The key is the desired.BaseVolume of a volume that the replica mounts.
	pending map[string]*pendingFence
}

// indexVolumes loads the volume records, and infers further copies from the replica records. It
// then completes or cancels failovers and moves, and applies the Give-Up trailers of commits.
func (p *pass) indexVolumes() {
	v := p.volumes
	v.hasRecords = p.in.Format >= cluster.FormatRelease2
	v.copies, v.unnamed, v.inventoried = map[string][]*volumeCopy{}, map[cluster.ServiceKey][]*volumeCopy{}, map[string]bool{}
	for _, i := range p.in.Inventories {
		v.inventoried[i.Node] = true
	}
	for i := range p.nodes.all {
		if n := &p.nodes.all[i]; v.hasRecords && !v.inventoried[n.name] {
			v.unreported = cmp.Or(v.unreported, n.name)
			if n.state == cluster.NodeReady {
				v.unreportedReady = cmp.Or(v.unreportedReady, n.name)
			}
		}
	}
	for i := range p.in.Volumes {
		if !p.accepted.IsHiddenByPreview(&p.in.Volumes[i]) {
			p.addCopy(p.in.Volumes[i])
		}
	}
	for _, s := range p.services.all {
		p.indexVolumeUse(s)
	}
	for _, sets := range v.copies {
		slices.SortFunc(sets, compareCopyKeys)
	}
	for _, sets := range v.unnamed {
		slices.SortFunc(sets, compareCopyKeys)
	}
	p.holds.bind(v.copies, p.in.Format)
	p.assignBranches()
	p.finishFailovers()
	p.finishVolumeMoves()
	p.applyGiveUps()
}

func compareCopyKeys(a, b *volumeCopy) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.DockerName, b.DockerName))
}

// addCopy adds a volume copy to the pass's indexes. A copy of an unnamed volume is indexed both by
// service and by Docker volume name, because a replica of an earlier revision may still mount it
// through x-jaco-from.
func (p *pass) addCopy(v cluster.Volume) *volumeCopy {
	d := &volumeCopy{Volume: v, node: p.nodes.named(v.Node), guessed: !p.volumes.hasRecords}
	if v.Unnamed() {
		key := cluster.ServiceKey{Deployment: v.Deployment, Service: v.Service}
		p.volumes.unnamed[key] = append(p.volumes.unnamed[key], d)
		d.named = p.declared(v.DockerName)
	}
	p.volumes.copies[v.DockerName] = append(p.volumes.copies[v.DockerName], d)
	return d
}

// copyOn returns a node's copy of a volume, or nil.
func (vp *volumePass) copyOn(engine, node string) *volumeCopy {
	return copyOnNode(vp.copies[engine], node)
}

// usesOf lists the volumes that a spec of s mounts by name, each once.
func (s *service) usesOf(spec *desired.Service) []volumeUse {
	if spec == nil || s.accepted == nil || !hasVolume(spec) {
		return nil
	}
	var uses []volumeUse
	for _, u := range verified.VolumesOf(s.deploymentOf(spec), spec) {
		uses = append(uses, volumeUse{VolumeUse: u, shared: u.ReadOnly || u.Shared})
	}
	return uses
}

// indexVolumeUse marks the copies that the replicas of s use or have used, and infers the copies
// that have no record. Newer replicas take precedence.
func (p *pass) indexVolumeUse(s *service) {
	if s.runsCommands() {
		p.indexCommandVolumes(s)
		return
	}
	s.unnamed = len(p.volumes.unnamed[s.key]) > 0
	if !s.unnamed && !hasVolume(s.spec) && !hasVolume(s.previous) && len(s.others) == 0 {
		return
	}
	for _, r := range slices.Backward(s.replicas) {
		if neverRan(r) {
			continue
		}
		for _, u := range p.usesOfReplica(s, r) {
			d := p.volumes.copyOn(u.DockerName, r.Node)
			if d == nil {
				d = p.inferCopy(s, r, u)
			}
			if d != nil && d.Service == "" {
				d.Service, d.Slot, d.changed = r.Service, r.Slot, true
			}
			if d != nil {
				p.recordWrites(d, r)
				p.recordPath(s, d, u)
			}
		}
	}
	for _, r := range s.replicas {
		n := p.nodes.named(r.Node)
		if active(r) && !p.isLost(s, r, n) && (!r.Stop || n.status.keepsReplicas()) {
			p.markUsed(s, r)
		}
	}
}

// usesOfReplica returns the volumes that a replica mounts. The replica's spec is unknown if an
// earlier version of JACO has dropped its revision. The volumes are then inferred from the current spec
// and the volume records.
func (p *pass) usesOfReplica(s *service, r *cluster.Replica) []volumeUse {
	if ranOtherPreview(s, r) {
		return nil
	}
	uses := s.usesOf(s.likelySpecOf(r))
	if s.specOf(r) == nil {
		for i := range uses {
			uses[i].DockerName = verified.MountedInPlaceOf(p.in.Volumes, r, &uses[i].VolumeUse)
		}
	}
	return uses
}

// markUsed marks the copies that r mounts as used.
func (p *pass) markUsed(s *service, r *cluster.Replica) {
	for _, u := range p.usesOfReplica(s, r) {
		if d := p.volumes.copyOn(u.DockerName, r.Node); d != nil {
			d.used, d.serving = true, d.serving || !r.Stop
		}
	}
	for _, d := range p.volumes.unnamed[s.key] {
		if spec := s.specOf(r); d.Slot == r.Slot && d.Node == r.Node && (spec == nil || !d.CoveredBy(spec)) {
			d.used = true
			p.recordWrites(d, r)
		}
	}
}

// inferCopy infers a volume copy from a replica that mounted the volume before the log had volume
// records. If the node has reported its volumes and this volume was not among them, the copy is
// recorded as missing. The exception is a copy that may never have existed, for which inferCopy
// returns nil.
func (p *pass) inferCopy(s *service, r *cluster.Replica, u volumeUse) *volumeCopy {
	v := cluster.Volume{
		Node: r.Node, DockerName: u.DockerName, Deployment: s.key.Deployment, Name: u.Name, Service: r.Service, Slot: r.Slot,
		State: cluster.VolumePresent, UsedAt: r.CreatedAt, GiveUpIndex: r.CreateIndex,
	}
	switch told := p.volumes.inventoried[r.Node]; {
	case active(r) && r.StartedAt.IsZero():
		v.State = cluster.VolumePlanned
	case told && !r.StartedAt.IsZero() && s.specOf(r) != nil:
		v.State = cluster.VolumeMissing
	case told, p.volumes.hasRecords && s.specOf(r) == nil && p.nodes.named(r.Node) == nil:
		return nil
	}
	d := p.addCopy(v)
	d.changed = true
	return d
}

// neverRan reports whether r ended without having started. It is false for a lost replica, which
// may have started without reporting the start.
func neverRan(r *cluster.Replica) bool {
	return r.Phase.Final() && r.Phase != cluster.Lost && r.StartedAt.IsZero()
}

// applyGiveUps applies each Give-Up commit trailer once. The trailer discards a volume copy. It is
// ignored permanently if the copy is in use on a node that is up, or if a rollback needs the copy.
// An applied trailer is revoked if the copy's node returns and the copy turns out to be still in
// use.
func (p *pass) applyGiveUps() {
	for _, sets := range p.volumes.copies {
		revokeGiveUpsInUse(sets)
	}
	for _, g := range p.in.View.GiveUps {
		for _, d := range p.volumes.copies[g.Volume] {
			if d.Node != g.Node || g.ClaimIndex <= d.GiveUpIndex {
				continue
			}
			switch {
			// A trailer from before a recovery may refer to data that the lost part of the log has replaced.
			case d.isServed() || p.rollbackNeeds(d) || p.in.Era.Recovered && g.Date.Before(p.in.Era.Since):
				d.GiveUpIndex, d.changed = g.ClaimIndex, true
			case d.matchesGiveUp(g, p.volumes.copies[g.Volume]):
				d.GiveUpIndex, d.changed, d.GivenUp = g.ClaimIndex, true, g.Commit
			}
		}
	}
}

// rollbackNeeds reports whether a rollback would return to a copy.
func (p *pass) rollbackNeeds(d *volumeCopy) bool {
	return d.node != nil && !d.node.removed && p.accepted.RollbackNeeding(&d.Volume, d.node.state, p.in.Deployments) != nil
}

// matchesGiveUp reports whether the Give-Up trailer g applies to the copy d. A trailer can predate
// the record of d, because a re-created cluster reads old commits again. That older trailer applies
// only if another usable copy exists.
//
// If the log format has no volume records, the scheduler cannot remember that it ignored a trailer.
// A trailer from before the node went Down is therefore skipped, because the copy may have been in
// use at the time.
func (d *volumeCopy) matchesGiveUp(g verified.GiveUp, sets []*volumeCopy) bool {
	if d.guessed {
		return d.node == nil || d.node.state != cluster.NodeDown || g.ClaimIndex > d.node.modifyIndex
	}
	return d.CreateIndex < g.ClaimIndex || slices.ContainsFunc(sets,
		func(o *volumeCopy) bool { return o != d && o.State == cluster.VolumePresent && o.PinsService() })
}

// revokeGiveUpsInUse clears the given-up mark of each copy that is in use on a Ready node.
func revokeGiveUpsInUse(sets []*volumeCopy) {
	for _, d := range sets {
		if !d.GivenUp.IsZero() && d.isServed() && d.node.status.keepsReplicas() {
			d.GivenUp, d.changed = signing.Hash{}, true
		}
	}
}

// occupyVolumes records that a replica of spec is being placed on a node. It marks the replica's
// volume copies on that node as used, and adds a planned record for each copy that does not exist
// yet.
func (p *pass) occupyVolumes(s *service, sl *slot, spec *desired.Service, node string) {
	for _, u := range s.usesOf(spec) {
		d := p.volumes.copyOn(u.DockerName, node)
		if d == nil {
			if u.External {
				continue // external volumes are recorded only from a node's report
			}
			d = p.addCopy(cluster.Volume{
				Node: node, DockerName: u.DockerName, Deployment: s.key.Deployment, Name: u.Name,
				State: cluster.VolumePlanned, GiveUpIndex: p.in.View.ClaimIndex, VolumeCopy: cluster.VolumeCopy{Generation: p.volumes.peerGeneration(u.DockerName)},
			})
			slices.SortFunc(p.volumes.copies[u.DockerName], compareCopyKeys)
		}
		d.revokeGiveUp() // a given-up copy gets here only if it is gone or x-jaco-home names it
		p.adopt(d)
		p.planFailoverRestore(d)
		p.planOrigin(d, u)
		if s.owns(d) || !p.ownerStillMounts(d) {
			d.Deployment, d.Name, d.Service, d.Slot = s.key.Deployment, u.Name, s.key.Service, sl.number
		}
		p.recordPath(s, d, u)
		d.used, d.serving, d.changed, d.UsedAt = true, true, true, p.now
		sl.data = append(sl.data, d)
		if sl.home == nil {
			sl.home = d
		}
	}
	for _, d := range p.volumes.unnamed[s.key] {
		if d.Slot == sl.number && d.Node == node && !d.CoveredBy(spec) {
			d.revokeGiveUp()
			d.used, d.changed, d.UsedAt = true, true, p.now
		}
	}
}

// peerGeneration returns the generation number of the copies of a volume that other replicas use. A
// new replica's copy is assigned the same generation, so that it is not superseded as an older
// copy.
func (vp *volumePass) peerGeneration(engine string) uint64 {
	var newest uint64
	for _, d := range vp.copies[engine] {
		if !d.Found() || d.used {
			newest = max(newest, d.Generation)
		}
	}
	return newest
}

// revokeGiveUp clears the given-up mark of a copy that a replica is about to use. If the copy no
// longer exists, it is planned to be created again.
func (d *volumeCopy) revokeGiveUp() {
	if d.GivenUp.IsZero() {
		return
	}
	if d.State == cluster.VolumeMissing {
		d.State, d.Lineage = cluster.VolumePlanned, cluster.Lineage{}
	}
	d.GivenUp = signing.Hash{}
}

// leaveVolumes records that a replica is about to stop using its volumes.
func (p *pass) leaveVolumes(s *service, r *cluster.Replica) {
	var left []*volumeCopy
	for _, u := range s.usesOf(s.specOf(r)) {
		if d := p.volumes.copyOn(u.DockerName, r.Node); d != nil {
			left = append(left, d)
		}
	}
	if s.spec == nil { // only the volume records show what a removed service mounted
		for _, d := range p.volumes.copiesOwnedBy(s.key) {
			if !d.Unnamed() && d.Node == r.Node && d.Slot == r.Slot && d.Binding.State == cluster.BindingCurrent {
				left = append(left, d)
			}
		}
	}
	for _, d := range left {
		d.UsedAt, d.serving, d.changed = p.now, false, true
	}
}

// ownerStillMounts reports whether the service that used d most recently still exists and mounts
// the volume. If so, that service remains the recorded user of d.
func (p *pass) ownerStillMounts(d *volumeCopy) bool {
	s := p.services.find(d.Deployment, d.Service)
	return s != nil && slices.ContainsFunc(s.usesOf(s.spec), func(u volumeUse) bool { return u.DockerName == d.DockerName })
}

// maxVolumeWrites is the maximum number of volume records in one plan. The next plan writes the
// rest.
const maxVolumeWrites = 1000

// recordVolumes adds the changed volume records to the plan.
func (p *pass) recordVolumes() {
	if !p.volumes.hasRecords {
		return
	}
	var changed []*volumeCopy
	for _, sets := range p.volumes.copies {
		confirmLive(sets)
		for _, d := range sets {
			if d.changed && !p.in.frozen[d.Deployment] {
				changed = append(changed, d)
			}
		}
	}
	slices.SortFunc(changed, compareCopyKeys)
	for i, d := range changed {
		if i == maxVolumeWrites {
			p.out.more = true
			return
		}
		record := d.Volume
		record.Binding = record.Binding.ForFormat(p.in.Format)
		p.out.volume(&record)
	}
}
