package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A service may have the network of another one (network_mode: service:vpn). Its replica runs
// on the node of that one's, which goes where the data of both are. The node's agent ends it
// with the network, so that a new one follows.

// owner is the service whose network s has; nil: it has its own.
func (p *pass) owner(s *service) *service {
	if s.spec == nil {
		return nil
	}
	name := s.spec.Container.Isolation.Network.Service()
	if name == "" {
		return nil
	}
	return p.byKey[cluster.ServiceKey{Deployment: s.key.Deployment, Service: name}]
}

// joiners are the services that have the network of s.
func (p *pass) joiners(s *service) []*service { return p.joined[s.key] }

// indexJoined notes who has whose network.
func (p *pass) indexJoined() {
	for _, s := range p.services {
		if on := p.owner(s); on != nil {
			if p.joined == nil {
				p.joined = map[cluster.ServiceKey][]*service{}
			}
			p.joined[on.key] = append(p.joined[on.key], s)
		}
	}
}

// join keeps the slots of services that share a network together. There is one of each, or
// one of each on every node, which is together by itself.
func (p *pass) join(s *service) {
	if s.spec.Mode == desired.Global {
		return
	}
	for i := range s.slots {
		if on := p.owner(s); on != nil {
			p.follow(s, &s.slots[i], on)
		}
		for _, joiner := range p.joiners(s) {
			if d := p.dataOf(joiner); d != nil && s.slots[i].pin == "" {
				s.slots[i].pin = d.Node
			}
		}
	}
}

// follow keeps a slot on the node where the owner of its network runs. Before there is one, the
// gate of dependencies keeps the first replica waiting.
func (p *pass) follow(s *service, sl *slot, on *service) {
	at := on.runsOn()
	switch {
	case sl.waits: // for its data
	case at == "" && s.opener() != nil:
		sl.waits, sl.why, sl.follows = true, reasonf(cluster.ServiceOther, "waits for %s, whose network it has", on.key.Service), true
	case at == "":
	case sl.home != nil && sl.home.Node != at:
		sl.waits, sl.why = true, reasonf(cluster.ServiceVolumeUnavailable, "%s%s is on node %s, and %s, whose network it has, on node %s: copy the data there and name that with x-jaco-home, or %s",
			itsVolume, sl.home.Engine, sl.home.Node, on.key.Service, at, sl.home.GiveUpAdvice())
	default:
		sl.pin = at
	}
}

// runsOn is the node of the only replica of a service, or of the one that replaces it once
// that has begun; "" when there is none.
func (s *service) runsOn() string {
	for i := range s.slots {
		switch sl := &s.slots[i]; {
		case sl.current != nil && (sl.old == nil || sl.current.Phase.Live()):
			return sl.current.Node
		case sl.old != nil:
			return sl.old.Node
		}
	}
	return ""
}

// inTurn lists the services so that those that have another one's network come after it.
func (p *pass) inTurn() []*service {
	if len(p.joined) == 0 {
		return p.services
	}
	order := slices.Clone(p.services)
	slices.SortStableFunc(order, func(a, b *service) int {
		switch joinsA, joinsB := p.owner(a) != nil, p.owner(b) != nil; {
		case joinsA == joinsB:
			return 0
		case joinsA:
			return 1
		}
		return -1
	})
	return order
}

// followPlaced has slots go on that waited for the owner of their network, which this very
// plan has placed.
func (p *pass) followPlaced(s *service) {
	on := p.owner(s)
	if on == nil || on.placed == "" {
		return
	}
	for i := range s.slots {
		if sl := &s.slots[i]; sl.follows {
			sl.waits, sl.why, sl.follows = false, reason{}, false
			sl.pin = on.placed
		}
	}
}

// dataOf is the data that the only slot of a service goes on with; nil when there are none.
func (p *pass) dataOf(s *service) *dataSet {
	sets := slices.Clone(p.volumes.unnamed[s.key])
	for _, u := range s.usesOf(s.spec) {
		sets = append(sets, p.volumes.sets[u.Engine]...)
	}
	return newest(sets, (*dataSet).binds)
}
