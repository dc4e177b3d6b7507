package dryrun

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// HiddenWrites describes data that services can read now, but not after the change, because they
// stop using a volume copy. The data stays in that copy, unless the plan also prunes the copy.
type HiddenWrites struct {
	Deployment string `json:"deployment"`
	Volume     string `json:"volume"` // "" for an unnamed volume
	Engine     string `json:"engine"`
	Node       string `json:"node"`
	// Since is a cutoff: writes made to the copy after this time are hidden. Null means that any
	// write to the copy may be hidden.
	Since *time.Time `json:"since"`
}

// liveCopies returns the volume copies that services use, by cluster.VolumeKey. These are the
// copies that jaco status volumes shows as live.
func liveCopies(in scheduler.Input) map[string]cluster.Volume {
	records := volumesByKey(in.Volumes)
	live := map[string]cluster.Volume{}
	for _, s := range volumeStatuses(in) {
		if key := cluster.VolumeKey(s.Node, s.Engine); s.Live && records[key].DockerName != "" {
			live[key] = records[key]
		}
	}
	return live
}

// hiddenWrites adds the volume copies that services stop using to the plan, by comparing the copies
// in use before and after the change. The map settled holds the copies that are in use once the
// changes that are already accepted have taken effect.
func (p *planner) hiddenWrites(view *verified.View, settled map[string]cluster.Volume, w *simulation) {
	end := w.input(view)
	before, after := maps.Clone(settled), liveCopies(end)
	// A rollout that has to wait leaves an old replica on its volume copy. That is temporary, so
	// the copy is treated as no longer in use.
	inForce := view.InForce(end.Deployments)
	maps.DeleteFunc(after, func(_ string, v cluster.Volume) bool {
		_, changed := p.changed[v.Deployment]
		return changed && !v.Unnamed() && !declaresEngine(inForce, v.DockerName)
	})
	// The change may take effect before a restore or failover in progress has finished.
	current := liveCopies(*p.State)
	maps.Copy(current, p.copiesBeingReplaced())
	maps.Copy(current, p.survivors(after))
	for key, v := range current {
		if _, changed := p.changed[v.Deployment]; changed {
			before[key] = v
		}
	}
	records := volumesByKey(end.Volumes)
	replaced := replacedCopies(*p.State, end)
	maps.DeleteFunc(replaced, func(_ string, v cluster.Volume) bool { // an earlier commit's restore
		_, changed := p.changed[v.Deployment]
		return !changed && p.accepted(v.Deployment) != nil
	})
	maps.Copy(before, replaced)
	for _, key := range slices.Sorted(maps.Keys(before)) {
		old := before[key]
		if _, stays := after[key]; stays || w.moved[key] && slices.ContainsFunc(slices.Collect(maps.Values(after)), func(v cluster.Volume) bool {
			return v.DockerName == old.DockerName && v.Branch == records[key].Branch
		}) {
			continue
		}
		next := successor(&old, after)
		if next != nil && !old.Written && old.Origin == cluster.OriginMove && old.Parent == cluster.VolumeKey(next.Node, next.DockerName) {
			continue // the service returns to the source of a move before anything was written
		}
		hidden := HiddenWrites{Deployment: old.Deployment, Volume: old.Name, Engine: old.DockerName, Node: old.Node, Since: p.divergence(view, &old, next)}
		p.plan.HiddenWrites = append(p.plan.HiddenWrites, hidden)
		if _, isReplaced := replaced[key]; p.existing(&old) != nil && (next != nil || isReplaced) { // a copy that is only planned has no writes yet
			p.plan.Warn(status.CodeDataRisk, p.describeHidden(hidden, next))
		}
	}
}

// replacedCopies returns the live copies of the volumes that are current before a change, and that other volumes
// replace. The key is the cluster.VolumeKey.
func replacedCopies(before, after scheduler.Input) map[string]cluster.Volume {
	copies, was, is := map[string]cluster.Volume{}, before.DataGate(), after.DataGate()
	for _, v := range before.Volumes {
		if was.Of(v.DockerName).State == cluster.BindingCurrent && is.Of(v.DockerName).State == cluster.BindingReplaced {
			if live := cluster.LiveCopy(before.Volumes, v.DockerName); live != nil {
				copies[cluster.VolumeKey(live.Node, live.DockerName)] = *live
			}
		}
	}
	return copies
}

// copiesBeingReplaced returns the volume copies that restores in progress are replacing, by
// cluster.VolumeKey. liveCopies omits them, because a volume has no copy in use during a restore.
func (p *planner) copiesBeingReplaced() map[string]cluster.Volume {
	copies := map[string]cluster.Volume{}
	for _, planned := range p.State.Volumes {
		if planned.State != cluster.VolumePlanned || planned.Origin != cluster.OriginBackup {
			continue
		}
		var last *cluster.Volume
		for i := range p.State.Volumes {
			v := &p.State.Volumes[i]
			if v.State == cluster.VolumePresent && desired.BaseVolume(v.DockerName) == desired.BaseVolume(planned.DockerName) &&
				(last == nil || v.UsedAt.After(last.UsedAt)) {
				last = v
			}
		}
		if last != nil {
			copies[cluster.VolumeKey(last.Node, last.DockerName)] = *last
		}
	}
	return copies
}

// survivors considers the volumes whose copy in use has gone missing and is replaced by the change.
// It returns the newest remaining copy of each of those volumes, by cluster.VolumeKey. The
// parameter after holds the copies that are in use after the change.
func (p *planner) survivors(after map[string]cluster.Volume) map[string]cluster.Volume {
	copies, inForce := map[string]cluster.Volume{}, p.State.View.InForce(p.State.Deployments)
	for i := range p.State.Volumes {
		missing := &p.State.Volumes[i]
		lost := missing.State == cluster.VolumeMissing || !p.isMember(missing.Node)
		if !lost || !missing.PinsService() || inForce == nil || !declaresEngine(inForce, missing.DockerName) {
			continue
		}
		next, v := successor(missing, after), cluster.Survivor(p.State.Volumes, missing.DockerName)
		if later := p.existing(&cluster.Volume{Node: p.State.Witness(p.State.View).LaterCopy(missing.DockerName), DockerName: missing.DockerName}); later != nil {
			v = later
		}
		if v != nil && next != nil && next.State != cluster.VolumeMissing && (next.Node != missing.Node || next.DockerName != missing.DockerName) {
			copies[cluster.VolumeKey(v.Node, v.DockerName)] = *v
		}
	}
	return copies
}

// declaresEngine reports whether a deployment in the view declares a volume with the given Docker
// volume name.
func declaresEngine(view *verified.View, engine string) bool {
	for _, a := range view.Deployments {
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Volumes, func(v desired.Volume) bool { return a.Desired.EngineVolume(v.Name) == engine }) {
			return true
		}
	}
	return false
}

// successor returns the copy in the map live that takes the place of the old copy, or nil.
func successor(old *cluster.Volume, live map[string]cluster.Volume) *cluster.Volume {
	for _, key := range slices.Sorted(maps.Keys(live)) {
		v := live[key]
		sameName := v.Deployment == old.Deployment && v.Name == old.Name && v.Name != ""
		if (v.Slot == old.Slot || old.Slot == 0) && (sameName || desired.BaseVolume(v.DockerName) == desired.BaseVolume(old.DockerName)) {
			return &v
		}
	}
	return nil
}

// existing returns the record that a copy has in the real cluster, or nil if the change creates it.
func (p *planner) existing(v *cluster.Volume) *cluster.Volume {
	i := slices.IndexFunc(p.State.Volumes, func(o cluster.Volume) bool {
		return o.Node == v.Node && o.DockerName == v.DockerName && o.State != cluster.VolumePlanned
	})
	if i < 0 {
		return nil
	}
	return &p.State.Volumes[i]
}

// divergence returns the time up to which the next copy is known to contain the writes of the old
// copy, or nil.
func (p *planner) divergence(view *verified.View, old, next *cluster.Volume) *time.Time {
	if next == nil {
		return nil
	}
	was := p.existing(next)
	if was == nil {
		v := declaredIn(view, next.Deployment, next.Name)
		if v == nil || !v.Restores() || v.Restore.Volume != "" || isUnlisted(p.State.Witness(view), next.Deployment, v) {
			return nil
		}
		_, chosen, err := p.chooseBackup(view, next.Deployment, v)
		predatesBranches := chosen.Cluster == "" && chosen.Branch == 0 && old.Origin == "" // release 0.2
		if err != nil || !chosen.RelationTo(old).InHistory() && !predatesBranches {
			return nil
		}
		return &chosen.At
	}
	isMovedFrom := old.Origin == cluster.OriginMove && old.Parent == cluster.VolumeKey(was.Node, was.DockerName)
	if isMovedFrom && old.Branch == was.Branch && !old.AsOf.IsZero() {
		return &old.AsOf
	}
	// Check whether the change returns to a copy from whose backup the old copy descends.
	record := view.BackupsOf(p.State.Backups, cluster.DataName{Deployment: next.Deployment, Volume: next.Name})
	for _, e := range record.Entries {
		// The source of an earlier move has the same branch ID as the backup, but lacks the writes
		// since that move.
		movedBefore := was.State == cluster.VolumeSuperseded && was.Since.Before(e.At)
		mayHaveMoved := p.State.Era.Recovered && e.At.Before(p.State.Era.Since) // a recovery can lose the record of a move
		isShared := e.RelationTo(old) == cluster.RelationAncestor && e.RelationTo(was).InHistory()
		if isShared && !movedBefore && !mayHaveMoved {
			return &e.At
		}
	}
	return nil
}

// describeHidden returns the warning for a service that switches to another copy. The parameter next is that copy,
// or nil if it is not known.
func (p *planner) describeHidden(h HiddenWrites, next *cluster.Volume) string {
	which := "writes that exist only in"
	if h.Since != nil {
		which = "writes made since " + h.Since.UTC().Format(time.RFC3339) + " to"
	}
	name := p.displayName(h.Deployment) + "/" + cmp.Or(h.Volume, "(unnamed)")
	if next != nil {
		name = p.displayName(next.Deployment) + "/" + next.Name
	}
	text := fmt.Sprintf("%s: %s %s on node %s will no longer be visible; that copy is %s", name, which, h.Engine, h.Node, fateOf(p.plan.Volumes, h.Engine))
	if i := slices.IndexFunc(p.State.Nodes, func(n cluster.Node) bool { return n.Name == h.Node }); i >= 0 && !p.State.Nodes[i].State.Alive() {
		text += fmt.Sprintf(". Node %s is unreachable and may still serve that copy, also after a reboot; keep clients away from it until it is Ready", h.Node)
	}
	if next == nil {
		return text
	}
	if was := p.existing(next); was != nil {
		text += fmt.Sprintf(". Nothing is restored or copied: the service starts on the existing volume %s on node %s", was.DockerName, was.Node)
		if !was.UsedAt.IsZero() {
			text += fmt.Sprintf(", last used %s ago", p.Now.Sub(was.UsedAt).Round(time.Second))
		}
	}
	return text
}

// fateOf returns whether a Docker volume is "kept" or "deleted", according to the volumes of a plan.
func fateOf(planned []Volume, engine string) string {
	if slices.ContainsFunc(planned, func(v Volume) bool { return v.Engine == engine && v.Action == VolumePrune }) {
		return "deleted"
	}
	return "kept"
}

// afterReturns moves the replicas of the changed deployments to the nodes whose copies x-jaco-home selects. The simulation
// leaves a replica in place while that node is not Ready, but the replica moves without another commit.
func (p *planner) afterReturns(running map[slot]cluster.Replica) map[slot]cluster.Replica {
	for at, r := range running {
		d := p.next[at.Deployment]
		if d == nil || d.Service(at.Service) == nil {
			continue
		}
		for _, u := range verified.VolumesOf(d, d.Service(at.Service)) {
			namesOtherNode := u.Home != "" && u.Home != r.Node
			if namesOtherNode && p.isMember(u.Home) && p.hasCopy(u.Home, u.DockerName) {
				r.ID, r.Node = "", u.Home
				running[at] = r
			}
		}
	}
	return running
}
