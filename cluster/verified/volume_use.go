package verified

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// VolumeUse is a volume that a service mounts by name.
type VolumeUse struct {
	DockerName string // the name on the engine
	Name       string // the name in the compose file
	// ReadOnly is true if all of the service's mounts of the volume are read-only.
	ReadOnly bool
	Shared   bool // x-jaco-shared
	External bool
	Home     string // x-jaco-home
	Node     string // x-jaco-node
	From     string // x-jaco-from, if it names a volume to take over
	Restore  *desired.VolumeRestore
	// Explicit is true if the compose file selects the volume's initial data, with name,
	// x-jaco-from or x-jaco-restore.
	Explicit bool
	Path     string // the first path at which the service mounts it
}

// Restores reports whether the volume is created from a backup.
func (u *VolumeUse) Restores() bool { return u.Restore != nil && !u.Restore.Abandoned }

// VolumesOf lists the volumes that a service of d mounts by name, each once.
func VolumesOf(d *desired.Deployment, s *desired.Service) []VolumeUse {
	if d == nil || s == nil {
		return nil
	}
	var uses []VolumeUse
	for _, m := range s.Container.Mounts {
		if m.Kind != desired.VolumeMount || m.Volume == "" {
			continue
		}
		u := VolumeUse{DockerName: d.EngineVolume(m.Volume), Name: m.Volume, ReadOnly: m.ReadOnly, Path: m.Target}
		if i := slices.IndexFunc(uses, func(o VolumeUse) bool { return o.DockerName == u.DockerName }); i >= 0 {
			uses[i].ReadOnly = uses[i].ReadOnly && u.ReadOnly
			continue
		}
		for i := range d.Volumes {
			if v := &d.Volumes[i]; v.Name == m.Volume {
				u.Shared, u.External, u.Home, u.Node = v.Shared, v.External, v.Home, v.Node
				u.Restore, u.Explicit = v.Restore, v.Engine != "" || v.From != "" || v.Restore != nil
				if v.From != desired.FromNothing {
					u.From = v.From
				}
			}
		}
		uses = append(uses, u)
	}
	return uses
}

// MayShare reports whether replicas of services a and b may write to a volume at the same time.
// That is allowed in three cases:
//   - a and b are different services of one deployment, and one of its accepted revisions mounts
//     the volume in both;
//   - a and b are the same service, and an accepted revision sets x-jaco-shared on the volume;
//   - a and b are in different deployments, both mount the volume, and at least one declares it as
//     external.
func (v *View) MayShare(engine string, a, b cluster.ServiceKey) bool {
	if a.Deployment != b.Deployment {
		one, other := v.Deployments[a.Deployment].use(engine, a.Service), v.Deployments[b.Deployment].use(engine, b.Service)
		return one != nil && other != nil && (one.External || other.External)
	}
	for accepted := v.Deployments[a.Deployment]; accepted != nil; accepted = accepted.Previous {
		one, other := accepted.use(engine, a.Service), accepted.use(engine, b.Service)
		if one != nil && other != nil && (a != b || one.Shared) {
			return true
		}
	}
	return false
}

// use returns how a service of the revision uses a volume, or nil if it does not.
func (a *Accepted) use(engine, service string) *VolumeUse {
	if a == nil || a.Desired == nil {
		return nil
	}
	for _, u := range VolumesOf(a.Desired, a.Desired.Service(service)) {
		if u.DockerName == engine {
			return &u
		}
	}
	return nil
}

// Wants reports whether the current revision of a deployment has the service.
func (v *View) Wants(k cluster.ServiceKey) bool {
	a := v.Deployments[k.Deployment]
	return a != nil && a.Desired != nil && a.Desired.Service(k.Service) != nil
}

// FailsOver returns the engine names of the volumes that have failover enabled in any revision that
// may still run.
func (v *View) FailsOver() map[string]bool {
	found := map[string]bool{}
	if v == nil {
		return found
	}
	for _, a := range v.Deployments {
		for d := range a.Revisions() {
			for i := range d.Volumes {
				if d.Volumes[i].Failover != nil {
					found[d.EngineVolume(d.Volumes[i].Name)] = true
				}
			}
		}
	}
	return found
}

// FencedAfter returns how long an unreachable node may need to stop the writers of a deployment's
// volume, under any revision that may be running there.
func (v *View) FencedAfter(deployment, volume string) time.Duration {
	after := new(desired.Deployment).FencedAfter(volume) // the minimum, which also applies to a removed deployment
	for d := range v.Deployments[deployment].Revisions() {
		after = max(after, d.FencedAfter(volume))
	}
	return after
}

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
// The result is the name that the replica's slot last used on its node, or u.DockerName if there is no such record.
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

// ReplaceMemberGuide is the page for a service whose replicas each have their own copy of a volume.
const ReplaceMemberGuide = "docs/data/databases.md#replace-a-member"

// separateVolumes returns the volumes of which each replica of a service writes to its own copy. It returns none for a
// global service, where per-node data is intended. The deployment and the service may be nil.
func separateVolumes(d *desired.Deployment, s *desired.Service) (names []string) {
	if d == nil || s == nil || s.Mode == desired.Global || s.Replicas < 2 {
		return nil
	}
	for _, u := range VolumesOf(d, s) {
		if !u.ReadOnly && !u.Shared {
			names = append(names, u.Name)
		}
	}
	return names
}

// HasSeparateData reports whether each replica of a service writes to its own copy of a volume.
func HasSeparateData(d *desired.Deployment, s *desired.Service) bool {
	return len(separateVolumes(d, s)) > 0
}

// UnmergedData returns a warning if a service sets x-jaco-shared on a volume although its replicas
// run on several nodes, which happens if each had its own copy before. It returns "" otherwise.
// replicas may include those of other services.
func UnmergedData(d *desired.Deployment, s *desired.Service, replicas []cluster.Replica) string {
	if d == nil || s == nil || s.Mode == desired.Global || s.Replicas < 2 {
		return ""
	}
	var names, nodes []string
	for _, u := range VolumesOf(d, s) {
		if u.Shared && !u.ReadOnly {
			names = append(names, u.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	for i := range replicas {
		if r := &replicas[i]; r.Deployment == d.Name && r.Service == s.Name && !r.Phase.Final() && !r.Stop && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	if len(nodes) < 2 {
		return ""
	}
	slices.Sort(nodes)
	return fmt.Sprintf("the replicas on %s have separate data (%s %s), because x-jaco-shared does not merge existing copies; see docs/data/volumes.md#several-replicas",
		strings.Join(nodes, ", "), cluster.OneOrMany(len(names), "volume", "volumes"), strings.Join(names, ", "))
}
