package cluster

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// VolumeStatus is one volume that is recorded: one data set on one node.
type VolumeStatus struct {
	Node   string `json:"node"`
	Engine string `json:"engine"` // its name on the node's engine
	// Deployment and Name are who declared it, and how its file calls it. Both are ""
	// for a volume that nobody declared, Name alone for an unnamed one.
	Deployment string `json:"deployment"`
	Name       string `json:"name"`
	// Service and Slot used it last; Path is where an unnamed one is mounted, "" of a
	// named one.
	Service string      `json:"service"`
	Slot    int         `json:"slot"`
	Path    string      `json:"path"`
	State   VolumeState `json:"state"`    // planned | held | missing | copying | superseded
	GivenUp string      `json:"given_up"` // the commit that gave the data up; "" when none did
	Since   time.Time   `json:"since"`    // when state last changed
	Size    *int64      `json:"size"`     // bytes as measured last; null before that
	// UsedAt is when a replica last was placed on it, or ended there; null: none is known.
	UsedAt *time.Time `json:"used_at"`
	UsedBy []string   `json:"used_by"` // replicas that are not final, as DEPLOYMENT/SERVICE.SLOT
	// CopiedFrom is the node from which the volume is copied, Copied how many bytes of it are here;
	// both are absent of any other.
	CopiedFrom string `json:"copied_from,omitempty"`
	Copied     *int64 `json:"copied,omitempty"`
	// RestoredFrom is when the backup was begun from which the data goes on, as its node was lost: of
	// the volume that began from it, and of the one that was left behind. Absent of any other.
	RestoredFrom *time.Time `json:"restored_from,omitempty"`
	// Origin, Parent, AsOf and Written are those of Lineage.
	Origin  Origin     `json:"origin,omitempty"` // empty | backup | move | found
	Parent  string     `json:"parent,omitempty"`
	AsOf    *time.Time `json:"as_of,omitempty"`
	Written bool       `json:"written"`
	// Live reports that the services of the revision in force use this copy.
	Live bool `json:"live"`
	// Removable reports that removing the copy loses nothing: all its writes exist elsewhere, or
	// a signed commit gave it up.
	Removable bool `json:"removable"`
	// Orphan says that no accepted revision declares it, and that nobody uses it.
	Orphan bool   `json:"orphan"`
	Reason string `json:"reason"` // what is to be known of it, and what to do
}

// VolumeInput is all that the state of volumes is computed from.
type VolumeInput struct {
	View     *View // nil: not known yet, so that nothing counts as an orphan
	Nodes    []Node
	Replicas []Replica
	Volumes  []Volume
	// Deployments says which revisions were rolled back.
	Deployments []DeploymentStatus
	// Format is that of the log: before FormatVolumes it has no records, and replicas
	// tell which volumes there are.
	Format uint32
}

// volumes lists those that are recorded, or that replicas tell of.
func (in *VolumeInput) volumes() []Volume {
	if in.Format >= FormatVolumes {
		return in.Volumes
	}
	found := map[string]Volume{}
	for i := range in.Replicas {
		r := &in.Replicas[i]
		for _, engine := range in.View.EngineVolumes(r) {
			v := Volume{Node: r.Node, Engine: engine, Service: r.Service, Slot: r.Slot, State: VolumePlanned, Since: r.CreatedAt, UsedAt: r.CreatedAt}
			if r.Phase.Live() || !r.StartedAt.IsZero() {
				v.State = VolumeHeld
			}
			old, known := found[VolumeKey(r.Node, engine)]
			if r.Phase.Final() && v.State == VolumePlanned || known && (old.Binds() && !v.Binds() || old.Binds() == v.Binds() && old.UsedAt.After(v.UsedAt)) {
				continue
			}
			found[VolumeKey(r.Node, engine)] = v
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Volume) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Engine, b.Engine))
	})
}

// volumeUses is who uses volumes and who declares them.
type volumeUses struct {
	VolumeInput
	all   []Volume
	users map[string][]string  // by VolumeKey
	ended map[string]time.Time // when the last one ended, likewise
	// declared maps the engine's names in all revisions that may still run to the first
	// deployment that has them: the revision before the present one counts too, as a
	// rollout that fails goes back to it.
	declared map[string]declaration
}

// declaration is where a volume stands in a file.
type declaration struct {
	deployment string
	name       string
}

// unnamedKey finds the replicas that may use a volume that no file names.
func unnamedKey(node, deployment, service string, slot int) string {
	return fmt.Sprintf("%s//%s/%s.%d", node, deployment, service, slot)
}

func newVolumeUses(in VolumeInput) *volumeUses {
	view := in.View
	u := &volumeUses{VolumeInput: in, all: in.volumes(), users: map[string][]string{}, ended: map[string]time.Time{}, declared: map[string]declaration{}}
	if view != nil {
		for _, name := range slices.Sorted(maps.Keys(view.Deployments)) {
			for d := range view.Deployments[name].revisions() {
				for _, v := range d.Volumes {
					if engine := d.EngineVolume(v.Name); u.declared[engine] == (declaration{}) {
						u.declared[engine] = declaration{name, v.Name}
					}
				}
			}
		}
	}
	unnamed := map[string][]*Volume{}
	for i := range u.all {
		if v := &u.all[i]; v.Unnamed() {
			key := unnamedKey(v.Node, v.Deployment, v.Service, v.Slot)
			unnamed[key] = append(unnamed[key], v)
		}
	}
	for i := range in.Replicas {
		r := &in.Replicas[i]
		var keys []string
		spec, _ := view.Spec(r.Deployment, r.Service, r.SpecHash)
		for _, v := range unnamed[unnamedKey(r.Node, r.Deployment, r.Service, r.Slot)] {
			if spec == nil || !v.CoveredBy(spec) {
				keys = append(keys, VolumeKey(v.Node, v.Engine))
			}
		}
		for _, engine := range view.EngineVolumes(r) {
			if spec == nil {
				engine = MountedInPlaceOf(u.all, r, engine)
			}
			keys = append(keys, VolumeKey(r.Node, engine))
		}
		for _, key := range keys {
			switch {
			case !r.Phase.Final():
				u.users[key] = append(u.users[key], fmt.Sprintf("%s/%s.%d", r.Deployment, r.Service, r.Slot))
			case !r.StartedAt.IsZero() && r.FinishedAt.After(u.ended[key]):
				u.ended[key] = r.FinishedAt
			}
		}
	}
	for key, users := range u.users {
		slices.Sort(users)
		u.users[key] = slices.Compact(users) // a slot may have two while one takes over
	}
	return u
}

// revisions lists what may run of a deployment, the newest first.
func (a *Accepted) revisions() iter.Seq[*desired.Deployment] {
	return func(yield func(*desired.Deployment) bool) {
		for ; a != nil; a = a.Previous {
			if a.Desired != nil && !yield(a.Desired) {
				return
			}
		}
	}
}

// wanted reports whether a revision that may still run has the volume. Of an unnamed
// one that is so as long as its service mounts nothing else in its place.
func (u *volumeUses) wanted(v *Volume) bool {
	if u.View == nil || u.declared[v.Engine] != (declaration{}) {
		return true
	}
	for d := range u.View.Deployments[v.Deployment].revisions() {
		if s := d.Service(v.Service); v.Unnamed() && s != nil && !v.CoveredBy(s) {
			return true
		}
	}
	return false
}

// VolumeStatuses says of each volume whose it is, who uses it, and what to do, sorted by
// name and node.
func VolumeStatuses(in VolumeInput) []VolumeStatus {
	return newVolumeUses(in).statuses()
}

func (u *volumeUses) statuses() []VolumeStatus {
	copies := newVolumeCopies(u)
	out := []VolumeStatus{}
	for _, v := range u.all {
		key := VolumeKey(v.Node, v.Engine)
		if copies.abandoned(&v) && len(u.users[key]) == 0 {
			continue
		}
		s := VolumeStatus{
			Node: v.Node, Engine: v.Engine, Deployment: v.Deployment, Name: v.Name, Service: v.Service, Slot: v.Slot, Path: v.Target,
			State: v.State, GivenUp: hashText(v.GivenUp), Since: v.Since, UsedBy: emptyNotNil(u.users[key]),
		}
		if !v.GivenUp.IsZero() { // the slot has begun with another one
			s.UsedBy = []string{}
		}
		if s.Deployment == "" { // somebody made it by hand
			s.Deployment, s.Name = u.declared[v.Engine].deployment, u.declared[v.Engine].name
		}
		if v.Size > 0 {
			s.Size = &v.Size
		}
		if v.FailingOver() && v.State == VolumeSuperseded {
			s.State = VolumeHeld // how a log before FormatLineage records a failover in progress
		}
		if !v.Restored.IsZero() && !v.FailingOver() && v.State != VolumePlanned {
			s.RestoredFrom = &v.Restored
		}
		if v.Follows() {
			s.CopiedFrom, s.Copied = v.Source, &v.Copied
		}
		used := v.UsedAt
		if ended := u.ended[key]; ended.After(used) {
			used = ended
		}
		if !used.IsZero() {
			s.UsedAt = &used
		}
		s.Orphan = !u.wanted(&v) && len(s.UsedBy) == 0 && !v.IsCopy()
		s.Origin, s.Parent, s.AsOf, s.Written = v.Origin, v.Parent, known(v.AsOf), v.Written
		s.Live, s.Removable = copies.live(&v, len(s.UsedBy) > 0), copies.removable(&v)
		s.Reason = copies.reason(&v, &s)
		out = append(out, s)
	}
	slices.SortStableFunc(out, func(a, b VolumeStatus) int {
		return cmp.Or(cmp.Compare(a.Engine, b.Engine), cmp.Compare(a.Node, b.Node))
	})
	return out
}

// GiveUpAdvice says how the data of a volume is given up.
func (v *Volume) GiveUpAdvice() string {
	return "give it up by a commit of a root signer with the trailer " + v.giveUpTrailer()
}

func (v *Volume) giveUpTrailer() string {
	return fmt.Sprintf(`"Give-Up: %s"`, signing.GiveUp{Node: v.Node, Volume: v.Engine})
}

// bound lists what services wait for when a node is away: the volumes that it holds and
// that somebody uses or declares.
func (u *volumeUses) bound(node string) []Volume {
	var out []Volume
	for _, v := range u.all {
		if v.Node == node && v.Binds() && (len(u.users[VolumeKey(v.Node, v.Engine)]) > 0 || u.wanted(&v)) {
			out = append(out, v)
		}
	}
	return out
}

// leftText says what becomes of who uses the volumes of a node that goes; "" when it
// has none.
func leftText(volumes []Volume) string {
	if len(volumes) == 0 {
		return ""
	}
	names := make([]string, len(volumes))
	for i := range volumes {
		names[i] = volumes[i].Engine
	}
	trailer := volumes[0].giveUpTrailer()
	if len(names) == 1 {
		return fmt.Sprintf("what uses its volume %s waits until x-jaco-home names another node that has the data, "+
			"or a commit of a root signer gives it up with the trailer %s", names[0], trailer)
	}
	return fmt.Sprintf("what uses its volumes %s waits until x-jaco-home names another node that has the data, "+
		"or a commit of a root signer gives them up with a trailer for each, like %s", some(names), trailer)
}
