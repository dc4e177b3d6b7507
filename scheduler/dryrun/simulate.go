package dryrun

import (
	"cmp"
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

// simulation is a simulated cluster, to which the real state machine applies plans. On Ready nodes,
// every replica starts and stops successfully.
type simulation struct {
	fixed    scheduler.Input // the inputs that neither plans nor agents change
	now      time.Time
	activeAt time.Time // when an agent last did something
	state    *cluster.Snapshot
	ready    map[string]bool // by node name
	moved    map[string]bool // the copies that a move has read completely, by VolumeKey
	// problems holds the problems that block moves, by the VolumeKey of the new copy.
	problems map[string]string
	filled   map[string]bool // the new host paths in which a node has found content, by HostPath.Key
	order    updateOrder
	err      error // why the state machine refused a change; the simulation then stands still
}

// newSimulation returns a simulation that starts with the records of the input. Every node is in its
// mesh, even a node whose edge (its network process) has not joined yet, so that the dry run does not
// depend on that timing.
func newSimulation(in scheduler.Input) *simulation {
	w := &simulation{now: in.Now, activeAt: in.Now, ready: map[string]bool{}, moved: map[string]bool{}, filled: map[string]bool{}, fixed: scheduler.Input{
		ClusterID: in.ClusterID, Era: in.Era, Pool: in.Pool, Nodes: in.Nodes, Inventories: in.Inventories,
		Backups: in.Backups, MassLossUntil: in.MassLossUntil, DryRun: true,
	}}
	var mesh []cluster.MeshNode
	for _, n := range in.Nodes {
		w.ready[n.Name] = n.State == cluster.NodeReady
		mesh = append(mesh, cluster.MeshNode{Node: n.Name, ModifyIndex: in.Index})
	}
	w.state = cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments()).Read()
	w.advance(w.state.WithRecords(cluster.Records{
		Meta: cluster.Meta{ID: in.ClusterID, Format: cluster.FormatNewest, Pool: in.Pool}, Nodes: in.Nodes, Replicas: in.Replicas, Services: in.Services,
		Deployments: in.Deployments, MeshNodes: append(mesh, in.Mesh...), Slices: in.Slices, Volumes: in.Volumes, HostPaths: in.HostPaths,
	}, in.Index, in.Now))
	return w
}

// advance makes next the simulated state, unless an error has occurred.
func (w *simulation) advance(next *cluster.Snapshot, err error) {
	if w.err = cmp.Or(w.err, err); w.err == nil {
		w.state = next
	}
}

// store writes records in a log entry of their own, in place of the reports of agents.
func (w *simulation) store(r cluster.Records) {
	w.advance(w.state.WithRecords(r, w.state.Index()+1, w.now))
}

// run runs the scheduler until it has nothing left to do within the horizon. It returns false if
// ctx is done, maxRounds is reached, or the state machine refuses a plan first.
func (w *simulation) run(ctx context.Context, view *verified.View) bool {
	end := w.now.Add(horizon)
	for range maxRounds {
		if ctx.Err() != nil || w.err != nil {
			return false
		}
		result := scheduler.Compute(w.input(view))
		busy := result.Plan != nil
		if busy {
			w.apply(result.Plan)
		}
		if w.runAgents(view) {
			busy, w.activeAt = true, w.now
		}
		busy = busy || result.More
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

// catchUp is like run, but then sets the clock back to the last activity of an agent. The run also waits for cleanups
// that are hours away, and the planned change must not be dated after them.
func (w *simulation) catchUp(ctx context.Context, view *verified.View) bool {
	defer func() { w.now = w.activeAt }()
	return w.run(ctx, view)
}

func (w *simulation) input(view *verified.View) scheduler.Input {
	in, s := w.fixed, w.state
	in.Now, in.Index, in.View = w.now, s.Index(), view
	in.Replicas, in.Services, in.Deployments = s.Replicas(), s.Services(), s.DeploymentStatuses()
	in.Mesh, in.Slices, in.Volumes, in.HostPaths = s.MeshNodes(), s.Slices(), s.Volumes(), s.HostPaths()
	return in
}

// volumes returns the volume records, by VolumeKey.
func (w *simulation) volumes() map[string]cluster.Volume { return volumesByKey(w.state.Volumes()) }

func volumesByKey(volumes []cluster.Volume) map[string]cluster.Volume {
	byKey := make(map[string]cluster.Volume, len(volumes))
	for _, v := range volumes {
		byKey[cluster.VolumeKey(v.Node, v.DockerName)] = v
	}
	return byKey
}

// apply applies a plan, and notes the volume moves that the plan completes.
func (w *simulation) apply(p *cluster.ApplyPlan) {
	for _, v := range p.Volumes {
		for _, old := range w.state.VolumeCopies(v.DockerName) {
			if old.Node == v.Node && old.IsFollowing() && v.State == cluster.VolumePresent {
				w.moved[cluster.VolumeKey(old.Source, old.DockerName)] = true
			}
		}
	}
	w.order.observe(w.state, p)
	w.advance(w.state.WithPlan(p, w.now))
}

// advanceCopies instantly completes the current copy pass of every volume move, or records the move's
// problem. It reports whether it changed any record.
func (w *simulation) advanceCopies() bool {
	var done []cluster.Volume
	for _, v := range w.state.Volumes() {
		next, follows := map[cluster.CopyStep]cluster.CopyStep{cluster.CopyRuns: cluster.CopyReady, cluster.CopyLast: cluster.CopyWhole}[v.Step]
		problem := w.problems[cluster.VolumeKey(v.Node, v.DockerName)]
		if problem != "" {
			next, follows = cluster.CopyRuns, v.Problem != problem
		}
		if v.IsFollowing() && follows {
			v.Step, v.Problem, v.ModifyIndex = next, problem, w.state.Index()+1
			done = append(done, v)
		}
	}
	if len(done) > 0 {
		w.store(cluster.Records{Volumes: done})
	}
	return len(done) > 0
}

// runAgents simulates the agents: it advances each replica on a Ready node by one step. It reports
// whether anything changed.
func (w *simulation) runAgents(view *verified.View) bool {
	copied := w.advanceCopies()
	var changed cluster.Records
	for _, r := range w.state.Replicas() {
		if r.Phase.Final() || !w.ready[r.Node] {
			continue
		}
		ports := openPorts(view, r)
		next := view.SpecToTry(&r, view.Deployments[r.Deployment])
		switch {
		case r.Stop:
			r.Phase, r.FinishedAt = cluster.Stopped, w.now
		case !r.Phase.Live():
			r.Phase, r.StartedAt, r.HealthyAt = livePhase(view, r), w.now, w.now
			changed.Volumes = append(changed.Volumes, w.createPlanned(view, r)...)
		case isJob(view, r):
			r.Phase, r.FinishedAt = cluster.Failed, w.now // with exit code 0, which means that the job succeeded
		case r.Ports.Open != ports.Open || r.Ports.Closed != "":
			r.Ports = ports
		case next != nil && !r.Check.Passed(next.SpecHash):
			r.Check = cluster.CheckState{Tried: next.SpecHash}
		default:
			continue
		}
		r.ModifyIndex = w.state.Index() + 1
		changed.Replicas = append(changed.Replicas, r)
	}
	if len(changed.Replicas) > 0 {
		w.store(changed)
	}
	return copied || len(changed.Replicas) > 0
}

// createPlanned returns the planned volumes of a starting replica, as they are once they exist.
func (w *simulation) createPlanned(view *verified.View, r cluster.Replica) (created []cluster.Volume) {
	for _, engine := range view.EngineVolumes(&r) {
		for _, v := range w.state.VolumeCopies(engine) {
			if v.Node == r.Node && v.State == cluster.VolumePlanned {
				v.State, v.ModifyIndex = cluster.VolumePresent, w.state.Index()+1
				created = append(created, v)
			}
		}
	}
	return created
}

// openPorts returns the port state of a working replica, which listens on all its routed ports.
func openPorts(view *verified.View, r cluster.Replica) cluster.PortState {
	return cluster.PortState{Reported: true, Open: cluster.NewPortSet(view.Deployments[r.Deployment].RoutedPorts(r.Service)...)}
}

// livePhase returns the phase of a working replica, which depends on whether it has a healthcheck.
func livePhase(view *verified.View, r cluster.Replica) cluster.Phase {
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
	for _, r := range w.state.Replicas() {
		if r.Phase.Final() && !r.Succeeded() || r.Stop || !r.Due.IsZero() {
			continue
		}
		at := slotOf(&r)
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
		return cmp.Or(strings.Compare(a.Deployment, b.Deployment), strings.Compare(a.Service, b.Service), a.Slot-b.Slot)
	})
	return out
}
