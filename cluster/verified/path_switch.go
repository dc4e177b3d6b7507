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
	// Claim is the claim of the revision. An earlier check of Path may be out of date.
	Claim uint64
}

// PossiblePathSwitches lists the switches for which the DataGate may need a node's check. It assumes that each new service
// continues each removed service.
func (v *View) PossiblePathSwitches(statuses []cluster.DeploymentStatus, records []cluster.HostPath) (all []PathSwitch) {
	finder := newSwitchFinder(v, statuses, records)
	for _, name := range finder.open {
		all = append(all, finder.switchesOf(v.Deployments[name], func(*desired.Service, cluster.ServiceKey, string) bool { return true })...)
	}
	return all
}

// pathMatcher reports whether the new service s may need the data that a removed service has in a host path.
type pathMatcher func(s *desired.Service, old cluster.ServiceKey, path string) bool

// switchFinder compares revisions with the records of host paths.
type switchFinder struct {
	view     *View
	records  []cluster.HostPath
	statuses map[string]*cluster.DeploymentStatus
	open     []string // the deployments that have not converged, sorted
}

func newSwitchFinder(v *View, statuses []cluster.DeploymentStatus, records []cluster.HostPath) *switchFinder {
	f := &switchFinder{view: v, records: records}
	if len(records) == 0 {
		return f
	}
	f.statuses = make(map[string]*cluster.DeploymentStatus, len(statuses))
	for i := range statuses {
		f.statuses[statuses[i].Name] = &statuses[i]
	}
	for name, a := range v.Deployments {
		if a.Desired != nil && !f.hasConverged(a) {
			f.open = append(f.open, name)
		}
	}
	slices.Sort(f.open)
	return f
}

func (f *switchFinder) hasConverged(a *Accepted) bool {
	status := f.statuses[a.Name]
	return status != nil && status.Converged == a.Revision
}

// switchesOf returns the switches of a revision, sorted by service.
func (f *switchFinder) switchesOf(a *Accepted, matches pathMatcher) (found []PathSwitch) {
	if f.hasConverged(a) {
		return nil
	}
	var converged *Accepted
	if status := f.statuses[a.Name]; status != nil {
		converged = a.Find(status.Converged)
	}
	var running *desired.Deployment
	if converged != nil {
		running = converged.Desired
	}
	for i := range a.Desired.Services {
		s := &a.Desired.Services[i]
		next := pathWriter{
			key:   cluster.ServiceKey{Deployment: a.Name, Service: s.Name},
			named: NamedNode(a.Desired, s),
			paths: writtenPaths(a.Desired, s, &f.view.Cluster),
			mayNeed: func(old cluster.ServiceKey, path string) bool {
				if f.view.HasService(old) {
					return false
				}
				if isStopped(running, s.Name) { // it may have got its name while it was stopped
					return old.Deployment == a.Name
				}
				return !hasService(running, s.Name) && matches(s, old, path)
			},
		}
		if !isPlaced(s) || len(next.paths) == 0 {
			continue
		}
		for k := range f.records {
			from := &f.records[k]
			if !from.MayHaveData() || !f.view.Cluster.MayHoldData(from.Path) {
				continue
			}
			node := cmp.Or(next.named, from.Node)
			if next.named == "" && !s.Placement.Allows(node, f.view.Cluster.Nodes[node].Labels) {
				node = ""
			}
			replacements := f.replacements(from, next, converged)
			for _, target := range slices.Sorted(maps.Keys(next.paths)) {
				path := next.paths[target]
				writer, replaces := replacements[path]
				target = cmp.Or(writer.Writer.Target, target)
				if replaces && !f.record(node, path).MayHaveDataOf(next.key) && !leavesOnRequest(running, s, target) {
					found = append(found, PathSwitch{ServiceKey: next.key, From: from, Writer: writer, Path: path, Target: target, Node: node, Claim: a.Claim})
				}
			}
		}
	}
	slices.SortStableFunc(found, func(x, y PathSwitch) int {
		return cmp.Or(cmp.Compare(x.Service, y.Service), cmp.Compare(x.Path, y.Path), cmp.Compare(x.From.Key(), y.From.Key()))
	})
	return found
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
	key     cluster.ServiceKey
	mayNeed func(old cluster.ServiceKey, path string) bool // see pathMatcher
	named   string                                         // the node that the revision names, or ""
	paths   map[string]string                              // the host paths, by their place in the container
}

// replacements returns the paths that the service next would use instead of the data in from, each with the writer that the
// service continues. The last converged revision may be nil.
func (f *switchFinder) replacements(from *cluster.HostPath, next pathWriter, converged *Accepted) map[string]cluster.PathWriter {
	paths, found := slices.Collect(maps.Values(next.paths)), map[string]cluster.PathWriter{}
	if slices.Contains(paths, from.Path) && next.named != "" && next.named != from.Node && f.continues(from, next) {
		found[from.Path] = cluster.PathWriter{ServiceKey: next.key}
	}
	for _, w := range from.Writers {
		if w.ServiceKey != next.key && !next.mayNeed(w.ServiceKey, from.Path) {
			continue
		}
		var targets []string
		if w.Deployment == next.key.Deployment {
			targets = f.lastTargets(converged, w.Service, from.Path)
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
		if replaced || f.view.WritesPath(from.Path) {
			continue
		}
		for _, path := range paths { // any path that is new to the service may be the replacement
			if !f.hasWritten(next.key, path) {
				found[path] = w
			}
		}
	}
	return found
}

// lastTargets returns the places in the container at which a service last wrote to a path, in revision a or before.
func (f *switchFinder) lastTargets(a *Accepted, service, path string) (targets []string) {
	for d := range a.Revisions() {
		for target, source := range writtenPaths(d, d.Service(service), &f.view.Cluster) {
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
func (f *switchFinder) continues(from *cluster.HostPath, next pathWriter) bool {
	stillWrites := func(w cluster.PathWriter) bool {
		a := f.view.Deployments[w.Deployment]
		return a != nil && a.Desired != nil && !a.Leaving &&
			slices.Contains(a.Desired.HostPaths(a.Desired.Service(w.Service), &f.view.Cluster), desired.HostPath{Path: from.Path})
	}
	return from.IsWrittenBy(next.key) || !f.hasWritten(next.key, from.Path) && !slices.ContainsFunc(from.Writers, stillWrites)
}

// hasWritten reports whether a service has been placed with write access to a path on any node.
func (f *switchFinder) hasWritten(key cluster.ServiceKey, path string) bool {
	return slices.ContainsFunc(f.records, func(h cluster.HostPath) bool { return h.Path == path && h.IsWrittenBy(key) })
}

// record returns the record of a path on a node, or an empty record.
func (f *switchFinder) record(node, path string) *cluster.HostPath {
	if i := slices.IndexFunc(f.records, func(h cluster.HostPath) bool { return h.Node == node && h.Path == path }); i >= 0 {
		return &f.records[i]
	}
	return &cluster.HostPath{}
}

// WritesPath reports whether any service of the branch has a writable mount of exactly the given host path.
func (v *View) WritesPath(path string) bool {
	for _, a := range v.Deployments {
		for i := 0; a.Desired != nil && !a.Leaving && i < len(a.Desired.Services); i++ {
			if slices.Contains(a.Desired.HostPaths(&a.Desired.Services[i], &v.Cluster), desired.HostPath{Path: path}) {
				return true
			}
		}
	}
	return false
}

// writtenPaths returns the host paths that a service writes to, by their place in the container. The service may be nil.
func writtenPaths(d *desired.Deployment, s *desired.Service, c *desired.Cluster) map[string]string {
	if len(d.HostPaths(s, c)) == 0 {
		return nil
	}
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

// PathsInPlaceOfVolumes returns the host paths to which the newest revision a may switch a service from a volume.
// These are its new paths, if the last converged revision has volumes. The receiver may be nil.
func (a *Accepted) PathsInPlaceOfVolumes(status cluster.DeploymentStatus, c *desired.Cluster) (paths []string) {
	converged := a.Find(status.Converged)
	if converged == nil || converged == a || len(converged.Desired.Volumes) == 0 {
		return nil
	}
	for i := 0; a.Desired != nil && i < len(a.Desired.Services); i++ {
		for _, path := range writtenPaths(a.Desired, &a.Desired.Services[i], c) {
			if !converged.writes(Storage{HostPath: path}) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}
