package verified

import (
	"cmp"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// PathSwitch is a change, in a revision that has not converged, by which a service leaves a host path with content and
// starts on another directory: the same path on another node, or another path.
type PathSwitch struct {
	cluster.ServiceKey
	From   *cluster.HostPath  // the path that has the data
	Writer cluster.PathWriter // the writer of From that the service continues
	Path   string
	Target string // where the service had From.Path, or else where it mounts Path
	// Node is the node on which Path must have content. It is "" if the service names no node, and may not stay on From.Node.
	Node string
}

// pathSwitches returns the switches between host paths of a revision that has not converged, in a fixed order.
func (g *DataGate) pathSwitches(a *Accepted) (found []PathSwitch) {
	for i := range a.Desired.Services {
		s := &a.Desired.Services[i]
		next := pathWriter{
			key:      cluster.ServiceKey{Deployment: a.Name, Service: s.Name},
			revision: a,
			named:    NamedNode(a.Desired, s),
			paths:    writtenPaths(a.Desired, s, &g.view.Cluster),
		}
		if !isPlaced(s) || len(next.paths) == 0 {
			continue
		}
		for k := range g.state.HostPaths {
			from := &g.state.HostPaths[k]
			if !from.MayHaveData() || !g.view.Cluster.MayHoldData(from.Path) {
				continue
			}
			node := cmp.Or(next.named, from.Node)
			if next.named == "" && !s.Placement.Allows(node, g.view.Cluster.Nodes[node].Labels) {
				node = ""
			}
			replacements := g.replacements(from, next)
			for _, target := range slices.Sorted(maps.Keys(next.paths)) {
				path := next.paths[target]
				writer, replaces := replacements[path]
				target = cmp.Or(writer.Writer.Target, target)
				hasData := g.hostPath(node, path).MayHaveDataOf(next.key)
				if replaces && !hasData && !leavesOnRequest(g.converged(a).Desired, s, target) {
					found = append(found, PathSwitch{next.key, from, writer, path, target, node})
				}
			}
		}
	}
	return found
}

// converged returns the last converged revision before a. Its Desired is nil if there is none.
func (g *DataGate) converged(a *Accepted) *Accepted {
	return cmp.Or(a.Find(g.status(a.Name).Converged), &Accepted{})
}

// mayNeedPath reports whether the service next may need the data that another service has in a host path.
func (g *DataGate) mayNeedPath(next pathWriter, old cluster.ServiceKey, path string) bool {
	running := g.converged(next.revision).Desired
	s := next.revision.Desired.Service(next.key.Service)
	if g.view.HasService(old) {
		return false
	}
	if isStopped(running, s.Name) { // it may have got its name while it was stopped
		return old.Deployment == next.key.Deployment
	}
	return !hasService(running, s.Name) && slices.ContainsFunc(g.pathMatches(next.revision, s), func(m match) bool {
		return m.old.ServiceKey == old && (m.evidence > similar || !g.isWritten(Storage{HostPath: path}))
	})
}

// isStopped reports whether a revision, which may be nil, has a service with `replicas: 0`.
func isStopped(d *desired.Deployment, service string) bool {
	if !hasService(d, service) {
		return false
	}
	s := d.Service(service)
	return s.Mode != desired.Global && !isPlaced(s)
}

// pathWriter is a service of a new revision that writes to host paths.
type pathWriter struct {
	key      cluster.ServiceKey
	revision *Accepted
	named    string            // the node that the revision names, or ""
	paths    map[string]string // the host paths, by their place in the container
}

// replacements returns the paths that the service next would use instead of the data in from, each with the writer that the
// service continues.
func (g *DataGate) replacements(from *cluster.HostPath, next pathWriter) map[string]cluster.PathWriter {
	paths, found := slices.Collect(maps.Values(next.paths)), map[string]cluster.PathWriter{}
	changesNode := next.named != "" && next.named != from.Node
	if changesNode && slices.Contains(paths, from.Path) && g.continues(from, next) {
		found[from.Path] = cluster.PathWriter{ServiceKey: next.key}
	}
	for _, w := range from.Writers {
		if w.ServiceKey != next.key && !g.mayNeedPath(next, w.ServiceKey, from.Path) {
			continue
		}
		var targets []string
		if w.Deployment == next.key.Deployment {
			targets = g.lastTargets(g.converged(next.revision), w.Service, from.Path)
		}
		if targets == nil && w.ServiceKey != next.key {
			targets = []string{w.Writer.Target}
		}
		replaced := false
		for _, target := range targets {
			w.Writer.Target = target
			if now := next.paths[target]; now != "" && now != from.Path {
				found[now], replaced = w, true
			}
		}
		if replaced || g.isWritten(Storage{HostPath: from.Path}) {
			continue
		}
		for _, path := range paths { // any path that is new to the service may be the replacement
			if !g.HasWritten(next.key, path) {
				found[path] = w
			}
		}
	}
	return found
}

// lastTargets returns the places in the container at which a service last wrote to a path, in revision a or before.
func (g *DataGate) lastTargets(a *Accepted, service, path string) (targets []string) {
	for d := range a.Revisions() {
		for target, source := range writtenPaths(d, d.Service(service), &g.view.Cluster) {
			if source == path {
				targets = append(targets, target)
			}
		}
		if len(targets) > 0 {
			break
		}
	}
	return targets
}

// continues reports whether the data in from belongs to the service next. That is the case if the service has written
// it, or if the service is new to the path and the writers are gone, as after a rename.
func (g *DataGate) continues(from *cluster.HostPath, next pathWriter) bool {
	stillWrites := func(m DataMount) bool { return m.HostPath == from.Path && from.IsWrittenBy(m.ServiceKey) }
	isNew := !g.HasWritten(next.key, from.Path)
	return from.IsWrittenBy(next.key) || isNew && !slices.ContainsFunc(g.mounts(), stillWrites)
}

// HasWritten reports whether a service has been placed with write access to a path on any node.
func (g *DataGate) HasWritten(key cluster.ServiceKey, path string) bool {
	matches := func(h cluster.HostPath) bool { return h.Path == path && h.IsWrittenBy(key) }
	return slices.ContainsFunc(g.state.HostPaths, matches)
}

// hostPath returns the record of a path on a node, or an empty record.
func (g *DataGate) hostPath(node, path string) *cluster.HostPath {
	matches := func(h cluster.HostPath) bool { return h.Node == node && h.Path == path }
	if i := slices.IndexFunc(g.state.HostPaths, matches); i >= 0 {
		return &g.state.HostPaths[i]
	}
	return &cluster.HostPath{}
}

// WritesPath reports whether any service of the branch has a writable mount of exactly the given host path.
func (v *View) WritesPath(path string) bool {
	return slices.ContainsFunc(v.dataMounts(), func(m DataMount) bool { return m.HostPath == path })
}

// writtenPaths returns the host paths that a service writes to, by their place in the container. The service may be nil.
func writtenPaths(d *desired.Deployment, s *desired.Service, c *desired.Cluster) map[string]string {
	paths := map[string]string{}
	for _, m := range DataMounts(d, s) {
		if m.HostPath != "" && c.MayHoldData(m.HostPath) {
			paths[m.Target] = m.HostPath
		}
	}
	return paths
}

// NamedNode returns the node that a service's placement or volumes select by name, or "".
func NamedNode(d *desired.Deployment, s *desired.Service) string {
	node := cluster.NamedNode(s)
	for _, u := range VolumesOf(d, s) {
		node = cmp.Or(node, u.Home, u.Node)
	}
	return node
}
