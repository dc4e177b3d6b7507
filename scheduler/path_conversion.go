package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// pathConversions schedules the volumes that continue a host path. A volume with `x-jaco-from: PATH` is created
// on the node where the path has writers, and that node copies the path once the writers have stopped. The
// path later loses its writers, so it is never copied again.
type pathConversions struct {
	in       *Input
	nodes    *nodeSet
	services *serviceSet
	volumes  *volumeSet
	paths    *hostPaths
}

func newPathConversions(p *pass) pathConversions {
	return pathConversions{in: p.in, nodes: p.nodes, services: p.services, volumes: p.volumes, paths: p.paths}
}

// conversion is the decision about a service's volumes that copy host paths.
type conversion struct {
	node string // where the copies are made; "" if none is needed
	wait string
	// needsCommit is set if only another commit ends the wait.
	needsCommit bool
}

// convertedVolumes returns the volumes of a spec of s that are created as copies of host paths.
func convertedVolumes(s *service, spec *desired.Service) (found []*desired.Volume) {
	for _, u := range s.usesOf(spec) {
		if v := s.deploymentOf(spec).Volume(u.Name); v != nil && v.CopiesPath() {
			found = append(found, v)
		}
	}
	return found
}

// pin pins the slots of s to the node of the host paths that its volumes still have to copy, or makes them
// wait. It returns the reason if the service cannot start without another commit, and "" otherwise.
func (c pathConversions) pin(s *service) (refusal string) {
	for _, v := range convertedVolumes(s, s.fallback()) {
		decided := c.decide(s, v)
		for i := range s.slots {
			sl, why := &s.slots[i], decided.wait
			if decided.node != "" && sl.home != nil && sl.home.Node != decided.node {
				why = fmt.Sprintf("host path %s is on node %s, but volume %s is on node %s; move that volume first with `x-jaco-node: %[2]s`",
					v.FromPath(), decided.node, sl.home.DockerName, sl.home.Node)
			} else if decided.node != "" {
				sl.pin = decided.node
			}
			if why != "" && !sl.waits {
				sl.waits, sl.why = true, volumeReason(why)
			}
		}
		if decided.needsCommit {
			return decided.wait
		}
	}
	return ""
}

func (c pathConversions) decide(s *service, v *desired.Volume) conversion {
	engine, path := v.EngineName(s.key.Deployment), v.FromPath()
	copies, place := c.volumes.copies[engine], c.in.View.VolumePlace(s.key.Deployment, v.Name)
	empty := fmt.Sprintf("to start empty, write `x-jaco-from: %s` %s", desired.FromNothing, place)
	switch {
	case slices.ContainsFunc(copies, func(d *volumeCopy) bool { return d.used || d.FailingOver() }):
		return conversion{}
	case slices.ContainsFunc(copies, (*volumeCopy).binds):
		if !c.returnedToPath(s.key.Deployment, engine, path) {
			return conversion{}
		}
		return conversion{needsCommit: true, wait: fmt.Sprintf("volume %s already exists, but host path %s has been used since; "+
			"to copy the path, give the volume a new name; to use the volume's older data instead, remove x-jaco-from %s", v.Name, path, place)}
	case c.in.View.WasGivenUp(engine) || slices.ContainsFunc(copies, func(d *volumeCopy) bool { return d.State != cluster.VolumePlanned }):
		return conversion{needsCommit: true, wait: fmt.Sprintf("volume %s has lost its data, and JACO copies host path %s only once; %s", v.Name, path, empty)}
	}
	live := c.livePaths(s, path)
	if len(live) == 0 {
		return conversion{needsCommit: true, wait: fmt.Sprintf("volume %s cannot copy host path %s, because no service keeps its data there; "+
			"correct x-jaco-from, or run a service on that path first; %s", v.Name, path, empty)}
	}
	if len(live) > 1 {
		return conversion{needsCommit: true, wait: fmt.Sprintf("volume %s cannot copy host path %s, which has data on the nodes %s; choose a node with %s",
			v.Name, path, cluster.ListNames(nodesOf(live, func(*pathRecord) bool { return true })), constraintAdvice("NODE"))}
	}
	if why := c.sourceWait(s, live[0], engine, empty); why != "" {
		return conversion{wait: fmt.Sprintf("volume %s waits for host path %s on node %s: %s", v.Name, path, live[0].Node, why)}
	}
	return conversion{node: live[0].Node}
}

// livePaths returns the records of a path that have writers. It prefers the writes of s, and then the node
// that s names.
func (c pathConversions) livePaths(s *service, path string) []*pathRecord {
	live := slices.DeleteFunc(slices.Clone(c.paths.byPath[path]), func(r *pathRecord) bool { return len(r.Writers) == 0 })
	for _, preferred := range []func(*pathRecord) bool{
		func(r *pathRecord) bool { return r.hasWriter(s.key, 0) },
		func(r *pathRecord) bool { return r.Node == cluster.NamedNode(s.spec) },
	} {
		if slices.ContainsFunc(live, preferred) {
			live = slices.DeleteFunc(live, func(r *pathRecord) bool { return !preferred(r) })
		}
	}
	return live
}

// sourceWait returns why a host path cannot be copied into a Docker volume of s now, or "". The last parameter is
// the advice for starting empty.
func (c pathConversions) sourceWait(s *service, r *pathRecord, engine, empty string) string {
	switch n := c.nodes.named(r.Node); {
	case n == nil:
		return "the node is no longer a cluster member; let it join again; " + empty
	case n.state != cluster.NodeReady:
		return "the node is " + n.stateText()
	case !r.Checked(c.in.Era):
		return "the node has not checked the path yet"
	case !r.HadData():
		return "the path is empty or not mounted; " + cluster.RefillAdvice(r.Path, r.Node) + "; " + empty
	}
	if wait := c.paths.unrecordedMove([]pathEvidence{{path: r.Path, nodes: []string{r.Node}}}); wait.text != "" && cluster.NamedNode(s.spec) != r.Node {
		return wait.text
	}
	for _, o := range c.services.all {
		if !c.yieldsToCopy(o, s.key.Deployment, engine, r.Path) && c.isWriting(o, r) {
			return fmt.Sprintf("%s/%s still writes there; remove its mount or make it read-only, "+
				"and add the mount's target to x-jaco-leave-data of that service",
				c.in.View.DisplayName(o.key.Deployment), o.key.Service)
		}
	}
	return ""
}

// isWriting reports whether a service has a replica that can write to the path of a record, or will get one.
func (c pathConversions) isWriting(o *service, r *pathRecord) bool {
	if o.spec != nil && o.spec.Replicas > 0 && o.accepted.Desired.WritesPath(o.spec, r.Path) &&
		slices.ContainsFunc(c.paths.written(r.Path), func(at *pathRecord) bool { return at.Node == r.Node && at.hasWriter(o.key, 0) }) {
		return true
	}
	return slices.ContainsFunc(o.replicas, func(replica *cluster.Replica) bool {
		return active(replica) && replica.Node == r.Node && c.writesPath(replica, r.Path)
	})
}

// yieldsToCopy reports whether the old replicas of a service stop for the copy of a path into a deployment's
// Docker volume. The runs of a job with triggers finish first.
func (c pathConversions) yieldsToCopy(o *service, deployment, engine, path string) bool {
	if o.key.Deployment != deployment || o.spec == nil || o.triggered() || o.runsCommands() {
		return false
	}
	return !o.accepted.Desired.WritesPath(o.spec, path) || slices.ContainsFunc(o.usesOf(o.spec), func(u volumeUse) bool { return u.DockerName == engine })
}

// writesPath reports whether a replica's spec has write access to a host path.
func (c pathConversions) writesPath(r *cluster.Replica, path string) bool {
	s := c.services.find(r.Deployment, r.Service)
	if spec := s.specOf(r); spec != nil {
		return s.deploymentOf(spec).WritesPath(spec, path)
	}
	record := c.paths.find(r.Node, path) // the revision is gone
	return record != nil && record.hasWriter(s.key, r.Slot)
}

// mountsVolume reports whether a replica's spec mounts a Docker volume.
func mountsVolume(s *service, r *cluster.Replica, engine string) bool {
	return slices.ContainsFunc(s.usesOf(s.specOf(r)), func(u volumeUse) bool { return u.DockerName == engine })
}

// returnedToPath reports whether a deployment has written to a host path after its last use of a Docker volume,
// as after a rollback.
func (c pathConversions) returnedToPath(deployment, engine, path string) bool {
	writes := func(w cluster.PathWriter) bool { return w.Deployment == deployment }
	if !slices.ContainsFunc(c.paths.byPath[path], func(r *pathRecord) bool { return slices.ContainsFunc(r.Writers, writes) }) {
		return false
	}
	var onVolume, onPath uint64
	for _, s := range c.services.of(deployment) {
		for _, r := range s.replicas {
			if mountsVolume(s, r, engine) {
				onVolume = max(onVolume, r.CreateIndex)
			} else if c.writesPath(r, path) {
				onPath = max(onPath, r.CreateIndex)
			}
		}
	}
	return onPath >= onVolume
}

// stopBlockers stops the old replicas of s for which a copy waits, even if their own update is not due yet.
func (c pathConversions) stopBlockers(s *service, stop stopFunc) {
	for i := range s.slots {
		if sl := &s.slots[i]; sl.old != nil {
			if path := c.blocksCopy(s, sl.old); path != "" {
				stop(s, sl, sl.old, "host path "+path+" is being copied into a volume")
			}
		}
	}
}

// blocksCopy returns the host path whose copy waits for an old replica of s to stop, or "".
func (c pathConversions) blocksCopy(s *service, r *cluster.Replica) string {
	for i := range s.accepted.Desired.Volumes {
		v := &s.accepted.Desired.Volumes[i]
		if !v.CopiesPath() {
			continue
		}
		engine := v.EngineName(s.key.Deployment)
		if d := c.volumes.copyOn(engine, r.Node); d != nil && d.used && d.State == cluster.VolumePlanned && c.writesPath(r, v.FromPath()) &&
			!mountsVolume(s, r, engine) && c.yieldsToCopy(s, s.key.Deployment, engine, v.FromPath()) {
			return v.FromPath()
		}
	}
	return ""
}

// releasePaths removes the former writers from each host path that a volume of a converged revision continues.
// Their data is now in the volume, even if they were renamed or removed.
func (c pathConversions) releasePaths() {
	if len(c.paths.used) == 0 {
		return
	}
	for name, a := range c.in.View.Deployments {
		for i := 0; a.Desired != nil && i < len(a.Desired.Volumes); i++ {
			v := &a.Desired.Volumes[i]
			if !v.MayComeFromPath() || c.in.statusOf(name).Converged != a.Revision ||
				!slices.ContainsFunc(c.volumes.copies[v.EngineName(name)], func(d *volumeCopy) bool { return d.Written }) {
				continue
			}
			for _, r := range c.paths.used {
				if v.ReplacesPath(name, r.Path) {
					r.removeWriters(func(w cluster.PathWriter) bool { return !c.mayStillWrite(w, r.Path) })
				}
			}
		}
	}
}

// mayStillWrite reports whether a recorded writer of a path has a spec or a replica that mounts the path.
func (c pathConversions) mayStillWrite(w cluster.PathWriter, path string) bool {
	o := c.services.find(w.Deployment, w.Service)
	return o != nil && (o.untouchable || o.spec != nil && (o.accepted.Desired.WritesPath(o.spec, path) || !o.converged) ||
		slices.ContainsFunc(o.replicas, func(r *cluster.Replica) bool { return active(r) && c.writesPath(r, path) }))
}

// adviseRestore adds the way to a backup to the reason of a slot that waits for a host path's data.
func (c pathConversions) adviseRestore(s *service, sl *slot) {
	if sl.path.wait.code != cluster.ServiceVolumeUnavailable || sl.why != sl.path.wait {
		return
	}
	for _, v := range s.accepted.Desired.BackedUp() {
		record := c.in.View.BackupsOf(c.in.Backups, cluster.DataName{Deployment: s.key.Deployment, Volume: v.Name})
		if v.HostPath != nil && slices.ContainsFunc(s.spec.Container.Mounts, v.IsMountedBy) && len(record.Listed()) > 0 {
			sl.why.text += fmt.Sprintf("; to restore a backup of %s instead, see jaco status backups %s", v.HostPath.Path, c.in.View.DisplayName(s.key.Deployment))
			return
		}
	}
}
