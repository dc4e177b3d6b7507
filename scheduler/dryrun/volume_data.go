package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// VolumeCopy describes one node's copy of a volume.
type VolumeCopy struct {
	Node   string     `json:"node"`
	Size   *int64     `json:"size"`    // bytes at the last measurement; null if not measured yet
	UsedAt *time.Time `json:"used_at"` // when a replica last started or stopped using it; null if unknown
	UsedBy []string   `json:"used_by"` // the replicas that use it now
}

// String formats the copy for display.
func (d VolumeCopy) String() string {
	var parts []string
	if d.Size != nil {
		parts = append(parts, display.VolumeSize(*d.Size))
	}
	switch {
	case len(d.UsedBy) > 0:
		parts = append(parts, "in use")
	case d.UsedAt != nil:
		parts = append(parts, "last used "+d.UsedAt.UTC().Format(time.DateTime))
	}
	if len(parts) == 0 {
		return d.Node
	}
	return fmt.Sprintf("%s (%s)", d.Node, strings.Join(parts, ", "))
}

// copiesOf returns the volume copies that hold data, are on a member, have not been given up, and
// match the filter function.
func copiesOf(volumes []status.Volume, qualifies func(*status.Volume) bool) []VolumeCopy {
	sets := []VolumeCopy{}
	for i := range volumes {
		if v := &volumes[i]; v.State == cluster.VolumePresent && v.GivenUp == "" && !v.NodeLeft && qualifies(v) {
			sets = append(sets, VolumeCopy{Node: v.Node, Size: v.Size, UsedAt: v.UsedAt, UsedBy: v.UsedBy})
		}
	}
	return sets
}

// addVolumeData adds the existing copies to each volume in the plan. It also adds two kinds of
// volumes: unnamed volumes that the change orphans, and volumes whose node the change removes.
func (p *planner) addVolumeData(next *verified.View) {
	now := volumeStatuses(*p.State)
	for _, v := range p.State.View.Prune { // deletions of earlier commits, which wait until their deployment converges
		_, changed := p.changed[v.Deployment]
		if changed && p.holdsData(v.DockerName) && !declaresEngine(next, v.DockerName) {
			p.plan.Volumes = append(p.plan.Volumes, Volume{
				Deployment: v.Deployment, Environment: p.environmentOf(v.Deployment), Name: v.Volume, Engine: v.DockerName, Action: VolumePrune,
			})
		}
	}
	for i := range p.plan.Volumes {
		v := &p.plan.Volumes[i]
		v.Unchecked = p.unchecked[v.Engine]
		v.Data = copiesOf(now, func(s *status.Volume) bool { return s.Engine == v.Engine && !slices.Contains(v.Unchecked, s.Node) })
	}
	declared := len(p.plan.Volumes)
	before, after := p.orphans(p.State.View), p.orphans(next)
	for i := range now {
		v := &now[i]
		key := cluster.VolumeKey(v.Node, v.Engine)
		var action VolumeAction
		switch {
		case v.Path != "" && next.IsOfClosedPreview(v.Engine):
			action = VolumePrune
		case v.Path != "" && after[key] && !before[key]:
			if slices.ContainsFunc(p.plan.Volumes[:declared], func(o Volume) bool { return o.Engine == v.Engine }) {
				continue // a compose file has taken the volume over
			}
			action = VolumeKeep
		case !after[key] && removesNode(next, v.Node) && !removesNode(p.State.View, v.Node):
			action = VolumeLeave
		default:
			continue
		}
		if sets := copiesOf(now[i:i+1], func(*status.Volume) bool { return true }); len(sets) > 0 {
			p.plan.Volumes = append(p.plan.Volumes, Volume{Deployment: v.Deployment, Name: v.Name, Engine: v.Engine, Action: action, Data: sets})
		}
	}
}

// removesNode reports whether cluster.yaml removes a node.
func removesNode(view *verified.View, node string) bool {
	return view.Cluster.Nodes[node].Availability == desired.NodeRemoved
}

// volumeStatuses returns the rows of jaco status volumes.
func volumeStatuses(in scheduler.Input) []status.Volume {
	return diagnosis.Volumes(diagnosis.VolumeInput{
		View: in.View, Nodes: in.Nodes, Replicas: in.Replicas, Volumes: in.Volumes, Deployments: in.Deployments,
	})
}

// orphans reports, by cluster.VolumeKey, whether each volume copy is an orphan that no deployment
// declares. Only the newest revision of each deployment in the view is considered.
func (p *planner) orphans(view *verified.View) map[string]bool {
	newest := &verified.View{Deployments: map[string]*verified.Accepted{}}
	for name, a := range view.Deployments {
		newest.Deployments[name] = &verified.Accepted{Name: name, Desired: a.Desired}
	}
	out := map[string]bool{}
	for _, v := range diagnosis.Volumes(diagnosis.VolumeInput{View: newest, Volumes: p.State.Volumes}) {
		out[cluster.VolumeKey(v.Node, v.Engine)] = v.Orphan
	}
	return out
}

// emptyVolumes warns about each volume that starts empty although the user may have meant existing
// data. That data is either a copy of the volume on another node, or an orphan with the same name.
func (p *planner) emptyVolumes(next *verified.View, before, after map[string]cluster.Volume) {
	now := volumeStatuses(*p.State)
	for _, key := range slices.Sorted(maps.Keys(after)) {
		v := after[key]
		if _, known := before[key]; known || v.Name == "" || v.IsCopy() || v.Generation > 0 && v.HasData {
			continue
		}
		place := fmt.Sprintf("%s/%s: volume %s will start empty on node %s", p.displayName(v.Deployment), v.Service, v.Name, v.Node)
		if sets := copiesOf(now, func(s *status.Volume) bool { return s.Engine == v.DockerName }); len(sets) > 0 {
			p.plan.Warnf(status.CodeDataRisk, "%s, although it has data on %s", place, joinCopies(sets))
			continue
		}
		if explicitlyEmpty(next, &v) {
			continue
		}
		if old := p.formerData(next, &v); old != nil {
			sets := copiesOf(now, func(s *status.Volume) bool { return s.Engine == old.DockerName })
			p.plan.Warnf(status.CodeDataRisk, "%s, although %s on %s has data that no deployment declares; "+
				"to use that data, write `%s` %s",
				place, old.DockerName, joinCopies(sets), next.TakeOverLine(v.Deployment, old.DockerName), next.VolumePlace(v.Deployment, v.Name))
		}
	}
}

// formerData returns the data of a deployment that was removed too long ago for the verified.DataGate to hold the new
// volume v, or nil. Of the copies with v's name, mount path and environment whose writer matches, it is the most recently used copy.
func (p *planner) formerData(next *verified.View, v *cluster.Volume) (last *cluster.Volume) {
	a := next.Deployments[v.Deployment]
	if a == nil {
		return nil
	}
	_, own := signing.SplitUnitName(p.Environments, v.Deployment)
	after := *p.State
	after.View = next
	gate := after.DataGate()
	for i := range p.State.Volumes {
		o := &p.State.Volumes[i]
		_, environment := signing.SplitUnitName(p.Environments, o.Deployment)
		hasPath := o.Path == v.Path || o.Path == "" || v.Path == ""
		isSameMount := environment == own && o.Name == v.Name && hasPath
		looksAlike := isSameMount && gate.MayNeed(a.Desired, v.Service, o.DockerName)
		isUsable := o.State == cluster.VolumePresent && o.GivenUp.IsZero() && p.isMember(o.Node) && gate.Of(o.DockerName).State != cluster.BindingReplaced
		isUnused := next.Deployments[o.Deployment] == nil && !gate.HasSuccessor(o.DockerName)
		if looksAlike && isUsable && isUnused && (last == nil || o.UsedAt.After(last.UsedAt)) {
			last = o
		}
	}
	return last
}

// isMember reports whether a node is in the cluster.
func (p *planner) isMember(node string) bool {
	return slices.ContainsFunc(p.State.Nodes, func(n cluster.Node) bool { return n.Name == node })
}

// explicitlyEmpty reports whether the compose file explicitly starts a volume empty, from a
// backup or from a host path.
func explicitlyEmpty(view *verified.View, v *cluster.Volume) bool {
	a := view.Deployments[v.Deployment]
	return a != nil && a.Desired != nil && slices.ContainsFunc(a.Desired.Volumes, func(d desired.Volume) bool {
		return d.Name == v.Name && (d.From == desired.FromNothing || d.Restores() || d.CopiesPath() || a.Desired.BoundPath(d.Name) != "")
	})
}

// movedVolumes adds the volumes that move to another node to the plan. The maps are keyed by
// VolumeKey, and sources holds the copies that a move has read completely.
func (p *planner) movedVolumes(before, after map[string]cluster.Volume, sources map[string]bool) {
	now := volumeStatuses(*p.State)
	for _, key := range slices.Sorted(maps.Keys(before)) {
		old := before[key]
		if !old.PinsService() || !sources[key] {
			continue
		}
		moved := Volume{
			Deployment: old.Deployment, Name: old.Name, Engine: old.DockerName, Action: VolumeMove,
			Data: copiesOf(now, func(s *status.Volume) bool { return s.Engine == old.DockerName && s.Node == old.Node }),
		}
		if live := cluster.LiveCopy(slices.Collect(maps.Values(after)), old.DockerName); live != nil {
			moved.To = live.Node
		}
		p.plan.Volumes = slices.DeleteFunc(p.plan.Volumes, func(v Volume) bool { return v.Engine == old.DockerName && v.Action == VolumeUse })
		p.plan.Volumes = append(p.plan.Volumes, moved)
	}
}

func joinCopies(sets []VolumeCopy) string {
	texts := make([]string, len(sets))
	for i := range sets {
		texts[i] = sets[i].String()
	}
	return strings.Join(texts, ", ")
}

// separateData warns about services whose replicas will keep their own data although the change sets x-jaco-shared.
func (p *planner) separateData(name string, before, after *desired.Deployment) {
	if after == nil || p.State == nil {
		return
	}
	for i := range after.Services {
		s, was := &after.Services[i], (*desired.Service)(nil)
		if before != nil {
			was = before.Service(s.Name)
		}
		if text := verified.UnmergedData(after, s, p.State.Replicas); text != "" && verified.UnmergedData(before, was, p.State.Replicas) == "" {
			p.plan.Warn(status.CodeDataRisk, name+"/"+s.Name+": "+text)
		}
	}
}
