package dryrun

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// stopsFirst reports whether the compose file makes a change a stop-first update.
func stopsFirst(c desired.Change, after *desired.Deployment) bool {
	if c.Kind != desired.Replaced {
		return false
	}
	s := after.Service(c.Service)
	runs := !s.Job && (s.Replicas > 0 || s.Mode == desired.Global)
	return runs && (s.StopsFirst() || s.IsExclusive())
}

// updatesInBatches reports whether a change replaces only some of a service's replicas at a time.
func updatesInBatches(c desired.Change, before, after *desired.Deployment) bool {
	if c.Kind != desired.Replaced {
		return false
	}
	s := after.Service(c.Service)
	batch := s.Update.Parallelism
	return batch > 0 && min(before.Service(c.Service).Replicas, s.Replicas) > batch
}

// updateOrder finds the stop-first updates in a simulation. They include those that only the cluster can know of,
// because an image declares a volume, or a node lacks the room for both replicas.
type updateOrder struct {
	stopped   map[slot]string // the spec hash of the last replica that was stopped in each slot
	stopFirst map[cluster.ServiceKey]bool
}

// observe records a plan that is about to be applied to a state.
func (o *updateOrder) observe(state *cluster.Snapshot, p *cluster.ApplyPlan) {
	if o.stopped == nil {
		o.stopped, o.stopFirst = map[slot]string{}, map[cluster.ServiceKey]bool{}
	}
	for _, r := range p.Create {
		at := slotOf(&r)
		if old := o.stopped[at]; old != "" && old != r.SpecHash {
			o.stopFirst[at.ServiceKey] = true
		}
	}
	for _, id := range p.Stop {
		r, _ := state.Replica(id)
		o.stopped[slotOf(&r)] = r.SpecHash
	}
}

// mark sets ServiceChange.StopFirst for the updates that observe has found.
func (o *updateOrder) mark(deployments []Deployment) {
	for _, d := range deployments {
		for i, s := range d.Services {
			if s.Kind == desired.Replaced && o.stopFirst[cluster.ServiceKey{Deployment: d.Name, Service: s.Service}] {
				d.Services[i].StopFirst = true
			}
		}
	}
}

func slotOf(r *cluster.Replica) slot {
	return slot{cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service}, r.Slot}
}
