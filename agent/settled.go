package agent

import (
	"reflect"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// settledSet holds the deployments that a reconciliation pass can leave out, so that the cost of a
// pass does not depend on the number of containers.
//
// A deployment is settled if its last plan was empty, and the plan cannot change by the passing of
// time. It stays settled until one of its inputs changes. The method compare finds changes in the
// cluster state and the view. The loop reports changes to its own containers and memory. The zero
// value is an empty set.
type settledSet struct {
	deployments map[string]*settledDeployment
	replicas    map[string]*settledDeployment // by replica ID
	containers  map[string]*settledDeployment // by container ID; all of them are running

	// The inputs of the last call to compare.
	view     *verified.View
	statuses cluster.Version
	assigned []*cluster.Replica
}

// settledDeployment holds the inputs with which a deployment settled.
type settledDeployment struct {
	name       string
	accepted   *verified.Accepted
	status     cluster.DeploymentStatus
	ended      map[string]bool // has the ID of each replica, and whether its phase is final
	containers []string        // IDs
}

// compare removes the deployments whose revisions, status or assignments have changed. The parameter
// assigned lists all of this node's assignments.
func (s *settledSet) compare(snapshot Snapshot, view *verified.View, assigned []*cluster.Replica) {
	statuses := snapshot.DeploymentStatusesVersion()
	if view == nil {
		s.clear()
	}
	if view != s.view {
		for name, d := range s.deployments {
			if view.Deployments[name] != d.accepted || hasExternalNetwork(d.accepted) {
				s.remove(d)
			}
		}
	}
	if statuses != s.statuses || statuses == (cluster.Version{}) {
		for name, d := range s.deployments {
			if status, _ := snapshot.DeploymentStatus(name); !reflect.DeepEqual(&status, &d.status) {
				s.remove(d)
			}
		}
	}
	s.compareAssignments(s.assigned, assigned)
	s.view = view
	s.statuses = statuses
	s.assigned = assigned
}

// compareAssignments removes the deployments whose records differ between two lists that are sorted
// by ID.
func (s *settledSet) compareAssignments(old, now []*cluster.Replica) {
	for len(old)+len(now) > 0 {
		switch {
		case len(old) > 0 && len(now) > 0 && (old[0] == now[0] || *old[0] == *now[0]):
			old, now = old[1:], now[1:]
		case len(now) == 0 || len(old) > 0 && old[0].ID <= now[0].ID:
			s.remove(s.deployments[old[0].Deployment])
			old = old[1:]
		default:
			s.remove(s.deployments[now[0].Deployment])
			now = now[1:]
		}
	}
}

// hasExternalNetwork reports whether a deployment has a network that another deployment may declare.
func hasExternalNetwork(a *verified.Accepted) bool {
	for ; a != nil; a = a.Previous {
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Networks, func(n desired.Network) bool { return n.External }) {
			return true
		}
	}
	return false
}

// memoryChanged removes the deployment of the replica with the given action key, if there is one.
func (s *settledSet) memoryChanged(key string) { s.remove(s.replicas[key]) }

// containerChanged removes the deployments that a container's labels refer to.
func (s *settledSet) containerChanged(c *engine.Container) {
	s.remove(s.deployments[c.Labels[engine.LabelDeployment]])
	s.remove(s.replicas[c.Labels[engine.LabelReplica]])
}

// portsChanged removes the deployments of the containers whose results differ.
func (s *settledSet) portsChanged(old, now map[string]checkResult) {
	for id, d := range s.containers {
		if old[id] != now[id] {
			s.remove(d)
		}
	}
}

// remove removes a deployment, which may be nil.
func (s *settledSet) remove(d *settledDeployment) {
	if d == nil {
		return
	}
	delete(s.deployments, d.name)
	for id := range d.ended {
		delete(s.replicas, id)
	}
	for _, id := range d.containers {
		delete(s.containers, id)
	}
}

func (s *settledSet) clear() { s.deployments, s.replicas, s.containers = nil, nil, nil }

// add adds the deployments of a pass that have settled.
func (s *settledSet) add(snapshot Snapshot, in *input, p *plan) {
	if s.deployments == nil {
		s.deployments, s.replicas, s.containers = map[string]*settledDeployment{}, map[string]*settledDeployment{}, map[string]*settledDeployment{}
	}
	for _, r := range in.assigned {
		if p.unsettled[r.Deployment] {
			continue
		}
		d := s.deployments[r.Deployment]
		if d == nil {
			d = &settledDeployment{name: r.Deployment, accepted: in.view.Deployments[r.Deployment], ended: map[string]bool{}}
			d.status, _ = snapshot.DeploymentStatus(r.Deployment)
			s.deployments[r.Deployment] = d
		}
		d.ended[r.ID], s.replicas[r.ID] = r.Phase.Final(), d
	}
	for id := range in.containers {
		if d := s.replicas[in.containers[id].Labels[engine.LabelReplica]]; d != nil {
			d.containers, s.containers[id] = append(d.containers, id), d
		}
	}
}

// hasContainer reports whether a running container belongs to a settled deployment.
func (s *settledSet) hasContainer(id string) bool { return s.containers[id] != nil }

// hasReplica reports whether a settled deployment has an assignment with the given ID.
func (s *settledSet) hasReplica(id string) bool { return s.replicas[id] != nil }

// isActive reports whether a settled deployment has an assignment with the given ID that has not ended.
func (s *settledSet) isActive(id string) bool {
	d := s.replicas[id]
	return d != nil && !d.ended[id]
}

// anyActive reports whether a settled deployment has a matching replica that has not ended.
func (s *settledSet) anyActive(matches func(*cluster.Replica) bool) bool {
	return slices.ContainsFunc(s.assigned, func(r *cluster.Replica) bool { return s.isActive(r.ID) && matches(r) })
}

// isSettled reports whether an empty plan for a replica stays empty until an input of its deployment
// changes. Only three simple cases count: the replica has ended and is gone, its start is waiting, or
// it runs its current spec successfully.
func (d *differ) isSettled(r cluster.Replica) bool {
	m, c := d.memory[r.ID], d.own[r.ID]
	switch {
	case d.view == nil:
		return false
	case r.Phase.Final():
		return c == nil && m.busy == ""
	case r.Stop || m.outcome != nil || nextSpec(d.view, &r) != nil:
		return false
	case c == nil:
		return m.busy == actStart && m.reached.phase != cluster.Starting // see differ.starting
	}
	s, _ := specOf(d.view, r)
	return m.busy == "" && c.Status == engine.StatusRunning && s != nil && d.runsSuccessfully(c, s)
}

// runsSuccessfully reports whether a container is healthy, has stayed up without a healthcheck, or
// has completed its job.
func (in *input) runsSuccessfully(c *engine.Container, s *desired.Service) bool {
	switch {
	case s.Job:
		return c.Status == engine.StatusExited && c.ExitCode == 0
	case c.Status != engine.StatusRunning:
		return false
	case c.Health == engine.HealthNone:
		return in.now.Sub(c.StartedAt) >= s.Update.Monitor
	}
	return c.Health == engine.HealthHealthy || in.memory[c.Labels[engine.LabelReplica]].passed == c.ID
}
