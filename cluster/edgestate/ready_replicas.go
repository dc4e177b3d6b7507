package edgestate

import (
	"iter"
	"net/netip"

	"github.com/jaco-sh/jaco/cluster"
)

// ReadyReplica is a replica to which a node's ingress or containers may send traffic.
type ReadyReplica struct {
	Service cluster.ServiceKey
	Node    string
	Address netip.Addr
	Domain  string // of the route that leads to the replica, or ""
}

// ReadyReplicas yields the ready replicas of e.Routes and e.Services, once for each route and each network.
func (e *State) ReadyReplicas() iter.Seq[ReadyReplica] {
	return func(yield func(ReadyReplica) bool) {
		for i := range e.Routes {
			r := &e.Routes[i]
			service := cluster.ServiceKey{Deployment: r.Deployment, Service: r.Route.Service}
			for _, b := range r.Backends {
				if b.TakesTraffic() && !yield(ReadyReplica{service, b.Node, b.Address.Addr(), r.Route.Domain}) {
					return
				}
			}
		}
		for i := range e.Services {
			s := &e.Services[i]
			key := cluster.ServiceKey{Deployment: s.Deployment, Service: s.Name}
			for _, endpoint := range s.Endpoints {
				for _, address := range endpoint.Addresses.All() {
					if endpoint.Ready && !yield(ReadyReplica{key, endpoint.Node, address, ""}) {
						return
					}
				}
			}
		}
	}
}
