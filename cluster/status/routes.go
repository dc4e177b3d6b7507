package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// routeStatuses lists the routes that the answering node has accepted, sorted by domain, path and
// port. The parameter nodes holds the status of each member.
func routeStatuses(in Input, nodes []Node) []Route {
	out := []Route{}
	if in.View == nil {
		return out
	}
	for _, r := range edgestate.Routes(in.Snapshot, in.View, in.Soft.Node) {
		s := Route{
			Domain: r.Route.Domain, Path: r.Route.Path, Deployment: r.Deployment, Service: r.Route.Service,
			Port: int(r.Route.Port), TLS: r.Route.TLS.String(), RedirectTo: r.Route.RedirectTo(), Protection: routeProtection(&r.Route),
		}
		if r.Route.Listen != 0 {
			s.Listen = r.Route.Key()
		}
		for _, b := range r.Backends {
			if b.Ready {
				s.Endpoints++
			}
		}
		s.Reason = unservedReason(in.View, nodes, ingressPort(&r.Route))
		s.Code = codeIf(s.Reason, CodeIngressNotReady)
		if s.Endpoints == 0 && r.Route.RedirectTo() == "" {
			s.Code, s.Reason = CodeNoEndpoint, cluster.JoinReasons(missingEndpointReason(in, &r), s.Reason)
		}
		s.Ready = s.Reason == ""
		out = append(out, s)
	}
	slices.SortStableFunc(out, func(a, b Route) int {
		return cmp.Or(cmp.Compare(a.Domain, b.Domain), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Listen, b.Listen), cmp.Compare(a.Deployment, b.Deployment))
	})
	return out
}

// closedPortSuffix describes the first backend whose port is closed, as a suffix that starts with
// ": ". It returns "" if there is none.
func closedPortSuffix(s *cluster.Snapshot, backends []edgestate.Backend) string {
	for _, b := range backends {
		if r, found := s.Replica(b.Replica); found && r.Ports.Closed.Has(b.Address.Port()) {
			return ": " + r.Ports.Describe(b.Address.Port())
		}
	}
	return ""
}

// The ports on which domain routes are served.
const (
	httpPort  = 80
	httpsPort = 443
)

// ingressPort returns the port on which ingress nodes serve a route.
func ingressPort(r *desired.Route) uint16 {
	switch {
	case r.Listen != 0:
		return r.Listen
	case r.TLS.Mode == desired.TLSOff:
		return httpPort
	}
	return httpsPort
}

// unservedReason explains why some ingress node does not serve a port. It returns "" if all ingress
// nodes serve the port. Nodes that are unreachable or have not reported are ignored, because
// clients can use the other nodes.
func unservedReason(v *verified.View, nodes []Node, port uint16) string {
	var reasons []string
	hasIngress := false
	for i := range nodes {
		n := &nodes[i]
		if !v.Cluster.IngressNode(n.Name) {
			continue
		}
		hasIngress = true
		reason, _ := unservedBy(n, port)
		reasons = append(reasons, reason)
	}
	if !hasIngress {
		return "no node serves routes: cluster.yaml sets `ingress: false` for every node"
	}
	return cluster.JoinReasons(reasons...)
}

// unservedBy explains why an ingress node does not serve a port, or returns "". The result failed is false if the node
// only needs more time. For example, the edge keeps serving while jacod restarts, and the node is not NotReady for that.
func unservedBy(n *Node, port uint16) (reason string, failed bool) {
	switch {
	case !n.State.Alive() || n.Firewall == nil:
	case n.Ingress == nil:
		failed = n.State == cluster.NodeNotReady && n.Firewall.HasFailed()
		return "node " + n.Name + " does not serve this route: " + cmp.Or(n.Firewall.Reason, "its ingress has not started yet"), failed
	case !slices.Contains(n.Ingress.Ports, port):
		return fmt.Sprintf("node %s does not listen on port %d: %s", n.Name, port,
			cmp.Or(n.Ingress.Reason, "its ingress has not opened the port yet")), n.Ingress.Reason != ""
	}
	return "", false
}
