package scheduler

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// networkIndex numbers the mesh networks of a view, in the order of their names. It depends only on
// the set of names, so later passes can reuse it.
type networkIndex struct {
	view     *verified.View
	declared verified.Networks // only the keys are kept up to date
	names    []string
	numbers  map[string]int32
	bySpec   map[*desired.Service][]int32 // caches the results of numbersOf
}

// update makes the index describe a view. The view has the given number of services.
func (x *networkIndex) update(view *verified.View, services int) {
	if x.view == nil || !sameNetworkNames(x.view, view) {
		x.declared = view.Networks()
		x.names = slices.Sorted(maps.Keys(x.declared))
		x.numbers = make(map[string]int32, len(x.names))
		for i, name := range x.names {
			x.numbers[name] = int32(i)
		}
		x.bySpec = nil
	}
	// A service has at most two specs in use, so a larger cache mostly holds replaced revisions.
	if x.bySpec == nil || len(x.bySpec) > 3*services {
		x.bySpec = make(map[*desired.Service][]int32, services)
	}
	x.view = view
}

// numbersOf returns the numbers of the networks that a spec of d needs. The caller must not modify
// the result.
func (x *networkIndex) numbersOf(d *desired.Deployment, spec *desired.Service) []int32 {
	if d == nil || spec == nil {
		return nil
	}
	numbers, known := x.bySpec[spec]
	if !known {
		for _, name := range x.declared.Of(d, spec) {
			numbers = append(numbers, x.numbers[name])
		}
		x.bySpec[spec] = numbers
	}
	return numbers
}

// sameNetworkNames compares the networks of the deployments that differ between two views. If it
// returns true, the whole views declare the same network names.
func sameNetworkNames(a, b *verified.View) bool {
	if a == b {
		return true
	}
	return maps.EqualFunc(changedPart(a, b).Networks(), changedPart(b, a).Networks(), func(_, _ verified.DeclaredNetwork) bool { return true })
}

// changedPart returns a view with the cluster settings of v, and the deployments of v whose networks
// come from different revisions in other.
func changedPart(v, other *verified.View) *verified.View {
	part := &verified.View{Cluster: v.Cluster, Deployments: map[string]*verified.Accepted{}}
	for name, a := range v.Deployments {
		if a.NetworkSources() != other.Deployments[name].NetworkSources() {
			part.Deployments[name] = a
		}
	}
	return part
}
