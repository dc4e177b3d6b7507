package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A volume is moved when its x-jaco-node names another node. The target node copies the volume
// repeatedly while the service runs, until little is left to copy. The scheduler then stops the
// replicas that write to it, and the target makes a final copy pass. The new copy becomes the live
// copy, and the service follows it. Every step is stored in the volume records, so a new leader
// continues the move without repeating work.
//
// The order of the log decides which copy may be written to. A node's report that a copy is
// complete counts only for the generation that it names, and cancelling a final pass starts a new
// generation.

// finalPassTimeout is how long a service stays stopped for the final pass of a volume move. After
// that, it resumes on the source node.
const finalPassTimeout = 10 * time.Minute

// The steps of a volume move, as shown in the service's status.
const (
	progressCopying   = "copying while the service keeps running"
	progressFinalPass = "the service is stopped while the last changes are copied"
)

// volumeMove is a group of volumes that must move to a node together, because their services share a
// volume or a network namespace.
type volumeMove struct {
	to       string
	sources  []*volumeCopy // the source copies
	targets  []*volumeCopy // the copies on the target node, in the order of the sources; nil until created
	services []*service
}

// moveTargetOf returns the copy on another node into which a move is copying d, or nil.
func (vp *volumePass) moveTargetOf(d *volumeCopy) *volumeCopy {
	for _, c := range vp.copies[d.DockerName] {
		if c.IsFollowing() && c.Source == d.Node {
			return c
		}
	}
	return nil
}

// inFinalPass reports whether d is the target of a move in its final pass. The source must not be
// written to during that pass.
func (d *volumeCopy) inFinalPass() bool {
	return d.IsFollowing() && (d.Step == cluster.CopyLast || d.Step == cluster.CopyWhole)
}

// finalPassReason returns the reason for a slot to wait if a move is making its final copy pass
// from any of the given copies. Otherwise it returns the zero reason.
func (vp *volumePass) finalPassReason(homes []*volumeCopy) reason {
	for _, d := range homes {
		if c := vp.moveTargetOf(d); c != nil && c.inFinalPass() {
			return movingReason(d.DockerName, c.Node, progressFinalPass)
		}
	}
	return reason{}
}

// nextGeneration returns a generation that is higher than that of every existing copy. That includes the
// copies that a recovered state does not know.
func (p *pass) nextGeneration() uint64 {
	p.volumes.generation = max(p.volumes.generation, p.in.Era.FirstGeneration())
	for i := range p.in.Volumes {
		p.volumes.generation = max(p.volumes.generation, p.in.Volumes[i].Generation)
	}
	p.volumes.generation++
	return p.volumes.generation
}

// finishVolumeMoves completes the moves whose final copy pass has ended. It cancels a move if
// x-jaco-node no longer names its target, or if its source is gone. It then marks older copies as
// superseded.
func (p *pass) finishVolumeMoves() {
	if !slices.ContainsFunc(p.in.Volumes, func(v cluster.Volume) bool { return v.Generation > 0 }) {
		return // no volume has ever moved
	}
	unfinished := map[uint64]bool{}
	var following []*volumeCopy
	for _, d := range p.volumes.allCopies() {
		if !d.IsFollowing() {
			continue
		}
		following = append(following, d)
		unfinished[d.Generation] = unfinished[d.Generation] || d.Step != cluster.CopyWhole
	}
	for _, d := range following {
		switch {
		case !unfinished[d.Generation]:
			d.State, d.HasData, d.UsedAt, d.changed = cluster.VolumePresent, true, p.now, true
			if source := p.volumes.copyOn(d.DockerName, d.Source); source != nil && !source.UsedAt.IsZero() {
				d.UsedAt = source.UsedAt // a move must not make stale data look recently used
			}
			p.inheritLineage(d, p.now)
			d.VolumeCopy = cluster.VolumeCopy{Generation: d.Generation}
		case !p.wantsCopy(d) || !p.volumes.hasSource(d):
			d.VolumeCopy, d.changed = cluster.VolumeCopy{Generation: d.Generation}, true
		}
	}
	p.supersedeOlder()
}

// inheritLineage records that the target copy of a move continues the write history of its source.
// The parameter completed is the time at which the final copy pass ended, or zero before then.
func (p *pass) inheritLineage(c *volumeCopy, completed time.Time) {
	if source := p.volumes.copyOn(c.DockerName, c.Source); source != nil {
		p.setLineage(c, cluster.Lineage{
			Origin: cluster.OriginMove, Parent: cluster.VolumeKey(source.Node, source.DockerName), AsOf: completed, Branch: source.Branch, Path: source.Path,
		})
	}
}

// allCopies returns all copies of all volumes, including unnamed ones, sorted by node and name.
func (vp *volumePass) allCopies() []*volumeCopy {
	var all []*volumeCopy
	for _, sets := range vp.copies {
		all = append(all, sets...)
	}
	slices.SortFunc(all, compareCopyKeys)
	return all
}

// hasSource reports whether the source of the move target c is still a usable copy.
func (vp *volumePass) hasSource(c *volumeCopy) bool {
	d := vp.copyOn(c.DockerName, c.Source)
	return d != nil && d.PinsService()
}

// wantsCopy reports whether x-jaco-node still names the node of the move target c.
func (p *pass) wantsCopy(c *volumeCopy) bool {
	for _, s := range p.services.all {
		if s.spec == nil || c.Unnamed() && !s.owns(c) {
			continue
		}
		if slices.ContainsFunc(s.usesOf(s.spec), func(u volumeUse) bool { return u.Node == c.Node && (c.Unnamed() || u.DockerName == c.DockerName) }) {
			return true
		}
	}
	return false
}

// moveVolumes starts or advances the move of each volume that is not on the node that x-jaco-node
// names.
func (p *pass) moveVolumes(services []*service) {
	for _, m := range p.volumeMoves(services) {
		switch why := p.volumeMoveBlocker(m); {
		case why != "":
			p.cancelFinalPass(m)
			m.reportStuck(why)
		case p.beginCopies(m):
			m.reportProgress(progressCopying)
		default:
			p.advanceVolumeMove(m)
		}
	}
}

// volumeMoves returns the pending volume moves. Services that share a volume or a network namespace
// are merged into one move.
func (p *pass) volumeMoves(services []*service) []*volumeMove {
	var moves []*volumeMove
	for _, s := range services {
		if s.spec == nil || s.refused || s.runsCommands() || s.spec.Mode == desired.Global ||
			!slices.ContainsFunc(s.accepted.Desired.Volumes, func(v desired.Volume) bool { return v.Node != "" }) {
			continue
		}
		m := p.volumeMoveOf(s)
		if m == nil {
			continue
		}
		moves = slices.DeleteFunc(moves, func(o *volumeMove) bool {
			shares := slices.ContainsFunc(o.sources, func(d *volumeCopy) bool { return slices.Contains(m.sources, d) })
			if !shares && !slices.ContainsFunc(o.services, func(other *service) bool { return p.services.shareNetwork(s, other) }) {
				return false
			}
			for _, d := range o.sources {
				if !slices.Contains(m.sources, d) {
					m.sources = append(m.sources, d)
				}
			}
			m.services = append(m.services, o.services...)
			return true
		})
		moves = append(moves, m)
	}
	for _, m := range moves {
		slices.SortFunc(m.sources, compareCopyKeys)
		for _, d := range m.sources {
			m.targets = append(m.targets, p.volumes.copyOn(d.DockerName, m.to))
		}
	}
	return moves
}

// volumeMoveOf returns the move that the volumes of s need, or nil if they are all in place. Unnamed
// volumes move along with the named ones.
func (p *pass) volumeMoveOf(s *service) *volumeMove {
	m := &volumeMove{services: []*service{s}}
	for _, u := range s.usesOf(s.spec) {
		if u.Node == "" {
			continue
		}
		m.to = u.Node
		if d := p.volumes.copyUsedBy(s, u.DockerName); d != nil && d.Node != u.Node && d.State == cluster.VolumePresent {
			m.sources = append(m.sources, d)
		}
	}
	if m.to == "" {
		return nil
	}
	for i := range s.slots {
		for _, d := range s.slots[i].data {
			if d.Unnamed() && d.Node != m.to && d.State == cluster.VolumePresent {
				m.sources = append(m.sources, d)
			}
		}
	}
	if len(m.sources) == 0 {
		return nil
	}
	return m
}

// copyUsedBy returns the copy of a volume that s uses, or nil if there is none.
func (vp *volumePass) copyUsedBy(s *service, engine string) *volumeCopy {
	for i := range s.slots {
		for _, d := range s.slots[i].data {
			if d.DockerName == engine {
				return d
			}
		}
	}
	return newest(vp.copies[engine], func(d *volumeCopy) bool { return d.PinsService() })
}

// reportProgress adds a reason with the progress of the move to each of its services.
func (m *volumeMove) reportProgress(text string) {
	m.addReason(movingReason(m.sources[0].DockerName, m.to, text))
}

// reportStuck adds a reason with the obstacle to the move to each of its services.
func (m *volumeMove) reportStuck(text string) {
	m.addReason(reasonf(cluster.ServiceVolumeStuck, "volume %s cannot move to node %s: %s", m.sources[0].DockerName, m.to, text))
}

func (m *volumeMove) addReason(r reason) {
	for _, s := range m.services {
		s.addReason(reasonVolume, r)
	}
}

// movingReason returns the reason of a service whose volume is being moved to a node.
func movingReason(volume, node, progress string) reason {
	return reasonf(cluster.ServiceVolumeMoving, "volume %s is moving to node %s: %s", volume, node, progress)
}

// volumeMoveBlocker returns the problem that prevents the move from starting, or "" if there is
// none.
func (p *pass) volumeMoveBlocker(m *volumeMove) string {
	to := p.nodes.named(m.to)
	switch {
	case p.in.Format < cluster.FormatRelease2:
		return "not all nodes run a version of jacod that can copy volumes (see jaco status nodes)"
	case to == nil:
		return "that node is not a cluster member; correct x-jaco-node"
	case to.removed:
		return "cluster.yaml removes that node; correct x-jaco-node"
	}
	for i, d := range m.sources {
		if why := p.overwriteBlocker(m.targets[i]); why != "" {
			return why
		}
		if d.Unnamed() && !strings.HasPrefix(d.DockerName, "jaco_") {
			return fmt.Sprintf("the unnamed volume at %s was created by an older version of JACO and cannot be moved; declare it as a named volume", d.Target)
		}
		if d.node == nil || d.node.removed {
			return p.unavailableReason(d)
		}
		if other := p.otherWriter(m, d); other != nil {
			return fmt.Sprintf("service %s/%s also writes to the volume; set `x-jaco-node: %s` in its compose file too", other.key.Deployment, other.key.Service, m.to)
		}
	}
	for _, s := range m.services {
		companions := p.services.networkUsers(s)
		if on := p.services.networkOwner(s); on != nil {
			companions = append(slices.Clone(companions), on)
		}
		for _, o := range companions {
			if d := p.volumes.dataOf(o); d != nil && d.Node != m.to && !slices.Contains(m.sources, d) {
				return fmt.Sprintf("service %s shares this service's network, and its volume %s would be left behind; set `x-jaco-node: %s` on that volume too",
					o.key.Service, d.DockerName, m.to)
			}
		}
	}
	return ""
}

// overwriteBlocker returns why a move must not overwrite the existing copy c on the target node. It
// returns "" if overwriting c is safe.
func (p *pass) overwriteBlocker(c *volumeCopy) string {
	switch {
	case c == nil || c.IsFollowing() || !c.GivenUp.IsZero():
		return ""
	case c.State == cluster.VolumePresent && c.HasData:
		return fmt.Sprintf("that node already has a copy of %s, and JACO cannot tell which is newer; use that copy with x-jaco-home, or %s",
			c.DockerName, verified.GiveUpAdvice(&c.Volume, p.in.View))
	case c.State == cluster.VolumeSuperseded && c.Origin == cluster.OriginEmpty && !c.HasData && !c.Written:
		return "" // left by an abandoned start; the node checks that the volume is still empty
	case c.IsCopy() && !p.redundant(c):
		return fmt.Sprintf("the copy of %s on that node may hold writes that exist nowhere else; "+
			"to stay on the current data, remove x-jaco-node; otherwise return to that copy with x-jaco-home, or %s",
			c.DockerName, verified.GiveUpAdvice(&c.Volume, p.in.View))
	}
	return ""
}

// otherWriter returns a running service that writes to d but is not part of the move, or nil.
func (p *pass) otherWriter(m *volumeMove, d *volumeCopy) *service {
	for _, s := range p.services.all {
		if slices.Contains(m.services, s) || s.runsCommands() ||
			!slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool { return active(r) && !r.Stop && r.Node == d.Node }) {
			continue
		}
		if slices.ContainsFunc(s.usesOf(s.spec), func(u volumeUse) bool { return u.DockerName == d.DockerName && !u.ReadOnly }) {
			return s
		}
	}
	return nil
}

// beginCopies starts copying all volumes of the move, with the same new generation number for all
// target copies. It does nothing if copying is already in progress, and reports whether it started
// copying.
func (p *pass) beginCopies(m *volumeMove) bool {
	begun := true
	for i, d := range m.sources {
		c := m.targets[i]
		begun = begun && c != nil && c.IsFollowing() && c.Source == d.Node && c.Generation == m.targets[0].Generation
	}
	if begun {
		return false
	}
	generation := p.nextGeneration()
	for i, d := range m.sources {
		if m.targets[i] == nil {
			m.targets[i] = p.addCopy(cluster.Volume{Node: m.to, DockerName: d.DockerName, GiveUpIndex: p.in.View.ClaimIndex,
				Target: d.Target, Deployment: d.Deployment, Service: d.Service})
			slices.SortFunc(p.volumes.copies[d.DockerName], compareCopyKeys)
		}
		c := m.targets[i]
		c.Deployment, c.Name, c.Service, c.Slot, c.Target, c.Size = d.Deployment, d.Name, d.Service, d.Slot, d.Target, d.Size
		c.State, c.GivenUp, c.changed = cluster.VolumeCopying, signing.Hash{}, true
		c.VolumeCopy = cluster.VolumeCopy{Generation: generation, Source: d.Node, SteppedAt: p.now}
		p.inheritLineage(c, time.Time{})
	}
	return true
}

// cancelFinalPass cancels the final copy pass of a move, so that the services resume on the source
// node. It does nothing if the final pass has not started.
func (p *pass) cancelFinalPass(m *volumeMove) {
	if !slices.ContainsFunc(m.targets, func(c *volumeCopy) bool { return c != nil && c.inFinalPass() }) {
		return
	}
	m.repeatPass(p.nextGeneration(), p.now)
}

// repeatPass makes the target node check the services and copy the changes again, as a new generation.
func (m *volumeMove) repeatPass(generation uint64, now time.Time) {
	for _, c := range m.targets {
		if c != nil && c.IsFollowing() {
			c.Generation, c.Step, c.SteppedAt, c.changed = generation, cluster.CopyRuns, now, true
		}
	}
}

// withCompanions returns the services of the move, and the other services that will follow them to the target node.
// Nodes that cannot read cluster.FormatRelease5 do not prefetch the images of those other services.
func (m *volumeMove) withCompanions(in *Input, services *serviceSet) []*service {
	all := slices.Clone(m.services)
	for _, d := range m.sources {
		for _, moving := range in.View.MovingServices(d.DockerName, m.to) {
			if s := services.byKey[moving.Key()]; in.Format >= cluster.FormatRelease5 && s.spec != nil && !slices.Contains(all, s) {
				all = append(all, s)
			}
		}
	}
	return all
}

// predates reports whether the target node reported a copy as ready before the revision of one of the services was
// accepted. The node has then not checked that service's mounts, devices and networks.
func (m *volumeMove) predates(services []*service) bool {
	return slices.ContainsFunc(services, func(s *service) bool {
		return slices.ContainsFunc(m.targets, func(c *volumeCopy) bool { return c.ModifyIndex < s.accepted.ClaimIndex })
	})
}

// advanceVolumeMove starts the final pass once little is left to copy and no job uses the data. It
// cancels a final pass that fails.
func (p *pass) advanceVolumeMove(m *volumeMove) {
	ready, last := 0, 0
	var since time.Time
	for _, c := range m.targets {
		switch {
		case c.inFinalPass():
			last++
			since = latest(c.SteppedAt, since)
		case c.Step == cluster.CopyReady:
			ready++
		}
	}
	all := len(m.targets)
	switch {
	case last == all && p.nodes.isReady(m.to) && p.out.waitUntil(since.Add(finalPassTimeout)):
		m.reportProgress(progressFinalPass)
	case last > 0:
		p.cancelFinalPass(m)
		m.reportProgress("the last changes could not be copied, so the service resumes on its current node until the next attempt")
	case slices.ContainsFunc(m.targets, func(c *volumeCopy) bool { return c.Problem != "" }):
		i := slices.IndexFunc(m.targets, func(c *volumeCopy) bool { return c.Problem != "" })
		m.reportStuck(m.targets[i].Problem + "; retrying")
	case !p.nodes.isReady(m.to):
		m.reportStuck("that node is " + p.nodes.named(m.to).stateText())
	case ready < all:
		m.reportProgress(progressCopying)
	default:
		services := m.withCompanions(p.in, p.services)
		switch why, trouble := p.targetNodeBlocker(m, services); {
		case trouble:
			m.reportStuck(why)
		case why != "":
			m.reportProgress(why)
		case p.moveWaitsForJob(m):
		case m.predates(services):
			m.repeatPass(p.nextGeneration(), p.now)
			m.reportProgress(progressCopying)
		default:
			p.startFinalPass(m)
		}
	}
}

// targetNodeBlocker returns why the target node cannot run the services of a move, or "" if the
// node can run them. The result trouble is false while the node prepares, for example by pulling an image.
func (p *pass) targetNodeBlocker(m *volumeMove, services []*service) (why string, trouble bool) {
	at := p.nodes.at[m.to]
	for _, s := range services {
		q := p.nodes.request(s, s.spec)
		if q.eligible != nil && !q.eligible[at] {
			return fmt.Sprintf("the placement rules of service %s exclude that node, which %s",
				s.key.Service, describeRefusal(s.spec, fixedRefusal(s.spec, &p.nodes.all[at]), 1)), true
		}
		if r := capacityRefusal(q, &p.nodes.all[at]); r.kind != fits {
			return fmt.Sprintf("service %s does not fit on that node, which %s", s.key.Service, describeRefusal(s.spec, r, 1)), true
		}
		if why, trouble := p.images.targetImageWait(s, m.to); why != "" {
			return why, trouble
		}
		for i := range s.slots {
			if why, trouble := p.images.volumeWait(s, s.slots[i].old); why != "" {
				return why, trouble
			}
		}
	}
	return "", false
}

// startFinalPass starts the final pass of a move. It marks the affected slots as waiting, which
// stops their replicas.
func (p *pass) startFinalPass(m *volumeMove) {
	for _, c := range m.targets {
		c.Step, c.SteppedAt, c.changed = cluster.CopyLast, p.now, true
	}
	for _, s := range m.services {
		for i := range s.slots {
			if sl := &s.slots[i]; sl.home != nil {
				sl.waits, sl.why = true, p.volumes.finalPassReason(sl.data)
			}
		}
	}
}

// moveWaitsForJob reports whether a job is using the data of a move that is ready for its final
// pass. The final pass cannot finish while the job writes, so the services keep running until the
// job ends. No new run starts meanwhile, because overlapping runs could postpone the move
// indefinitely.
func (p *pass) moveWaitsForJob(m *volumeMove) bool {
	run := cmp.Or(p.runUsing(m.sources), p.migrations.migrationUsing(m.services))
	if run == nil {
		return false
	}
	m.reportProgress(fmt.Sprintf("waiting for job %s/%s to finish on node %s; services keep running, and no new run starts",
		run.Deployment, run.Service, run.Node))
	for _, s := range m.services {
		for i := range s.slots {
			if sl := &s.slots[i]; s.spec.Job && !sl.waits && sl.running() == nil && (s.triggered() || !s.completed(sl)) {
				sl.waits, sl.why = true, s.reasons[reasonVolume]
			}
		}
	}
	return true
}

// runUsing returns an unfinished run of a job that mounts one of the volumes, or nil.
func (p *pass) runUsing(sets []*volumeCopy) *cluster.Replica {
	for _, s := range p.services.all {
		for _, r := range s.replicas {
			spec := s.likelySpecOf(r)
			if !active(r) || r.Due.IsZero() && (spec == nil || !spec.Job) {
				continue
			}
			engines := p.in.View.EngineVolumes(r)
			if slices.ContainsFunc(sets, func(d *volumeCopy) bool {
				return d.Node == r.Node && (slices.Contains(engines, d.DockerName) || d.Unnamed() && s.owns(d))
			}) {
				return r
			}
		}
	}
	return nil
}

// migrationUsing returns an unfinished migration that works with one of the services, or nil.
func (ms *migrations) migrationUsing(services []*service) *cluster.Replica {
	for _, s := range services {
		for _, m := range ms.running[s.key.Deployment] {
			if slices.Contains(m.uses, s.key.Service) && ms.nodes.isReady(m.run.Node) {
				return m.run
			}
		}
	}
	return nil
}
