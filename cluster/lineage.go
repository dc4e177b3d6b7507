package cluster

import (
	"cmp"
	"slices"
	"time"
)

// Origin is how a copy of a volume was created.
type Origin string

// The origins of a copy. Records of release 0.2 have none.
const (
	OriginEmpty  Origin = "empty"
	OriginBackup Origin = "backup"    // restored by x-jaco-restore or by a failover
	OriginPath   Origin = "host-path" // copied from the host path in Parent
	OriginMove   Origin = "move"
	OriginFound  Origin = "found" // reported by a node; this cluster did not create it
)

// Lineage records where the data of one copy of a volume came from.
type Lineage struct {
	Origin Origin
	// Parent names the source of the data, for display. After a move, it is the source copy as
	// NODE/ENGINE. After a restore, it is the backup's name as DEPLOYMENT/VOLUME, followed by the
	// cluster if another cluster made the backup.
	Parent string
	// AsOf is when the backup was taken, or when the move completed.
	AsOf time.Time
	// Branch identifies one linear history of writes. Moving the volume keeps the branch. A
	// restore, a failover and a return to a superseded copy each start a new branch. Only the
	// scheduler assigns branches, never a node's report. 0 means unknown.
	Branch uint64
	// Ancestry lists the earlier branches whose writes the copy has. Unlike Origin, Parent and AsOf, it
	// survives a move. Read it with Volume.Forks.
	Ancestry Ancestry
	// Written reports that a replica may have written to the copy since it was created.
	Written bool
	// Path is where Volume.Service last mounted a named volume.
	Path string
}

// Found reports whether the copy is known only from a node's report: no replica of this
// cluster has used it.
func (v *Volume) Found() bool {
	return !v.Written && (v.Origin == OriginFound || v.UsedAt.IsZero())
}

// CompareCopies orders two copies of a volume. The greater copy is preferred as the live copy. A
// copy that this cluster has used always outranks a copy that a node merely reported, whatever
// generation the report claims.
func CompareCopies(a, b *Volume) int {
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Generation, b.Generation), a.UsedAt.Compare(b.UsedAt))
}

func (v *Volume) rank() int {
	switch {
	case !v.PinsService():
		return 0
	case !v.HasData:
		return 1
	case v.Found():
		return 2
	}
	return 3
}

// LiveCopy returns the copy of a volume that its services use, or nil if no node holds a copy. It
// also returns nil if that copy has disappeared from its node: no other copy is substituted.
func LiveCopy(all []Volume, engine string) *Volume {
	var live *Volume
	for i := range all {
		if v := &all[i]; v.DockerName == engine && v.PinsService() && (live == nil || CompareCopies(v, live) > 0) {
			live = v
		}
	}
	if live == nil || live.State != VolumePresent {
		return nil
	}
	return live
}

// Survivor returns the superseded copy of a volume that services used most recently, or nil. If the
// current copy disappears, the survivor has the newest remaining data.
func Survivor(all []Volume, engine string) *Volume {
	var last *Volume
	for i := range all {
		if v := &all[i]; v.DockerName == engine && v.State == VolumeSuperseded && v.GivenUp.IsZero() && (last == nil || v.Generation > last.Generation) {
			last = v
		}
	}
	return last
}

// Redundant reports whether all data in this copy is known to exist elsewhere. Only a redundant
// copy may be overwritten, or recommended for removal, without a signed request. The list all must
// include the other copies of the volume. The function available reports whether a node is a member
// and is not down.
func (v *Volume) Redundant(all []Volume, available func(node string) bool) bool {
	if v.State == VolumeCopying && v.Origin == OriginBackup {
		return true // a restore that was cancelled before any replica started on it
	}
	return slices.ContainsFunc(all, func(o Volume) bool { return o.contains(v) && available(o.Node) })
}

// contains reports whether v is known to hold every write of another copy.
func (v *Volume) contains(other *Volume) bool {
	switch {
	case v.DockerName != other.DockerName || v.Node == other.Node || !v.GivenUp.IsZero() || !other.IsCopy():
		return false
	case other.Branch == 0:
		// A copy of release 0.2 has no branch. If it is unfinished, its data is a subset
		// of the copy that services use.
		return other.State == VolumeCopying && v.State == VolumePresent
	case other.Branch != v.Branch:
		return false
	}
	return v.State == VolumePresent || v.State == VolumeSuperseded && v.Generation > other.Generation
}
