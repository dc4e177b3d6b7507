package cluster

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// EngineVolumes lists the volumes that a replica mounts by name, as its node's engine
// calls them. Of a spec that the view does not have, those of the service's present
// one count. A volume that no file names is not among them: its record says whose it is.
func (v *View) EngineVolumes(r *Replica) []string {
	if v == nil {
		return nil
	}
	s, a := v.Spec(r.Deployment, r.Service, r.SpecHash)
	if a == nil {
		if a = v.Deployments[r.Deployment]; a == nil || a.Desired == nil {
			return nil
		}
		s = a.Desired.Service(r.Service)
	}
	var names []string
	for _, u := range VolumesOf(a.Desired, s) {
		names = append(names, u.Engine)
	}
	return names
}

// MountedInPlaceOf returns the volume that a replica of an unknown spec mounts where the current
// spec has engine. Restores give one volume several names on the engine, and the current spec may
// have another of them, so the answer is the name that the replica's slot used last on its node.
func MountedInPlaceOf(all []Volume, r *Replica, engine string) string {
	var last *Volume
	for i := range all {
		v := &all[i]
		sameSlot := v.Node == r.Node && v.Deployment == r.Deployment && v.Service == r.Service && v.Slot == r.Slot
		if sameSlot && v.Begun && desired.BaseVolume(v.Engine) == desired.BaseVolume(engine) && (last == nil || v.UsedAt.After(last.UsedAt)) {
			last = v
		}
	}
	if last == nil {
		return engine
	}
	return last.Engine
}

// SeparateData says that the replicas of a service do not work on the same data: each
// writes to a volume of its own, on its own node. "" where that is not so, and of a
// global service, which is made to have something on each node.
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
	return fmt.Sprintf("each of its %d replicas has data of its own (%s %s), on its own node: right for a clustered database, wrong for a single one",
		s.Replicas, oneOrMany(len(names), "volume", "volumes"), strings.Join(names, ", "))
}

// SizeText is a number of bytes as people write it.
func SizeText(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}
	size, unit := float64(bytes), ""
	for _, unit = range []string{"KiB", "MiB", "GiB", "TiB"} {
		if size /= 1024; size < 1024 {
			break
		}
	}
	return fmt.Sprintf("%.1f %s", size, unit)
}
