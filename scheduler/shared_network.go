package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// A service can use the network namespace of another service (network_mode: service:vpn), which is
// called the owner. The dependent service runs on the owner's node, and the owner is placed on the
// node that has the data of both services. When the owner's container ends, the agent stops the
// dependent replica too, and the scheduler replaces that replica.

// networkOwner returns the service whose network namespace s uses, or nil if s has its own.
func (ss *serviceSet) networkOwner(s *service) *service {
	if s.spec == nil {
		return nil
	}
	name := s.spec.Container.Isolation.Network.Service()
	if name == "" {
		return nil
	}
	return ss.find(s.key.Deployment, name)
}

// networkUsers returns the services that use the network namespace of s.
func (ss *serviceSet) networkUsers(s *service) []*service { return ss.usersByOwner[s.key] }

// indexNetworkUsers builds the index of services by the owner of their network namespace.
func (ss *serviceSet) indexNetworkUsers() {
	for _, s := range ss.all {
		if on := ss.networkOwner(s); on != nil {
			if ss.usersByOwner == nil {
				ss.usersByOwner = map[cluster.ServiceKey][]*service{}
			}
			ss.usersByOwner[on.key] = append(ss.usersByOwner[on.key], s)
		}
	}
}

// pinSharedNetwork pins services that share a network namespace to the same node. Either each of
// those services has one replica, or all are global and need no pinning.
func (vp *volumePlacer) pinSharedNetwork(s *service) {
	if s.spec.Mode == desired.Global {
		return
	}
	for i := range s.slots {
		if on := vp.services.networkOwner(s); on != nil {
			vp.pinToOwner(s, &s.slots[i], on)
		}
		for _, joiner := range vp.services.networkUsers(s) {
			if d := vp.volumes.dataOf(joiner); d != nil && s.slots[i].pin == "" {
				s.slots[i].pin = d.Node
			}
		}
	}
}

// pinToOwner pins a slot to the node of the service that owns its network namespace. If the owner
// has no replica yet, the slot's first replica waits anyway, because the owner is a dependency.
func (vp *volumePlacer) pinToOwner(s *service, sl *slot, on *service) {
	at := on.runsOn()
	switch {
	case sl.waits: // already waiting for its data
	case at == "" && s.dependencyProof() != nil:
		sl.waits, sl.why, sl.waitsForOwner = true, reasonf(cluster.ServiceDependency, "waiting for service %s, whose network this service shares", on.key.Service), true
	case at == "":
	case sl.home != nil && sl.home.Node != at:
		sl.waits, sl.why = true, reasonf(cluster.ServiceVolumeUnavailable, "volume %s is on node %s, but this service shares the network of service %s on node %s; "+
			"copy the data to that node and set x-jaco-home to it, or %s",
			sl.home.DockerName, sl.home.Node, on.key.Service, at, verified.GiveUpAdvice(&sl.home.Volume, vp.in.View))
	default:
		sl.pin = at
	}
}

// runsOn returns the node of a service's only replica, or "" if the service has no replica. During
// a rollout it returns the replacement's node once the replacement has started.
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

// schedulingOrder returns the services in scheduling order, in which the owner of a network
// namespace precedes the services that use it.
func (ss *serviceSet) schedulingOrder() []*service {
	if len(ss.usersByOwner) == 0 {
		return ss.all
	}
	order := slices.Clone(ss.all)
	slices.SortStableFunc(order, func(a, b *service) int { return falseFirst(ss.networkOwner(a) != nil, ss.networkOwner(b) != nil) })
	return order
}

// unblockNetworkUsers unblocks the slots that were waiting for the owner of their network
// namespace, if this plan has just placed the owner.
func (ss *serviceSet) unblockNetworkUsers(s *service) {
	on := ss.networkOwner(s)
	if on == nil || on.placed == "" {
		return
	}
	for i := range s.slots {
		if sl := &s.slots[i]; sl.waitsForOwner {
			sl.waits, sl.why, sl.waitsForOwner = false, reason{}, false
			sl.pin = on.placed
		}
	}
}

// dataOf returns the copy that determines the node of a single-replica service, or nil if the
// service has no data.
func (vs *volumeSet) dataOf(s *service) *volumeCopy {
	sets := slices.Clone(vs.unnamed[s.key])
	for _, u := range s.usesOf(s.spec) {
		sets = append(sets, vs.copies[u.DockerName]...)
	}
	return newest(sets, (*volumeCopy).binds)
}
