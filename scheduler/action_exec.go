package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A one-off command for the service web runs as a replica of a hidden service, _exec-web (see
// cluster.ExecService). The hidden service has no slots, so no rollout or restart touches the command,
// and a command is never repeated. While a command waits or runs, the hidden service borrows a spec
// from web, so that the pass counts the command's resources, networks and volumes. A command uses only
// volume copies that already exist, and never becomes their owner.

// commandRecordAge is how long the record of a finished command is kept.
const commandRecordAge = cluster.RunRequestAge

// runsCommands reports whether the replicas of s are one-off commands.
func (s *service) runsCommands() bool { return cluster.IsExecService(s.key.Service) }

// declaredBy returns the service whose commands s runs, or nil.
func (ss *serviceSet) declaredBy(s *service) *service {
	return ss.find(s.key.Deployment, cluster.DeclaredService(s.key.Service))
}

// indexCommandRequests finds the oldest approved request of each service that can begin now.
func (as *actions) indexCommandRequests() {
	for _, q := range as.open {
		if q.Action() != signing.ActionExec || !q.Waits(as.in.Now) || len(q.Signers(as.in.Requests)) < q.Need {
			continue
		}
		if as.accepted.WhyObsolete(q, as.in.statusOf(q.Deployment), as.in.Requests) != "" {
			continue
		}
		declared := as.services.find(q.Deployment, q.Service)
		if declared != nil && declared.spec != nil && declared.revisionOf(declared.spec) == q.Revision {
			s := as.services.ensure(cluster.ServiceKey{Deployment: q.Deployment, Service: cluster.ExecService(q.Service)})
			s.command = cmp.Or(s.command, q)
		}
	}
}

// indexCommandSpecs sets the specs of s if s has a command that waits or runs.
func (ss *serviceSet) indexCommandSpecs(s *service) {
	declared := ss.declaredBy(s)
	if declared == nil || declared.spec == nil || s.command == nil && !slices.ContainsFunc(s.replicas, active) {
		return
	}
	s.spec = verified.ExecSpec(s.accepted.Desired, declared.spec)
	if previous := previousSpec(s.accepted, declared.key.Service, declared.spec); previous != nil {
		s.previous = verified.ExecSpec(s.accepted.Fallback().Desired, previous)
	}
}

// indexCommandVolumes marks the copies that the running commands of s use.
func (vs *volumeSet) indexCommandVolumes(s *service) {
	for _, r := range s.replicas {
		if !active(r) || vs.isLost(s, r, vs.nodes.named(r.Node)) {
			continue
		}
		for _, u := range vs.usesOfReplica(s, r) {
			if d := vs.copyOn(u.DockerName, r.Node); d != nil {
				d.used = true
			}
		}
	}
}

// lend records that a new command of s uses the copies on a node. A short command can end
// before its start is reported, so each writable copy counts as written from now on.
func (vs *volumeSet) lend(s *service, node string) {
	for _, u := range s.usesOf(s.spec) {
		d := vs.copyOn(u.DockerName, node)
		d.used, d.changed = true, true // writing the record makes the plan conditional on it
		if !u.ReadOnly {
			d.UsedAt = vs.in.Now
			vs.recordWrites(d, &cluster.Replica{StartedAt: vs.in.Now})
		}
	}
}

// reconcileCommands starts the next command of s, and removes the records of old commands. It
// reports whether the service's record may need to be written.
func (p *pass) reconcileCommands(s *service) bool {
	p.lose(s)
	if declared := p.services.declaredBy(s); declared == nil || declared.spec == nil && !declared.untouchable || s.command == nil && len(s.replicas) == 0 {
		p.retire(s)
		return false
	}
	for _, r := range s.replicas {
		switch {
		case active(r):
			if startBlocked(r, p.nodes) && !p.out.waitUntil(p.in.deadline(r.CreatedAt, progressDeadline)) {
				p.out.stop(s, r, "the command cannot start"+causeSuffix(r))
			}
		case !p.out.waitUntil(r.FinishedAt.Add(commandRecordAge)):
			p.out.remove(s, r, "the record of an old command is no longer needed")
		}
	}
	if s.command == nil {
		return true
	}
	p.out.wakeAt(s.command.SignedAt.Add(cluster.RunRequestAge + clockSlack))
	if i := slices.IndexFunc(s.replicas, p.remains); i >= 0 {
		s.addReason(reasonGate, waitReason(cluster.ServiceAwaitingRun, "waiting for the previous command to end on node "+s.replicas[i].Node))
	} else if why := p.startCommand(s); why != "" {
		s.addReason(reasonGate, waitReason(cluster.ServiceOther, why))
	}
	return true
}

// startCommand creates the replica for s.command. It returns the reason if the command must wait.
func (p *pass) startCommand(s *service) string {
	sl, prefer, why := p.commandSlot(s)
	if why != "" {
		return why
	}
	q := p.nodes.request(s, s.spec)
	q.pin, q.slot = sl.pin, sl
	i := p.placer.place(q, prefer)
	if i < 0 {
		return "cannot place the command: " + p.placer.describeRefusals(q, "")
	}
	r := s.newReplica(p.in.ClusterID, sl, s.spec, p.nodes.all[i].name)
	r.Revision, r.Due, r.Request = s.command.Revision, s.command.SignedAt, s.command.ID
	p.volumes.lend(s, r.Node)
	if declared := p.services.declaredBy(s); len(declared.replicas) == 0 && !p.paths.home(declared.paths, 0).own {
		p.paths.occupy(declared, sl.number, declared.spec, r.Node)
	}
	p.nodes.book(s, s.spec, i, r.ID)
	p.out.create(r, &p.nodes.all[i], "requested by "+s.command.Signer+" with tag "+s.command.Tag)
	p.out.dependOnService(s)
	return ""
}

// commandSlot returns the slot for a command of s, and the node that it should preferably run on.
// The slot is pinned to that node if the command needs the node's data or a container's network. If
// the command cannot run now, why is the reason.
func (p *pass) commandSlot(s *service) (sl *slot, node, why string) {
	declared, uses := p.services.declaredBy(s), s.usesOf(s.spec)
	if declared.refused {
		return nil, "", "waiting for the service, whose revision may not use its volumes (see jaco status)"
	}
	node = declared.liveNode(p.nodes)
	if d := p.volumes.dataOf(declared); node == "" && d != nil {
		node = d.Node
	}
	if home := p.paths.home(declared.paths, 0); node == "" {
		if home.path != "" {
			home.wait = p.paths.unavailable(declared.paths, home, false)
		}
		if node = home.node; home.wait.text != "" {
			return nil, "", home.wait.text
		}
	}
	owner := p.services.networkOwner(s)
	if owner != nil {
		if node = cmp.Or(node, owner.liveNode(p.nodes)); node == "" {
			return nil, "", "waiting for service " + owner.key.Service + ", whose network the command shares"
		}
	}
	sl = &slot{number: 1}
	binds := slices.ContainsFunc(s.spec.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.BindMount })
	if len(uses) > 0 || declared.unnamed || binds || owner != nil {
		sl.pin = node
	}
	for _, u := range uses {
		d := p.volumes.copyOn(u.DockerName, node)
		if d == nil || !d.PinsService() {
			return nil, "", fmt.Sprintf("waiting for service %s to create or restore volume %s", declared.key.Service, u.DockerName)
		}
		if c := p.volumes.moveTargetOf(d); c != nil && c.inFinalPass() {
			return nil, "", fmt.Sprintf("waiting for volume %s to move to node %s", u.DockerName, c.Node)
		}
		sl.home, sl.data, sl.ranOnHome = d, append(sl.data, d), true
		why = cmp.Or(why, p.volumes.unavailableReason(d))
	}
	return sl, node, cmp.Or(why, p.volumePlacer.awaitFence(sl, uses))
}

// liveNode returns the Ready node of the lowest slot of s that runs the current spec, or "".
func (s *service) liveNode(nodes *nodeSet) string {
	for _, r := range s.replicas {
		if r.Phase.Live() && !r.Stop && nodes.isReady(r.Node) && s.spec != nil && r.SpecHash == s.spec.SpecHash {
			return r.Node
		}
	}
	return ""
}
