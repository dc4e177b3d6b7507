package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// hasLineage reports whether the log can record the lineage of volumes.
func (p *pass) hasLineage() bool { return p.in.Format >= cluster.FormatLineage }

// newBranch returns an id for a new history of writes, or 0 if the log cannot record one. Ids
// grow with the log index, so that a backup never matches a later volume of the same name.
func (p *pass) newBranch() uint64 {
	if !p.hasLineage() {
		return 0
	}
	if p.volumes.branch == 0 {
		p.volumes.branch = p.in.Index * serialsPerEntry
		for i := range p.in.Volumes {
			p.volumes.branch = max(p.volumes.branch, p.in.Volumes[i].Branch)
		}
	}
	p.volumes.branch++
	return p.volumes.branch
}

// setLineage replaces the lineage of a copy if the log can record it.
func (p *pass) setLineage(d *volumeCopy, l cluster.Lineage) {
	if p.hasLineage() && d.Lineage != l {
		d.Lineage, d.changed = l, true
	}
}

// assignBranches gives a branch to each copy that holds data and has no branch. Such a copy was
// found by a node, or predates FormatLineage.
func (p *pass) assignBranches() {
	lacksBranch := func(v cluster.Volume) bool { return v.State == cluster.VolumeHeld && v.Branch == 0 }
	if !p.hasLineage() || !slices.ContainsFunc(p.in.Volumes, lacksBranch) {
		return
	}
	for _, d := range p.allCopies() {
		if !lacksBranch(d.Volume) {
			continue
		}
		l := d.Lineage
		l.Branch = p.newBranch()
		l.Written = l.Written || l.Origin == "" && d.Begun && !d.UsedAt.IsZero()
		p.setLineage(d, l)
	}
}

// planOrigin records how a copy that a replica is about to create will be filled.
func (p *pass) planOrigin(d *volumeCopy, u volumeUse) {
	if d.State != cluster.VolumePlanned {
		return
	}
	l := cluster.Lineage{Origin: cluster.OriginEmpty, Branch: d.Branch, Path: d.Path}
	if u.Restores() || !d.Restored.IsZero() {
		l.Origin = cluster.OriginBackup
	}
	if l.Branch == 0 {
		l.Branch = p.newBranch()
	}
	p.setLineage(d, l)
}

// recordWrites records that a replica may have written to a copy. A lost replica may have started
// without reporting it.
func (p *pass) recordWrites(d *volumeCopy, r *cluster.Replica) {
	d.markBegun(r)
	if d.State == cluster.VolumeHeld && (!r.StartedAt.IsZero() || r.Phase == cluster.Lost) {
		l := d.Lineage
		l.Written = true
		p.setLineage(d, l)
	}
}

// recordPath records where the service that owns a named volume mounts it.
func (p *pass) recordPath(s *service, d *volumeCopy, u volumeUse) {
	if p.owns(s, d) {
		l := d.Lineage
		l.Path = u.Path
		p.setLineage(d, l)
	}
}

// adopt is called before a replica is placed on a copy. If the copy is known only from a node's
// report, the generation in that report must not outrank copies that the cluster has used.
func (p *pass) adopt(d *volumeCopy) {
	if d.State != cluster.VolumeHeld || !d.Found() {
		return
	}
	for _, o := range p.volumeCopies(d.Engine) {
		if o != d && o.Binds() && (o.used || !o.Found()) {
			d.Generation = o.Generation
		}
	}
}

// confirmLive ensures that cluster.LiveCopy selects a copy that a replica uses. Otherwise, after
// scaling down, the removed slot's copy would be the most recently used one and would be backed up
// instead.
func (p *pass) confirmLive(copies []*volumeCopy) {
	if len(copies) < 2 {
		return
	}
	top := newest(copies, func(d *volumeCopy) bool { return d.Binds() })
	serving := newest(copies, func(d *volumeCopy) bool { return d.Binds() && d.serving })
	if serving == nil || top.serving {
		return
	}
	later := serving.Volume
	later.UsedAt = top.UsedAt.Add(time.Nanosecond)
	if cluster.CompareCopies(&later, &top.Volume) > 0 {
		serving.UsedAt, serving.changed = later.UsedAt, true
	}
}

// supersedeOlder marks copies as superseded once a newer generation of their volume is complete. A
// generation that is known only from a node's report supersedes only other reported copies, as
// happens in a re-created cluster. It never supersedes a copy that this cluster has used.
func (p *pass) supersedeOlder() {
	for _, d := range p.allCopies() {
		if d.Generation == 0 || d.State != cluster.VolumeHeld || !d.Binds() {
			continue
		}
		for _, o := range p.volumeCopies(d.Engine) {
			older := o.Generation < d.Generation && (o.State == cluster.VolumeHeld || o.State == cluster.VolumePlanned)
			if !older || !o.GivenUp.IsZero() || o.FailingOver() || d.Found() && (!o.Found() || o.used) {
				continue
			}
			state := cluster.VolumeSuperseded
			if o.State == cluster.VolumePlanned && o.Origin == cluster.OriginBackup {
				state = cluster.VolumeCopying // an unfinished restore, which its node removes
			}
			o.State, o.Restored, o.used, o.changed = state, time.Time{}, false, true
		}
	}
}

// revive makes a superseded copy live again because x-jaco-home names its node. From here its
// history differs from that of the copy which replaced it, so it starts a new branch.
func (p *pass) revive(d *volumeCopy) {
	d.State, d.UsedAt, d.changed = cluster.VolumeHeld, p.now, true
	d.VolumeCopy = cluster.VolumeCopy{Generation: p.nextGeneration()}
	l := d.Lineage
	l.Branch, l.Written = p.newBranch(), true
	p.setLineage(d, l)
}

// redundant reports whether every write of a copy is known to exist elsewhere.
func (p *pass) redundant(d *volumeCopy) bool {
	return d.Redundant(p.recordsOf(d.Engine), func(name string) bool {
		n := p.node(name)
		return n != nil && !n.removed && !n.down()
	})
}

// recordsOf returns the records of a volume's copies, as the pass has changed them so far.
func (p *pass) recordsOf(engine string) []cluster.Volume {
	var copies []cluster.Volume
	for _, d := range p.volumeCopies(engine) {
		copies = append(copies, d.Volume)
	}
	return copies
}
