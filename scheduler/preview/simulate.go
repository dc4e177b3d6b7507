package preview

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
)

// maxRounds limits the number of plans in one simulation, and horizon limits its simulated time. A
// very long rollout is therefore simulated only in part. tick is the simulated time per plan.
const (
	maxRounds = 20_000
	horizon   = 30 * 24 * time.Hour
	tick      = 100 * time.Millisecond
)

// simulation is a simulated cluster to which plans are applied. On Ready nodes, every replica
// starts and stops successfully.
type simulation struct {
	clusterID string
	now       time.Time
	index     uint64
	pause     time.Time
	nodes     []cluster.Node
	ready     map[string]bool
	replicas  map[string]cluster.Replica
	services  map[cluster.ServiceKey]cluster.Service
	statuses  map[string]cluster.DeploymentStatus
	mesh      mesh
	records   volumeRecords
}

func newSimulation(in scheduler.Input) *simulation {
	w := &simulation{
		clusterID: in.ClusterID, now: in.Now, index: in.Index, pause: in.MassLossUntil, nodes: in.Nodes, ready: map[string]bool{},
		replicas: map[string]cluster.Replica{}, services: map[cluster.ServiceKey]cluster.Service{}, statuses: map[string]cluster.DeploymentStatus{},
	}
	w.mesh, w.records = newMesh(in), newRecords(in)
	for _, n := range in.Nodes {
		w.ready[n.Name] = n.State == cluster.NodeReady
	}
	for _, r := range in.Replicas {
		w.replicas[r.ID] = r
	}
	for _, s := range in.Services {
		w.services[cluster.ServiceKey{Deployment: s.Deployment, Service: s.Name}] = s
	}
	for _, d := range in.Deployments {
		w.statuses[d.Name] = d
	}
	return w
}

// run runs the scheduler until it has nothing left to do within the horizon. It returns false if
// ctx is done or maxRounds is reached first.
func (w *simulation) run(ctx context.Context, view *verified.View) bool {
	end := w.now.Add(horizon)
	for range maxRounds {
		if ctx.Err() != nil {
			return false
		}
		result := scheduler.Compute(w.input(view))
		busy := result.Plan != nil
		if busy {
			w.apply(result.Plan)
		}
		busy = w.runAgents(view) || busy || result.More
		switch {
		case busy:
			w.now = w.now.Add(tick)
		case result.Wake.IsZero() || result.Wake.After(end):
			return true
		default:
			w.now = result.Wake
		}
	}
	return false
}

func (w *simulation) input(view *verified.View) scheduler.Input {
	in := scheduler.Input{ClusterID: w.clusterID, Now: w.now, Index: w.index, View: view, Nodes: w.nodes, MassLossUntil: w.pause, Preview: true}
	for _, r := range w.replicas {
		in.Replicas = append(in.Replicas, r)
	}
	for _, s := range w.services {
		in.Services = append(in.Services, s)
	}
	for _, d := range w.statuses {
		in.Deployments = append(in.Deployments, d)
	}
	w.mesh.addTo(&in)
	w.records.addTo(&in)
	return in
}

// apply applies a plan, as the state machine would. It does not check the plan's expectations,
// because nothing else changes this state.
func (w *simulation) apply(p *cluster.ApplyPlan) {
	w.index++
	for _, s := range p.Services {
		s.ModifyIndex = w.index
		w.services[cluster.ServiceKey{Deployment: s.Deployment, Service: s.Name}] = s
	}
	for _, id := range p.Lose {
		r := w.replicas[id]
		r.Phase, r.FinishedAt, r.ModifyIndex = cluster.Lost, w.now, w.index
		w.replicas[id] = r
	}
	w.mesh.apply(p, w.index)
	w.records.apply(p, w.now, w.index)
	for _, r := range p.Create {
		r.CreatedAt, r.CreateIndex, r.ModifyIndex = w.now, w.index, w.index
		w.replicas[r.ID] = r
	}
	for _, id := range p.Stop {
		r := w.replicas[id]
		r.Stop, r.ModifyIndex = true, w.index
		w.replicas[id] = r
	}
	for _, id := range p.Remove {
		delete(w.replicas, id)
	}
	for _, key := range p.DropService {
		delete(w.services, key)
	}
	for _, d := range p.Deployments {
		d.ModifyIndex = w.index
		w.statuses[d.Name] = d
	}
	for _, name := range p.DropDeployments {
		delete(w.statuses, name)
	}
}

// runAgents simulates the agents: it advances each replica on a Ready node by one step. It reports
// whether anything changed.
func (w *simulation) runAgents(view *verified.View) bool {
	busy := w.records.advanceCopies(w.index + 1)
	if busy {
		w.index++
	}
	for id, r := range w.replicas {
		if r.Phase.Final() || !w.ready[r.Node] {
			continue
		}
		ports := openPorts(view, r)
		switch {
		case r.Stop:
			r.Phase, r.FinishedAt = cluster.Stopped, w.now
		case !r.Phase.Live():
			r.Phase, r.StartedAt, r.HealthyAt = w.livePhase(view, r), w.now, w.now
			w.records.createPlanned(r, view, w.index+1)
		case isJob(view, r):
			r.Phase, r.FinishedAt = cluster.Failed, w.now // with exit code 0, which means that the job succeeded
		case r.Ports.Open != ports.Open || r.Ports.Closed != "":
			r.Ports = ports
		default:
			continue
		}
		if !busy {
			w.index++
			busy = true
		}
		r.ModifyIndex = w.index
		w.replicas[id] = r
	}
	return busy
}

// openPorts returns the port state of a working replica, which listens on all its routed ports.
func openPorts(view *verified.View, r cluster.Replica) cluster.PortState {
	return cluster.PortState{Reported: true, Open: cluster.NewPortSet(view.Deployments[r.Deployment].RoutedPorts(r.Service)...)}
}

// livePhase returns the phase of a working replica, which depends on whether it has a healthcheck.
func (w *simulation) livePhase(view *verified.View, r cluster.Replica) cluster.Phase {
	s, _ := view.Spec(r.Deployment, r.Service, r.SpecHash)
	if cluster.HasHealthcheck(s) {
		return cluster.Healthy
	}
	return cluster.Running
}

// slot identifies one slot of a service.
type slot struct {
	cluster.ServiceKey
	number int
}

func isJob(view *verified.View, r cluster.Replica) bool {
	s, _ := view.Spec(r.Deployment, r.Service, r.SpecHash)
	return s != nil && s.Job
}

// running returns the newest replica of each slot that is running or has succeeded. It ignores
// stopped replicas and runs of triggered jobs.
func (w *simulation) running() map[slot]cluster.Replica {
	held := map[slot]cluster.Replica{}
	for _, r := range w.replicas {
		if r.Phase.Final() && !r.Succeeded() || r.Stop || !r.Due.IsZero() {
			continue
		}
		at := slot{cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service}, r.Slot}
		if other, ok := held[at]; !ok || r.Serial > other.Serial {
			held[at] = r
		}
	}
	return held
}

// changes compares the replicas of each slot before and after the change. Both maps are results of
// simulation.running.
func changes(before, after map[slot]cluster.Replica) []Replica {
	var out []Replica
	for at, was := range before {
		is, stays := after[at]
		r := Replica{Deployment: at.Deployment, Service: at.Service, Slot: at.number, From: was.Node, To: is.Node}
		switch {
		case !stays:
			r.Action = ActionRemove
		case is.ID == was.ID:
			continue
		case is.SpecHash == was.SpecHash && is.Node != was.Node:
			r.Action = ActionMove
		default:
			r.Action = ActionReplace
		}
		out = append(out, r)
	}
	for at, is := range after {
		if _, was := before[at]; !was {
			out = append(out, Replica{Deployment: at.Deployment, Service: at.Service, Slot: at.number, Action: ActionCreate, To: is.Node})
		}
	}
	slices.SortFunc(out, func(a, b Replica) int {
		if c := strings.Compare(a.Deployment, b.Deployment); c != 0 {
			return c
		}
		if c := strings.Compare(a.Service, b.Service); c != 0 {
			return c
		}
		return a.Slot - b.Slot
	})
	return out
}
