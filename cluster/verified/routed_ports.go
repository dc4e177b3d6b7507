package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// RoutedPorts returns the ports to which the revision's routes send the requests for a service.
func (a *Accepted) RoutedPorts(service string) []uint16 {
	if a == nil || a.Desired == nil {
		return nil
	}
	var ports []uint16
	for i := range a.Desired.Routes {
		for _, port := range a.Desired.Routes[i].PortsOf(service) {
			if !slices.Contains(ports, port) {
				ports = append(ports, port)
			}
		}
	}
	return ports
}

// ClosedPort returns a port that a route sends traffic to, but on which replica r refuses connections, or 0.
// Call it on the revision that runs. It checks r against the routes of the revision that r belongs to. For
// example, while a rollout changes the port from 80 to 8080, an old replica needs only port 80.
func (a *Accepted) ClosedPort(r *cluster.Replica) uint16 {
	if r.Ports.Closed == "" || a == nil || a.Desired == nil {
		return 0
	}
	if good := a.RollsBackTo; good != nil && !a.HasSpec(r.Service, r.SpecHash) && good.HasSpec(r.Service, r.SpecHash) {
		a = good
	}
	for a.Previous != nil && !a.HasSpec(r.Service, r.SpecHash) {
		a = a.Previous
	}
	for _, port := range a.RoutedPorts(r.Service) {
		if r.Ports.Closed.Has(port) {
			return port
		}
	}
	return 0
}

// HasSpec reports whether the revision defines the service with the given spec.
func (a *Accepted) HasSpec(service, specHash string) bool {
	if a.Desired == nil {
		return false
	}
	spec := a.Desired.Service(service)
	return spec != nil && spec.SpecHash == specHash
}
