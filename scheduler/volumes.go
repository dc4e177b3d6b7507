package scheduler

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// dataSet is a volume on one node as the pass sees it: as it is recorded, or as a
// replica tells of it that is older than the records.
type dataSet struct {
	cluster.Volume
	node *node // nil: it is no member
	// used is set when a replica has it, or is about to leave it to the next.
	used bool
	// serving is set when a replica has it that is not being stopped.
	serving bool
	// changed is set when the plan writes it.
	changed bool
	// guessed says that no record can tell whether it holds something.
	guessed bool
	// named is set for an unnamed volume that a file has taken over with x-jaco-from. Its record
	// keeps its Target, so that a rollback to the revision before finds it again.
	named bool
}

// Unnamed reports whether no revision in force names the volume.
func (d *dataSet) Unnamed() bool { return d.Volume.Unnamed() && !d.named }

// binds reports whether a service that declares the volume has to go where it is: it
// holds something, or somebody begins to fill it there.
func (d *dataSet) binds() bool {
	if d.IsCopy() || d.FailingOver() {
		return false
	}
	return d.Binds() || d.used && d.GivenUp.IsZero() && (d.guessed || d.node != nil && d.node.standing.keeps())
}

// isLeftover reports whether the data were given up and are still there: nothing starts
// on them, nor anew on their node.
func (d *dataSet) isLeftover() bool { return d.State == cluster.VolumeHeld && !d.GivenUp.IsZero() }

// isVacant reports whether the data were given up and are gone: their node may begin anew.
func (d *dataSet) isVacant() bool {
	return d.State != cluster.VolumeHeld && !d.IsCopy() && !d.GivenUp.IsZero()
}

// isServed reports whether a replica has the data on a node that is there.
func (d *dataSet) isServed() bool {
	return d.used && d.State != cluster.VolumeMissing && d.node != nil && !d.node.removed && d.node.state != cluster.NodeDown
}

// volumeUse is a volume that a spec mounts by name.
type volumeUse struct {
	cluster.VolumeUse
	// together says that several replicas of the service may have it on one node.
	together bool
}

// volumePass is what a pass knows of volumes.
type volumePass struct {
	sets map[string][]*dataSet // every copy, by the engine's name, sorted by node
	// unnamed indexes the copies that were created for one slot, by service.
	unnamed map[cluster.ServiceKey][]*dataSet
	told    map[string]bool // the nodes that have told of all their volumes
	silent  string          // a member that has not, "" when all have
	joined  string          // one of them that is Ready: it is about to
	// records says that what is learned is written. Before the log has them, the
	// replicas' own records are the memory.
	records bool
	// generation is the newest of a copy, as far as this plan needed to know.
	generation uint64
	// branch is the newest branch id, likewise.
	branch uint64
	// These indexes are built on first use: declarations by the engine's name, and copies by
	// desired.BaseVolume, by the service that used them last, and by the node that fences them.
	declared map[string]*desired.Volume
	families map[string][]*dataSet
	owned    map[cluster.ServiceKey][]*dataSet
	fenced   map[string][]*cluster.Volume
	// pending holds the fences that have not taken effect yet, by desired.BaseVolume.
	pending map[string]*pendingFence
}

// indexVolumes takes in the records, and what replicas say that the records do not.
func (p *pass) indexVolumes() {
	v := &p.volumes
	v.records = p.in.Format >= cluster.FormatVolumes
	v.sets, v.unnamed, v.told = map[string][]*dataSet{}, map[cluster.ServiceKey][]*dataSet{}, map[string]bool{}
	for _, i := range p.in.Inventories {
		v.told[i.Node] = true
	}
	for i := range p.nodes {
		if n := &p.nodes[i]; v.records && !v.told[n.name] {
			v.silent = cmp.Or(v.silent, n.name)
			if n.state == cluster.NodeReady {
				v.joined = cmp.Or(v.joined, n.name)
			}
		}
	}
	for i := range p.in.Volumes {
		p.addSet(p.in.Volumes[i])
	}
	for _, s := range p.services {
		p.learn(s)
	}
	for _, sets := range v.sets {
		slices.SortFunc(sets, compareSets)
	}
	for _, sets := range v.unnamed {
		slices.SortFunc(sets, compareSets)
	}
	p.assignBranches()
	p.settleFailovers()
	p.settleCopies()
	p.hear()
}

func compareSets(a, b *dataSet) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Engine, b.Engine))
}

// addSet indexes a copy. An unnamed copy is also indexed by the engine's name, because a replica of
// an earlier revision may still mount it through x-jaco-from.
func (p *pass) addSet(v cluster.Volume) *dataSet {
	d := &dataSet{Volume: v, node: p.node(v.Node), guessed: !p.volumes.records}
	if v.Unnamed() {
		key := cluster.ServiceKey{Deployment: v.Deployment, Service: v.Service}
		p.volumes.unnamed[key] = append(p.volumes.unnamed[key], d)
		d.named = p.declared(v.Engine)
	}
	p.volumes.sets[v.Engine] = append(p.volumes.sets[v.Engine], d)
	return d
}

// setOn is the data set that a node has of a volume, nil when it has none.
func (p *pass) setOn(engine, node string) *dataSet {
	for _, d := range p.volumes.sets[engine] {
		if d.Node == node {
			return d
		}
	}
	return nil
}

// usesOf lists the volumes that a spec of s mounts by name, each once.
func (s *service) usesOf(spec *desired.Service) []volumeUse {
	if spec == nil || s.accepted == nil || !hasVolume(spec) {
		return nil
	}
	d := s.accepted.Desired
	if spec != s.spec && s.accepted.Previous != nil && s.accepted.Previous.Desired != nil {
		d = s.accepted.Previous.Desired
	}
	var uses []volumeUse
	for _, u := range cluster.VolumesOf(d, spec) {
		uses = append(uses, volumeUse{VolumeUse: u, together: u.ReadOnly || u.Shared})
	}
	return uses
}

// learn notes which volumes the replicas of s use, and have used where no record
// says more. The newest replica of a slot speaks first.
func (p *pass) learn(s *service) {
	s.unnamed = len(p.volumes.unnamed[s.key]) > 0
	if !s.unnamed && !hasVolume(s.spec) && !hasVolume(s.previous) {
		return
	}
	for _, r := range slices.Backward(s.replicas) {
		if neverRan(r) {
			continue
		}
		for _, u := range p.usesOfReplica(s, r) {
			d := p.setOn(u.Engine, r.Node)
			if d == nil {
				d = p.recall(s, r, u)
			}
			if d != nil && d.Service == "" {
				d.Service, d.Slot, d.changed = r.Service, r.Slot, true
			}
			if d != nil {
				p.noteWrites(d, r)
				p.notePath(s, d, u)
			}
		}
	}
	for _, r := range s.replicas {
		n := p.node(r.Node)
		if active(r) && !p.isLost(s, r, n) && (!r.Stop || n.standing.keeps()) {
			p.use(s, r)
		}
	}
}

// usesOfReplica returns the volumes that a replica mounts. Its spec is unknown after several
// commits in a row have failed or were refused.
func (p *pass) usesOfReplica(s *service, r *cluster.Replica) []volumeUse {
	uses := s.usesOf(s.likelySpecOf(r))
	if s.specOf(r) == nil {
		for i := range uses {
			uses[i].Engine = cluster.MountedInPlaceOf(p.in.Volumes, r, uses[i].Engine)
		}
	}
	return uses
}

// use notes that a replica has its volumes.
func (p *pass) use(s *service, r *cluster.Replica) {
	for _, u := range p.usesOfReplica(s, r) {
		if d := p.setOn(u.Engine, r.Node); d != nil {
			d.used, d.serving = true, d.serving || !r.Stop
		}
	}
	for _, d := range p.volumes.unnamed[s.key] {
		if spec := s.specOf(r); d.Slot == r.Slot && d.Node == r.Node && (spec == nil || !d.CoveredBy(spec)) {
			d.used = true
			p.noteWrites(d, r)
		}
	}
}

// recall makes a data set of what a replica says that had the volume before there
// were records. A node that has told of all its volumes, and not of this one, has
// lost it.
func (p *pass) recall(s *service, r *cluster.Replica, u volumeUse) *dataSet {
	v := cluster.Volume{
		Node: r.Node, Engine: u.Engine, Deployment: s.key.Deployment, Name: u.Name, Service: r.Service, Slot: r.Slot,
		State: cluster.VolumeHeld, UsedAt: r.CreatedAt, Heard: r.CreateIndex,
	}
	switch told := p.volumes.told[r.Node]; {
	case active(r) && r.StartedAt.IsZero():
		v.State = cluster.VolumePlanned
	case told && !r.StartedAt.IsZero() && s.specOf(r) != nil:
		v.State = cluster.VolumeMissing
	case told:
		return nil
	}
	d := p.addSet(v)
	d.changed = true
	return d
}

// neverRan reports whether a final replica's node said that it never ran. What was
// lost may have.
func neverRan(r *cluster.Replica) bool {
	return r.Phase.Final() && r.Phase != cluster.Lost && r.StartedAt.IsZero()
}

// hear applies each Give-Up once. It is ignored for a copy that is in use on a node that is up, or
// that a rollback needs, even if that changes later. A copy that turns out to have stayed in use on
// a node that is back is no longer given up.
func (p *pass) hear() {
	for _, sets := range p.volumes.sets {
		keepServing(sets)
	}
	for _, g := range p.in.View.GiveUps {
		for _, d := range p.all(g.Volume) {
			if d.Node != g.Node || g.ClaimIndex <= d.Heard {
				continue
			}
			switch {
			case d.isServed() || p.rollbackNeeds(d):
				d.Heard, d.changed = g.ClaimIndex, true
			case d.meant(g, p.all(g.Volume)):
				d.Heard, d.changed, d.GivenUp = g.ClaimIndex, true, g.Commit
			}
		}
	}
}

// rollbackNeeds reports whether a rollback would return to a copy.
func (p *pass) rollbackNeeds(d *dataSet) bool {
	return d.node != nil && !d.node.removed && p.accepted.RollbackNeeding(&d.Volume, d.node.state, p.in.Deployments) != nil
}

// meant reports whether a word is about these data. It may be older than all that is known
// of them: a cluster that was formed anew reads the old commits again. Then it tells only
// which of several data sets is not the one to go on with. And in the first format nothing
// remembers that a word was not heeded, as the data were in use: what was said before the
// node went down is left out.
func (d *dataSet) meant(g cluster.GiveUp, sets []*dataSet) bool {
	if d.guessed {
		return d.node == nil || d.node.state != cluster.NodeDown || g.ClaimIndex > d.node.modifyIndex
	}
	return d.CreateIndex < g.ClaimIndex || slices.ContainsFunc(sets, func(o *dataSet) bool { return o != d && o.State == cluster.VolumeHeld && o.Binds() })
}

// keepServing takes back that data are given up which are in use.
func keepServing(sets []*dataSet) {
	for _, d := range sets {
		if !d.GivenUp.IsZero() && d.isServed() && d.node.standing.keeps() {
			d.GivenUp, d.changed = signing.Hash{}, true
		}
	}
}

// all lists the copies of a volume, by the engine's name.
func (p *pass) all(engine string) []*dataSet { return p.volumes.sets[engine] }

// occupyVolumes notes that a replica of spec is placed on a node: what it mounts is
// there from now on.
func (p *pass) occupyVolumes(s *service, sl *slot, spec *desired.Service, node string) {
	for _, u := range s.usesOf(spec) {
		d := p.setOn(u.Engine, node)
		if d == nil {
			if u.External {
				continue // its node says what it has
			}
			d = p.addSet(cluster.Volume{
				Node: node, Engine: u.Engine, Deployment: s.key.Deployment, Name: u.Name,
				State: cluster.VolumePlanned, Heard: p.in.View.ClaimIndex, VolumeCopy: cluster.VolumeCopy{Generation: p.peerGeneration(u.Engine)},
			})
			slices.SortFunc(p.volumes.sets[u.Engine], compareSets)
		}
		d.renew() // only what is gone, or what its file names as the home, was given up
		p.adopt(d)
		p.beginFrom(d)
		p.planOrigin(d, u)
		if p.owns(s, d) || !p.mounts(d) {
			d.Deployment, d.Name, d.Service, d.Slot = s.key.Deployment, u.Name, s.key.Service, sl.number
		}
		p.notePath(s, d, u)
		d.used, d.serving, d.changed, d.UsedAt = true, true, true, p.now
		sl.data = append(sl.data, d)
		if sl.home == nil {
			sl.home = d
		}
	}
	for _, d := range p.volumes.unnamed[s.key] {
		if d.Slot == sl.number && d.Node == node && !d.CoveredBy(spec) {
			d.renew()
			d.used, d.changed, d.UsedAt = true, true, p.now
		}
	}
}

// peerGeneration is that of the data which other replicas have of a volume: what a further one
// begins with is no older copy of theirs.
func (p *pass) peerGeneration(engine string) uint64 {
	var newest uint64
	for _, d := range p.volumes.sets[engine] {
		if !d.Found() || d.used {
			newest = max(newest, d.Generation)
		}
	}
	return newest
}

// renew takes back that data were given up, for a replica that is to use the volume. One
// that is gone is made anew.
func (d *dataSet) renew() {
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
	var left []*dataSet
	for _, u := range s.usesOf(s.specOf(r)) {
		if d := p.setOn(u.Engine, r.Node); d != nil {
			left = append(left, d)
		}
	}
	if s.spec == nil { // only the records know what a retired service mounted
		for _, d := range p.setsOf(s.key) {
			if !d.Unnamed() && d.Node == r.Node && d.Slot == r.Slot && !p.replaced(d, s.key) {
				left = append(left, d)
			}
		}
	}
	for _, d := range left {
		d.UsedAt, d.serving, d.changed = p.now, false, true
	}
}

// replaced reports whether a service has since used another volume in place of d: a restored
// sibling, or a volume at the same path.
func (p *pass) replaced(d *dataSet, owner cluster.ServiceKey) bool {
	return slices.ContainsFunc(p.setsOf(owner), func(o *dataSet) bool {
		inPlace := desired.BaseVolume(o.Engine) == desired.BaseVolume(d.Engine) || o.Path != "" && o.Path == d.Path
		return inPlace && o.Engine != d.Engine && o.Slot == d.Slot && o.Begun && o.UsedAt.After(d.UsedAt)
	})
}

// mounts reports whether the service that used a volume last is still wanted, and
// still mounts it: then it stays the one that is named.
func (p *pass) mounts(d *dataSet) bool {
	s := p.byKey[cluster.ServiceKey{Deployment: d.Deployment, Service: d.Service}]
	return s != nil && slices.ContainsFunc(s.usesOf(s.spec), func(u volumeUse) bool { return u.Engine == d.Engine })
}

// maxVolumeWrites bounds the records that one plan writes; the next one goes on.
const maxVolumeWrites = 1000

// recordVolumes writes what the pass has learned and changed.
func (p *pass) recordVolumes() {
	if !p.volumes.records {
		return
	}
	var changed []*dataSet
	for _, sets := range p.volumes.sets {
		p.confirmLive(sets)
		changed = appendChanged(changed, sets)
	}
	changed = slices.DeleteFunc(changed, func(d *dataSet) bool { return p.in.frozen[d.Deployment] })
	slices.SortFunc(changed, compareSets)
	for i, d := range changed {
		if i == maxVolumeWrites {
			p.out.more = true
			return
		}
		p.out.volume(&d.Volume)
	}
}

func appendChanged(out, sets []*dataSet) []*dataSet {
	for _, d := range sets {
		if d.changed {
			out = append(out, d)
		}
	}
	return out
}
