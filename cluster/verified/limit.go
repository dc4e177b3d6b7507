package verified

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Limit is the maximum number of replicas of a service that a leader may assign at the same time
// under one accepted revision. Replicas that are marked Stop or are final do not count.
type Limit struct {
	// Global is set for a service with one replica per node. Replicas is then the limit per node.
	Global bool
	// Replicas is the declared number of replicas, plus the extra replicas that a rollout may start
	// before it stops old replicas.
	Replicas int
	// Slot is the limit per slot. It is 2 if a replica may run alongside its replacement, and
	// otherwise 1.
	Slot int
}

// LimitOf returns the limit for a service. The scheduler never exceeds it, even after failures: a
// slot holds one replica plus, with start-first updates, its replacement, and a rollout replaces at
// most Update.Parallelism replicas at a time.
func LimitOf(spec *desired.Service) Limit {
	l := Limit{Global: spec.Mode == desired.Global, Replicas: max(spec.Replicas, 0), Slot: 1}
	if l.Global {
		l.Replicas = 1
	}
	if !startsFirst(spec) {
		return l
	}
	l.Slot = 2
	surge := spec.Update.Parallelism
	if surge <= 0 {
		surge = l.Replicas
	}
	l.Replicas += min(surge, l.Replicas)
	return l
}

// startsFirst reports whether a replacement starts before the old replica stops. That is impossible
// for a service with a host port or a named volume, because only one replica may use those at a
// time.
func startsFirst(spec *desired.Service) bool {
	return spec.Update.Order != desired.StopFirst &&
		!slices.ContainsFunc(spec.Container.Ports, func(p desired.Port) bool { return p.Host != 0 }) &&
		!slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.VolumeMount && m.Volume != "" })
}

// Limits returns a service's limits in the accepted revision and in all earlier revisions that the
// view retains. For earlier revisions, it also includes the limit that applies while rolling back
// to them.
func (v *View) Limits(deployment, service string) []Limit {
	var limits []Limit
	for a := v.Deployments[deployment]; a != nil; a = a.Previous {
		if a.Desired == nil {
			continue
		}
		spec := a.Desired.Service(service)
		if spec == nil {
			continue
		}
		for _, s := range slices.Compact([]*desired.Service{spec, a.Interventions.Scale(a.Desired).Service(service)}) {
			limits = append(limits, LimitOf(s))
			if s.Rollback != nil && a != v.Deployments[deployment] {
				limits = append(limits, LimitOf(s.GoingBack()))
			}
		}
	}
	return limits
}

// KnownFrom returns the raft index from which the view's history of a deployment is complete. A
// replica created at or before that index may belong to an older revision that the view no longer
// retains.
func (v *View) KnownFrom(deployment string) uint64 {
	a := v.Deployments[deployment]
	if a == nil { // the last claim may have removed the deployment
		return v.ClaimIndex
	}
	for n := 1; n < RecentRevisions && a.Previous != nil; n++ {
		a = a.Previous
	}
	return a.ClaimIndex
}

// Excess returns the ids of a service's replicas that exceed the limits of every revision (see
// Limits). Replicas are counted in list order, and an excess replica does not count toward the
// limit.
//
// The second result holds the replicas that no honest leader would have assigned. It is computed
// without the replicas created up to KnownFrom, because their revisions may have had higher limits.
func (v *View) Excess(deployment, service string, replicas []cluster.Replica) (excess, wrong map[string]bool) {
	limits := v.Limits(deployment, service)
	from := v.KnownFrom(deployment)
	known := slices.DeleteFunc(slices.Clone(replicas), func(r cluster.Replica) bool { return r.CreateIndex <= from })
	return beyondAll(limits, replicas), beyondAll(limits, known)
}

// beyondAll returns the ids of the replicas that exceed every one of the limits.
func beyondAll(limits []Limit, replicas []cluster.Replica) map[string]bool {
	if len(limits) == 0 {
		return nil
	}
	beyond := limits[0].beyond(replicas)
	for _, limit := range limits[1:] {
		also := limit.beyond(replicas)
		maps.DeleteFunc(beyond, func(id string, _ bool) bool { return !also[id] })
	}
	return beyond
}

func (l Limit) beyond(replicas []cluster.Replica) map[string]bool {
	beyond := map[string]bool{}
	places, slots := map[string]int{}, map[int]int{}
	for i := range replicas {
		r := &replicas[i]
		if r.Stop || r.Phase.Final() {
			continue
		}
		place := ""
		if l.Global {
			place = r.Node
		}
		if places[place] >= l.Replicas || slots[r.Slot] >= l.Slot {
			beyond[r.ID] = true
			continue
		}
		places[place]++
		slots[r.Slot]++
	}
	return beyond
}
