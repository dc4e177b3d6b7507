package preview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// hostPathWarnings returns the effects of a change on the data in host paths. The parameters are the
// simulated cluster before and after the change, and simulation.filled.
func hostPathWarnings(before, after scheduler.Input, filled map[string]bool) []string {
	inForce := after
	inForce.View = after.View.InForce(after.Deployments)
	after.View = after.View.WithoutPathHolds(scheduler.PathHolds(inForce))
	old, next := status.PathMounts(before.View, before.Replicas), status.PathMounts(after.View, after.Replicas)
	detected := cluster.DetectedPaths(after.HostPaths, after.Nodes)
	warnings := map[string]bool{}
	data := slices.DeleteFunc(slices.Clone(before.HostPaths), func(h cluster.HostPath) bool {
		return len(h.Writers) == 0 || detected[h.Path] != "" || !after.View.Cluster.MayHoldData(h.Path)
	})
	for _, m := range slices.Concat(next, idleMounts(before.View, after)) {
		if from, saw := leftNode(m, old, data); from != "" {
			verb := "will not see"
			if saw {
				verb = "will no longer see"
			}
			warnings[fmt.Sprintf("%s/%s will run on node %s, and %s the data in host path %s on node %s; %s",
				m.Service.Deployment, m.Service.Service, m.Node, verb, m.Path, from, newPathAdvice(m.Path, []string{m.Node}, filled))] = true
		}
	}
	for _, a := range after.View.Deployments {
		for _, text := range slices.Concat(uncheckedPaths(a, before, &after.View.Cluster), replacedMounts(a, before, after.View, data, filled)) {
			warnings[text] = true
		}
	}
	for _, h := range data {
		if removesNode(after.View, h.Node) && !removesNode(before.View, h.Node) {
			warnings[fmt.Sprintf("host path %s stays on removed node %s; JACO does not copy host paths, so copy the data before you erase the machine",
				h.Path, h.Node)] = true
		}
	}
	earlier := status.SplitPathWarnings(before.View, old, detected)
	for _, text := range status.SplitPathWarnings(after.View, next, detected) {
		if !slices.Contains(earlier, text) {
			warnings[text] = true
		}
	}
	return slices.Sorted(maps.Keys(warnings))
}

// newPathAdvice returns the end of a warning about a service that starts on another host path, on one of the nodes. It
// does not advise a copy if that would overwrite content.
func newPathAdvice(path string, nodes []string, filled map[string]bool) string {
	if i := slices.IndexFunc(nodes, func(node string) bool { return filled[node+path] }); i >= 0 {
		return fmt.Sprintf("it will use the content that %s has on node %s, which JACO does not compare with that data", path, nodes[i])
	}
	return "JACO does not copy host paths, so copy any data that it needs first"
}

// idleMounts returns the future mounts of the services that have no running replica, such as scheduled
// jobs, and for which the change names a new node.
func idleMounts(before *verified.View, after scheduler.Input) []status.PathMount {
	var mounts []status.PathMount
	for name, a := range after.View.Deployments {
		if a.Desired == nil || a.Claim <= before.Claim {
			continue
		}
		for i := range a.Desired.Services {
			s := &a.Desired.Services[i]
			node := cluster.NamedNode(s)
			runs := func(r cluster.Replica) bool { return r.Deployment == name && r.Service == s.Name && !r.Phase.Final() }
			if node == "" || slices.ContainsFunc(after.Replicas, runs) {
				continue
			}
			if old := before.Deployments[name]; old != nil && old.Desired != nil {
				if was := old.Desired.Service(s.Name); was != nil && cluster.NamedNode(was) == node {
					continue
				}
			}
			for _, p := range a.Desired.HostPaths(s, &after.View.Cluster) {
				mounts = append(mounts, status.PathMount{HostPath: p, Node: node, Service: cluster.ServiceKey{Deployment: name, Service: s.Name}, Slot: 1})
			}
		}
	}
	return mounts
}

// leftNode returns the node that has the data of a mount before the change, if the mount is on another
// node after the change. Otherwise it returns "". The second result is true if the slot has used that data.
func leftNode(m status.PathMount, old []status.PathMount, data []cluster.HostPath) (node string, saw bool) {
	var own, others []string
	for _, h := range data {
		mounted := func(o status.PathMount) bool {
			return o.Service == m.Service && o.Slot == m.Slot && o.Path == m.Path && o.Node == h.Node
		}
		wrote := func(w cluster.PathWriter) bool { return w.ServiceKey == m.Service && w.Slot == m.Slot }
		switch {
		case !desired.PathsOverlap(h.Path, m.Path):
		case slices.ContainsFunc(h.Writers, wrote) || slices.ContainsFunc(old, mounted):
			own = append(own, h.Node)
		default:
			others = append(others, h.Node)
		}
	}
	if saw = len(own) > 0; !saw {
		own = others
	}
	if len(own) == 0 || slices.Contains(own, m.Node) || slices.Contains(old, m) {
		return "", false
	}
	return slices.Min(own), saw
}

// uncheckedPaths returns a warning for each path of a new revision that no service has written to yet.
// The nodes check such a path only after the push, so the simulation cannot know its node.
func uncheckedPaths(a *verified.Accepted, before scheduler.Input, settings *desired.Cluster) []string {
	if a.Desired == nil || a.Claim <= before.View.Claim || before.Format < cluster.FormatRelease4 {
		return nil
	}
	var warnings []string
	for i := range a.Desired.Services {
		s := &a.Desired.Services[i]
		for _, p := range a.Desired.HostPaths(s, settings) {
			written := slices.ContainsFunc(before.HostPaths, func(h cluster.HostPath) bool { return h.Path == p.Path && len(h.Writers) > 0 })
			if !p.ReadOnly && !written && cluster.NamedNode(s) == "" {
				warnings = append(warnings, fmt.Sprintf("%s/%s: host path %s was not checked on the nodes, so the service's node may differ from this plan; "+
					"it starts where the path has content, and waits for a node.hostname constraint if several nodes have content", a.Name, s.Name, p.Path))
			}
		}
	}
	return warnings
}

// replacedMounts returns a warning for each mount of a new revision that hides the data in a host path, and for each
// host path that hides other data. The parameter data lists the host paths that services have written to.
func replacedMounts(a *verified.Accepted, before scheduler.Input, after *verified.View, data []cluster.HostPath, filled map[string]bool) (warnings []string) {
	if a.Desired == nil || a.Claim <= before.View.Claim {
		return nil
	}
	var nodes []string
	for i := range before.Nodes {
		nodes = append(nodes, before.Nodes[i].Name)
	}
	for name, old := range before.View.Deployments {
		renamed := after.Deployments[name] == nil && before.View.Deployments[a.Name] == nil
		if old.Desired == nil || name != a.Name && !renamed {
			continue
		}
		for i := range a.Desired.Services {
			s := &a.Desired.Services[i]
			var mounts []desired.Mount
			for _, was := range verified.Predecessors(old.Desired, a.Desired, s) {
				mounts = append(mounts, was.Container.Mounts...)
			}
			for _, from := range mounts {
				// Only the mounts of host paths have a Source, so this ignores a switch between volumes.
				at := slices.IndexFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Target == from.Target && m.Source != from.Source })
				if at < 0 || keepsPathData(old.Desired, &from, a.Desired, &s.Container.Mounts[at]) {
					continue
				}
				if what, to := dataIn(from, old.Desired, before.Volumes, data), &s.Container.Mounts[at]; what != "" && (!renamed || !isStillMounted(after, old.Desired, from)) {
					warnings = append(warnings, fmt.Sprintf("%s/%s will no longer see the data in %s at %s; %s (docs/data/host-paths.md)",
						a.Name, s.Name, what, from.Target, cmp.Or(conversionAdvice(a.Desired, &from, to, before.Volumes), newPathAdvice(to.Source, nodes, filled))))
				}
			}
		}
	}
	return warnings
}

// isStillMounted reports whether a service of the view uses the host path or the volume behind a mount of d.
func isStillMounted(view *verified.View, d *desired.Deployment, m desired.Mount) bool {
	if m.Kind == desired.BindMount {
		for _, a := range view.Deployments {
			if a.Desired != nil && slices.ContainsFunc(a.Desired.Services, func(s desired.Service) bool {
				return slices.ContainsFunc(s.Container.Mounts, func(o desired.Mount) bool { return o.Source == m.Source })
			}) {
				return true
			}
		}
	}
	return m.Volume != "" && declaresEngine(view, d.EngineVolume(m.Volume))
}

// dataIn names the host path or volume behind a deployment's mount. It returns "" if that holds no data.
func dataIn(m desired.Mount, d *desired.Deployment, volumes []cluster.Volume, paths []cluster.HostPath) string {
	switch {
	case m.ReadOnly:
	case m.Kind == desired.BindMount && slices.ContainsFunc(paths, func(h cluster.HostPath) bool { return h.Path == m.Source }):
		return "host path " + m.Source
	case m.Kind == desired.VolumeMount && m.Volume == "":
		return "an unnamed volume"
	case m.Kind == desired.VolumeMount && cluster.LiveCopy(volumes, d.EngineVolume(m.Volume)) != nil:
		return "volume " + d.EngineVolume(m.Volume)
	}
	return ""
}
