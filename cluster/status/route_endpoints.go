package status

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// missingEndpointReason returns why a route has no ready backend, with the fix.
func missingEndpointReason(in Input, r *edgestate.Route) string {
	name := r.Route.Service
	d, s := routedService(in.View, r.Deployment, name)
	notReady := "no replica of " + name + " is ready for traffic"
	if s == nil {
		return notReady
	}
	hasNoAddress := func(at desired.Attachment) bool { return verified.IsNetworkMode(d.EngineNetwork(at.Network)) }
	lacksMesh := func(replica cluster.Replica) bool {
		return replica.Service == name && replica.Phase.Live() && !replica.Stop && replica.Addresses == ""
	}
	switch {
	case isScaledToZero(s):
		return notReady + ": the service is scaled to 0; raise its replicas to serve the route"
	case s.Job:
		return notReady + ": the service is a job; route to a service that keeps running, or remove the route"
	case slices.ContainsFunc(s.Container.Networks, hasNoAddress):
		return notReady + ": the service has no address of its own on the network host or none; attach it to another network, or remove the route"
	case len(r.Backends) > 0 || !slices.ContainsFunc(in.Snapshot.ReplicasOf(r.Deployment), lacksMesh):
		return notReady + cmp.Or(closedPortSuffix(in.Snapshot, r.Backends), absentNodeSuffix(in.Snapshot, r.Backends))
	case in.Snapshot.Format() < cluster.FormatRelease5:
		return notReady + ": the service has only Docker networks of the node; upgrade all nodes, or attach it to a network that is not external"
	}
	return notReady + ": its container has not joined the mesh yet; if this lasts, check `jaco status nodes`, or attach the service to a network that is not external"
}

// absentNodeSuffix describes the first backend whose node takes no traffic, as a suffix that starts with ": ". It
// returns "" if there is none.
func absentNodeSuffix(s *cluster.Snapshot, backends []edgestate.Backend) string {
	for _, b := range backends {
		if n, found := s.Node(b.Node); found && !n.TakesTraffic() {
			return ": node " + b.Node + " does not respond or has shut down; see `jaco status nodes`"
		}
	}
	return ""
}

// routedService returns the revision and the service that a route sends requests to. The service is nil if the view lacks it.
func routedService(v *verified.View, deployment, service string) (*desired.Deployment, *desired.Service) {
	if a := v.Deployments[deployment]; a != nil && a.Desired != nil {
		return a.Desired, a.Desired.Service(service)
	}
	return nil, nil
}

func isScaledToZero(s *desired.Service) bool {
	return s != nil && s.Mode != desired.Global && s.Replicas == 0 && !s.Triggered()
}

// missingEndpoints describes, by deployment, the first route that has no endpoint. A service that is scaled to 0 is no
// fault, so its routes are listed separately.
func missingEndpoints(in Input, routes []Route) (unserved, scaledToZero map[string]string) {
	unserved, scaledToZero = map[string]string{}, map[string]string{}
	for _, r := range slices.Backward(routes) {
		if r.Endpoints > 0 || r.RedirectTo != "" {
			continue
		}
		reasons := unserved
		if _, s := routedService(in.View, r.Deployment, r.Service); isScaledToZero(s) {
			reasons = scaledToZero
		}
		reasons[r.Deployment] = r.describe(r.Reason)
	}
	return unserved, scaledToZero
}
