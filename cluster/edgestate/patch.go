package edgestate

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// patch turns the previous State of a stream into the next State. It covers the changes that replicas
// cause, so that the size of these frequent messages does not depend on the size of the cluster.
type patch struct {
	Index      uint64 `json:"index"`
	EventsSeen uint64 `json:"events_seen"`
	// Networks and Services replace the elements with the given indexes.
	Networks map[int]Network `json:"networks,omitempty"`
	Services map[int]Service `json:"services,omitempty"`
	Pools    []poolPatch     `json:"pools,omitempty"`
}

// poolPatch replaces Backends and Replacing of some routes.
type poolPatch struct {
	Routes    []int     `json:"routes"` // indexes in State.Routes
	Backends  []Backend `json:"backends"`
	Replacing bool      `json:"replacing,omitempty"`
}

// diffStates returns the patch from old to next, or nil if a patch cannot express the difference.
func diffStates(old, next *State) *patch {
	rest := *old
	rest.Index, rest.EventsSeen, rest.Networks, rest.Services, rest.Routes = next.Index, next.EventsSeen, next.Networks, next.Services, next.Routes
	if len(old.Networks) != len(next.Networks) || len(old.Services) != len(next.Services) ||
		!sameDefinitions(old.Routes, next.Routes) || !reflect.DeepEqual(&rest, next) { // DeepEqual skips identical lists
		return nil
	}
	return &patch{
		Index: next.Index, EventsSeen: next.EventsSeen, Pools: changedPools(old.Routes, next.Routes),
		Networks: changedElements(old.Networks, next.Networks, sameNetwork), Services: changedElements(old.Services, next.Services, sameService),
	}
}

// changedElements returns the elements of next that differ in old, by index. Both lists must have the
// same length.
func changedElements[T any](old, next []T, same func(a, b *T) bool) map[int]T {
	changed := map[int]T{}
	for i := range next {
		if !same(&old[i], &next[i]) {
			changed[i] = next[i]
		}
	}
	return changed
}

// changedPools returns the backends that differ between two lists of the same routes. A list that several
// routes share is returned once.
func changedPools(old, next []Route) []poolPatch {
	var pools []poolPatch
	type identity struct {
		poolIdentity
		replacing bool
	}
	known := map[identity]int{}
	for i := range next {
		list := next[i].Backends
		key := identity{identityOf(list), next[i].Replacing}
		sameBackends := identityOf(old[i].Backends) == key.poolIdentity || slices.Equal(old[i].Backends, list)
		if sameBackends && old[i].Replacing == key.replacing {
			continue
		}
		n, ok := known[key]
		if !ok {
			n = len(pools)
			known[key], pools = n, append(pools, poolPatch{Backends: list, Replacing: key.replacing})
		}
		pools[n].Routes = append(pools[n].Routes, i)
	}
	return pools
}

// poolIdentity is equal for lists of backends that share their array and length, and for all empty
// lists.
type poolIdentity struct {
	first *Backend
	count int
}

func identityOf(list []Backend) poolIdentity {
	if len(list) == 0 {
		return poolIdentity{}
	}
	return poolIdentity{&list[0], len(list)}
}

// apply returns a patched copy of old, which may be nil.
func (p *patch) apply(old *State) (*State, error) {
	if old == nil {
		return nil, errors.New("decode the edge's state: received a patch before the first state")
	}
	e := *old
	e.Index, e.EventsSeen = p.Index, p.EventsSeen
	var networksErr, servicesErr error
	e.Networks, networksErr = replaceElements(old.Networks, p.Networks)
	e.Services, servicesErr = replaceElements(old.Services, p.Services)
	if err := errors.Join(networksErr, servicesErr); err != nil {
		return nil, fmt.Errorf("decode the edge's state: %w", err)
	}
	if len(p.Pools) > 0 {
		e.Routes = slices.Clone(old.Routes)
	}
	for _, pool := range p.Pools {
		for _, i := range pool.Routes {
			if i < 0 || i >= len(e.Routes) {
				return nil, fmt.Errorf("decode the edge's state: patched route %d is out of range (%d routes)", i, len(e.Routes))
			}
			e.Routes[i].Backends, e.Routes[i].Replacing = pool.Backends, pool.Replacing
		}
	}
	return &e, nil
}

// replaceElements returns the list with the given elements, by index. It does not modify the list.
func replaceElements[T any](list []T, elements map[int]T) ([]T, error) {
	if len(elements) == 0 {
		return list, nil
	}
	list = slices.Clone(list)
	for i, element := range elements {
		if i < 0 || i >= len(list) {
			return nil, fmt.Errorf("patched %T %d is out of range (%d elements)", element, i, len(list))
		}
		list[i] = element
	}
	return list, nil
}
