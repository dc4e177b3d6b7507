package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// routeFaults holds, by deployment, the faults between clients and replicas.
type routeFaults struct {
	failed map[string]Warning // the first fault that was found
	// awaitedCertificates describes a route whose first certificate is being ordered.
	awaitedCertificates map[string]string
	// uncertainCertificates describes a route without a certificate, which its clients may not need.
	uncertainCertificates map[string]string
	lagging               map[string][]string // see Outcome.LaggingNodes
}

// findRouteFaults marks the routes that clients cannot use as not ready. The status needs its nodes and routes.
func findRouteFaults(in Input, status *Status, certificates []Certificate) routeFaults {
	f := routeFaults{
		failed:                map[string]Warning{},
		awaitedCertificates:   map[string]string{},
		uncertainCertificates: map[string]string{},
		lagging:               map[string][]string{},
	}
	if in.View == nil {
		return f
	}
	f.addLoginFailures(in, status)
	f.addOIDCFailures(in, status)
	f.addIngressFailures(in, status)
	f.addUnreported(in, status.Nodes)
	if !hasAllReports(in, status.Nodes) {
		f.addRecorded(in, status.Routes)
	}
	f.addMissingCertificates(in, status.Routes, certificates)
	return f
}

// add records a fault, unless the deployment already has one.
func (f routeFaults) add(deployment string, code Code, reason string) {
	if _, known := f.failed[deployment]; !known {
		f.failed[deployment] = Warning{Code: code, Message: reason}
	}
}

// failRoutes marks the routes for which "why" returns a reason as not ready, and records the fault.
func (f routeFaults) failRoutes(routes []Route, code Code, why func(*Route) string) {
	for i := range routes {
		r := &routes[i]
		if reason := why(r); reason != "" {
			r.setUnready(code, reason)
			f.add(r.Deployment, code, r.describe(reason))
		}
	}
}

func (r *Route) setUnready(code Code, reason string) {
	r.Ready = false
	if !strings.Contains(r.Reason, reason) {
		r.Code, r.Reason = code, cluster.JoinReasons(reason, r.Reason)
	}
}

// describe prefixes a reason with the route's name.
func (r *Route) describe(reason string) string {
	return "route " + r.Domain + r.Path + r.Listen + ": " + reason
}

// hasAllReports reports whether the input has a current report from each node that is not Down. Only then is the absence
// of a fault evidence of its end.
func hasAllReports(in Input, nodes []Node) bool {
	return !slices.ContainsFunc(nodes, func(n Node) bool {
		last, _ := lastHeartbeat(in, n.Name)
		return n.State != cluster.NodeDown && (last.Index == 0 || n.State == cluster.NodeSuspect)
	})
}

// addRecorded adds the faults that a leader has recorded. It skips certificates, which every node finds in the log.
func (f routeFaults) addRecorded(in Input, routes []Route) {
	for _, r := range cluster.ServingFaults(in.Snapshot) {
		hasRoutes := slices.ContainsFunc(routes, func(route Route) bool { return route.Deployment == r.Deployment })
		affectsClients := hasRoutes || r.Code == CodeUnreported
		if r.Service == "" && r.Code != CodeNoCertificate && affectsClients {
			f.add(r.Deployment, r.Code, r.Reason)
		}
	}
}

// addAbsentIngress warns each deployment with routes of the ingress nodes that are not live. The cluster cannot know
// whether clients still reach such a node, so the deployment is not degraded.
func addAbsentIngress(in Input, status *Status) {
	var warnings []Warning
	for i := range status.Nodes {
		if n := &status.Nodes[i]; in.View != nil && in.View.Cluster.IngressNode(n.Name) && !isLive(in, n) {
			warnings = append(warnings, Warning{Code: CodeNodeDown, Message: AbsentIngressWarning(n.Name)})
		}
	}
	hasRoutes := map[string]bool{}
	for i := 0; i < len(status.Routes) && len(warnings) > 0; i++ {
		hasRoutes[status.Routes[i].Deployment] = true
	}
	for i := range status.Deployments {
		if d := &status.Deployments[i]; hasRoutes[d.Name] {
			d.Warnings = append(d.Warnings, warnings...)
		}
	}
}

// AbsentIngressWarning returns the advice for an ingress node that does not follow the cluster.
func AbsentIngressWarning(node string) string {
	return fmt.Sprintf("ingress node %s is not live, so it may fail requests or serve an old release. "+
		"If clients can still reach it, take it out of DNS or the load balancer.", node)
}

// isLive reports whether a node's jacod follows the cluster.
func isLive(in Input, n *Node) bool {
	record, _ := in.Snapshot.Node(n.Name)
	cause := record.WithLegacyFields().Cause
	return n.State.Alive() && cause != cluster.NodeStopping && cause != cluster.NodeShutdown
}

// RouteAssessment is the part of the status that the leader records in the log.
type RouteAssessment struct {
	Faults map[string]Warning // by deployment
	// IsProvisional is set if the result can change without an entry in the log.
	IsProvisional bool
	// NextExpiry is when the next certificate expires, or zero.
	NextExpiry time.Time
}

// AssessRoutes finds the faults between clients and replicas, like Build. It needs neither in.Health nor in.Drains.
func AssessRoutes(in Input) RouteAssessment {
	in.View = in.View.WithoutRetired(in.Snapshot)
	nodes, certificates := nodeStatuses(in, volumeUsesOf(in)), certificateStatuses(in)
	found := findRouteFaults(in, &Status{Nodes: nodes, Routes: routeStatuses(in, nodes)}, certificates)
	a := RouteAssessment{Faults: found.failed, IsProvisional: len(found.lagging)+len(found.awaitedCertificates) > 0}
	for _, fault := range found.failed {
		a.IsProvisional = a.IsProvisional || fault.Code != CodeNoCertificate
	}
	for _, c := range certificates {
		isValid := c.NotAfter != nil && c.NotAfter.After(in.Now)
		if isValid && (a.NextExpiry.IsZero() || c.NotAfter.Before(a.NextExpiry)) {
			a.NextExpiry = *c.NotAfter
		}
	}
	return a
}
