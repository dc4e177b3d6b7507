package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// hasLineage reports whether the log format can record the lineage of a volume copy: where it came
// from, and whether it was written to since.
func (p *pass) hasLineage() bool { return p.in.Format >= cluster.FormatRelease3 }

// newBranch returns the ID for a new branch, which is one history of writes to a volume. It returns
// 0 if the log format cannot record branches. IDs grow with the log index, so that a backup never
// matches a later volume of the same name.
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

// setLineage replaces the lineage of a volume copy if the log format can record lineages.
func (p *pass) setLineage(d *volumeCopy, l cluster.Lineage) {
	if p.hasLineage() && d.Lineage != l {
		d.Lineage, d.changed = l, true
	}
}

// assignBranches assigns a branch ID (see newBranch) to each volume copy that holds data and has no
// ID yet. Those copies were discovered by a node, or predate FormatRelease3.
func (p *pass) assignBranches() {
	lacksBranch := func(v cluster.Volume) bool { return v.State == cluster.VolumePresent && v.Branch == 0 }
	if !p.hasLineage() || !slices.ContainsFunc(p.in.Volumes, lacksBranch) {
		return
	}
	for _, d := range p.volumes.allCopies() {
		if !lacksBranch(d.Volume) {
			continue
		}
		l := d.Lineage
		l.Branch = p.newBranch()
		l.Written = l.Written || l.Origin == "" && d.HasData && !d.UsedAt.IsZero()
		p.setLineage(d, l)
	}
}

// planOrigin records whether a volume copy that a replica is about to create will start empty,
// from a backup or from a host path.
func (p *pass) planOrigin(d *volumeCopy, u volumeUse) {
	if d.State != cluster.VolumePlanned {
		return
	}
	l := cluster.Lineage{Origin: cluster.OriginEmpty, Branch: d.Branch, Path: d.Path}
	if u.Restores() || !d.Restored.IsZero() {
		l.Origin, l.Parent, l.AsOf = cluster.OriginBackup, d.Parent, d.AsOf // see cluster.ReportBackupChoice
	}
	if v := p.declaration(u.DockerName); v != nil && v.CopiesPath() && d.Restored.IsZero() {
		l.Origin, l.Parent = cluster.OriginPath, v.FromPath()
	}
	if l.Branch == 0 {
		l.Branch = p.newBranch()
	}
	p.setLineage(d, l)
}

// recordWrites records that a replica may have written to a volume copy. That includes a lost
// replica, which may have started without reporting the start.
func (p *pass) recordWrites(d *volumeCopy, r *cluster.Replica) {
	d.markHasData(r)
	if d.State == cluster.VolumePresent && (!r.StartedAt.IsZero() || r.Phase == cluster.Lost) {
		l := d.Lineage
		l.Written = true
		p.setLineage(d, l)
	}
}

// recordPath records the path at which s mounts a named volume, if s was the last service to use
// the copy.
func (p *pass) recordPath(s *service, d *volumeCopy, u volumeUse) {
	if s.owns(d) {
		l := d.Lineage
		l.Path = u.Path
		p.setLineage(d, l)
	}
}

// adopt prepares a volume copy for a replica that is about to be placed on it. If the copy is known
// only from a node's report, its reported generation must not outrank copies that the cluster has
// used. adopt therefore gives it their generation.
func (p *pass) adopt(d *volumeCopy) {
	if d.State != cluster.VolumePresent || !d.Found() {
		return
	}
	for _, o := range p.volumes.copies[d.DockerName] {
		if o != d && o.PinsService() && (o.used || !o.Found()) {
			d.Generation = o.Generation
		}
	}
}

// confirmLive ensures that cluster.LiveCopy selects a volume copy that a replica still uses, by
// advancing that copy's time of last use. Otherwise, after scaling down, the removed slot's copy
// would be the most recently used copy, and backups would be taken from it.
func confirmLive(copies []*volumeCopy) {
	if len(copies) < 2 {
		return
	}
	top := newest(copies, func(d *volumeCopy) bool { return d.PinsService() })
	serving := newest(copies, func(d *volumeCopy) bool { return d.PinsService() && d.serving })
	if serving == nil || top.serving {
		return
	}
	later := serving.Volume
	later.UsedAt = top.UsedAt.Add(time.Nanosecond)
	if cluster.CompareCopies(&later, &top.Volume) > 0 {
		serving.UsedAt, serving.changed = later.UsedAt, true
	}
}

// supersedeOlder marks a volume's copies as superseded once a copy of a newer generation is
// complete. If the newer copy is known only from a node's report, as happens in a re-created
// cluster, it supersedes only other reported copies. It never supersedes a copy that this cluster
// has used.
func (p *pass) supersedeOlder() {
	for _, d := range p.volumes.allCopies() {
		if d.Generation == 0 || d.State != cluster.VolumePresent || !d.PinsService() {
			continue
		}
		for _, o := range p.volumes.copies[d.DockerName] {
			older := o.Generation < d.Generation && (o.State == cluster.VolumePresent || o.State == cluster.VolumePlanned)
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

// revive returns a superseded volume copy to use, because x-jaco-home names its node. From now on
// its writes diverge from the copy that replaced it, so the revived copy starts a new branch.
func (p *pass) revive(d *volumeCopy) {
	d.State, d.UsedAt, d.changed = cluster.VolumePresent, p.now, true
	d.VolumeCopy = cluster.VolumeCopy{Generation: p.nextGeneration()}
	l := d.Lineage
	l.Branch, l.Written = p.newBranch(), true
	p.setLineage(d, l)
}

// redundant reports whether every write of a copy is known to exist elsewhere.
func (p *pass) redundant(d *volumeCopy) bool {
	return d.Redundant(p.volumes.recordsOf(d.DockerName), func(name string) bool {
		n := p.nodes.named(name)
		return n != nil && !n.removed && !n.down()
	})
}

// recordsOf returns the records of a volume's copies, as the pass has changed them so far.
func (vp *volumePass) recordsOf(engine string) []cluster.Volume {
	var copies []cluster.Volume
	for _, d := range vp.copies[engine] {
		copies = append(copies, d.Volume)
	}
	return copies
}
