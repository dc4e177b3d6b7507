package status

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// failRoutes marks the routes for which "why" returns a reason as not ready, and their deployments as
// degraded. The replicas of such a deployment may be healthy, but its clients get errors.
func failRoutes(status *Status, why func(*Route) string) {
	reasons := map[string]string{} // by deployment
	for i := range status.Routes {
		r := &status.Routes[i]
		if reason := why(r); reason != "" {
			r.Ready, r.Reason = false, cluster.JoinReasons(reason, r.Reason)
			if reasons[r.Deployment] == "" {
				reasons[r.Deployment] = "route " + r.Domain + r.Path + r.Listen + ": " + reason
			}
		}
	}
	for i := range status.Deployments {
		if d := &status.Deployments[i]; d.Health == HealthHealthy && reasons[d.Name] != "" {
			d.Health, d.Reason = HealthDegraded, cluster.JoinReasons(d.Reason, reasons[d.Name])
		}
	}
}

// addStalledIngress fails the routes that have changed since an ingress node stopped following the
// cluster, for example because its disk is full. That node still sends requests to the old replicas.
func addStalledIngress(in Input, status *Status) {
	if in.View == nil || in.Soft.FromLeader == nil {
		return
	}
	stalled := slices.DeleteFunc(slices.Clone(status.Nodes), func(n Node) bool {
		return in.Soft.FromLeader.Nodes[n.Name].Fault == "" || !n.State.Alive() || !in.View.Cluster.IngressNode(n.Name)
	})
	if len(stalled) == 0 {
		return
	}
	reasons := map[cluster.ServiceKey]string{}
	for _, r := range edgestate.Routes(in.Snapshot, in.View, in.Soft.Node) {
		if i := slices.IndexFunc(stalled, func(n Node) bool { return hasMissed(in, in.Soft.FromLeader.Nodes[n.Name].Heartbeat, &r) }); i >= 0 {
			reasons[cluster.ServiceKey{Deployment: r.Deployment, Service: r.Route.Service}] = fmt.Sprintf(
				"ingress node %s has missed the latest change, so take it out of the load balancer or DNS until it is repaired: %s",
				stalled[i].Name, in.Soft.FromLeader.Nodes[stalled[i].Name].Fault)
		}
	}
	failRoutes(status, func(r *Route) string {
		return reasons[cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service}]
	})
}

// hasMissed reports whether the sender of a heartbeat lacks a route's revision or one of its replicas.
func hasMissed(in Input, node liveness.Heartbeat, r *edgestate.Route) bool {
	if a := in.View.Deployments[r.Deployment]; a != nil && node.Claim < a.Claim {
		return true
	}
	return slices.ContainsFunc(r.Backends, func(b edgestate.Backend) bool {
		replica, _ := in.Snapshot.Replica(b.Replica)
		return b.Ready && node.Index < replica.CreateIndex
	})
}
