package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// pendingListing reports whether revision a must wait until a voter has read the backups of v. A restore stops the
// service, so it begins only if the target is available.
func (s *HoldState) pendingListing(a *Accepted, hold *BackupHold, v *desired.Volume) (PendingBackup, bool) {
	if !v.Restores() || !hold.CanRestart() || a.skipsDefaultBackup() {
		return PendingBackup{}, false
	}
	stopsService := slices.ContainsFunc(hold.Changed, func(spec *desired.Service) bool {
		return hold.Running.Desired.Service(spec.Name) != nil && slices.ContainsFunc(spec.Container.Mounts, v.IsMountedBy)
	})
	if s.hasData(v.EngineName(a.Name)) || !stopsService || s.isUnavailable(hold.Running, v.Name) {
		return PendingBackup{}, false
	}
	var listing cluster.BackupListing
	for i := range s.Backups {
		if record := &s.Backups[i]; record.Deployment == a.Name && record.Volume == v.Name {
			listing = record.Listing
		}
	}
	isRead := !listing.At.IsZero() && listing.Claim >= a.Claim
	return PendingBackup{Volume: v.Name, Problem: listing.Problem, IsListing: true}, !isRead
}

// hasData reports whether any copy of a Docker volume has data.
func (s *HoldState) hasData(engine string) bool {
	return slices.ContainsFunc(s.Volumes, func(c cluster.Volume) bool { return c.DockerName == engine && c.HasData })
}

// isUnavailable reports whether a volume of the running revision is lost, or on a node that is down. Its service is
// then stopped anyway.
func (s *HoldState) isUnavailable(running *Accepted, volume string) bool {
	v := running.Desired.Volume(volume)
	if v == nil || v.HostPath != nil {
		return false
	}
	live := cluster.LiveCopy(s.Volumes, v.EngineName(running.Name))
	return live == nil || s.isLost(live.DockerName) || s.isDown(live.Node)
}

// AwaitsListing reports whether the hold, which may be nil, waits until the backups of a volume have been read.
func (h *BackupHold) AwaitsListing(volume string) bool {
	isListing := func(b PendingBackup) bool { return b.IsListing && b.Volume == volume }
	return h != nil && slices.ContainsFunc(h.Pending, isListing)
}

// isSourceOfLatest reports whether revision a restores the newest backup of v into a volume that has no data yet. A
// backup before the update would then become that backup, although the user wants the data from before.
func (s *HoldState) isSourceOfLatest(a *Accepted, v *desired.Volume) bool {
	return slices.ContainsFunc(a.Desired.Volumes, func(into desired.Volume) bool {
		if !into.Restores() || !into.Restore.At.IsZero() {
			return false
		}
		source := cluster.DataName{Deployment: a.Name, Volume: v.Name}
		return RestoreSource(a.Name, &into) == source && !s.hasData(into.EngineName(a.Name))
	})
}
