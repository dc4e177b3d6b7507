package verified

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// EngineVolumes returns the Docker names of the named volumes that a replica mounts. If the view
// does not contain the replica's spec, the service's current spec is used. Anonymous volumes are
// not included, because their Volume records identify their owner.
func (v *View) EngineVolumes(r *cluster.Replica) []string { return v.MountedVolumes(r, nil) }

// MountedVolumes is like EngineVolumes, but also consults the given records if the replica's spec is unknown.
func (v *View) MountedVolumes(r *cluster.Replica, records []cluster.Volume) []string {
	if v == nil {
		return nil
	}
	s, a := v.Spec(r.Deployment, cluster.DeclaredService(r.Service), r.SpecHash)
	if a != nil {
		records = nil
	} else if a = v.Deployments[r.Deployment]; a == nil || a.Desired == nil {
		return nil
	} else {
		s = a.Desired.Service(cluster.DeclaredService(r.Service))
	}
	var names []string
	for _, u := range VolumesOf(a.Desired, s) {
		names = append(names, MountedInPlaceOf(records, r, &u))
	}
	return names
}

// MountedInPlaceOf returns the Docker volume that a replica with an unknown spec mounts where the current
// spec mounts u. A restore or a rename changes a volume's Docker name, so the replica may use an older name.
// The result is the name that the replica's slot last used on its node, or u.Engine if there is no such record.
func MountedInPlaceOf(all []cluster.Volume, r *cluster.Replica, u *VolumeUse) string {
	var last *cluster.Volume
	for i := range all {
		v := &all[i]
		sameSlot := v.Node == r.Node && v.Deployment == r.Deployment && v.Service == r.Service && v.Slot == r.Slot
		sameData := desired.BaseVolume(v.DockerName) == desired.BaseVolume(u.DockerName) || v.Path != "" && v.Path == u.Path && !v.Unnamed()
		if sameSlot && v.HasData && sameData && (last == nil || v.UsedAt.After(last.UsedAt)) {
			last = v
		}
	}
	if last == nil {
		return u.DockerName
	}
	return last.DockerName
}

// SeparateData returns a warning if each replica of a service writes to its own volume on its own
// node, so that the replicas do not share data. It returns "" otherwise, and for a global service,
// where per-node data is intended.
func SeparateData(d *desired.Deployment, s *desired.Service) string {
	if d == nil || s == nil || s.Mode == desired.Global || s.Replicas < 2 {
		return ""
	}
	var names []string
	for _, u := range VolumesOf(d, s) {
		if !u.ReadOnly && !u.Shared {
			names = append(names, u.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("each of the %d replicas has separate data (%s %s) on its own node; this suits a clustered database, but not a single-instance database",
		s.Replicas, cluster.OneOrMany(len(names), "volume", "volumes"), strings.Join(names, ", "))
}
