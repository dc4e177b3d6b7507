package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// addOIDCFailures adds a warning for each cause that keeps users from logging in by OIDC, and marks
// the routes with such a login as not ready. An outage of the issuer is no fault of the deployments, because sessions continue.
func (f routeFaults) addOIDCFailures(in Input, status *Status) {
	places := map[routePlace]bool{}
	for _, a := range verified.RunningView(in.Snapshot, in.View).Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Routes {
			if r := &a.Desired.Routes[i]; r.Auth != nil && r.Auth.OIDC != nil {
				places[routePlace{r.Domain, r.Path}] = true
			}
		}
	}
	reasons := oidcReasons(status.Nodes)
	ingress := in.View.Cluster.Ingress
	isUnconfigured := len(places) > 0 && (ingress == nil || ingress.OIDC == nil)
	if isUnconfigured {
		reasons = []string{"routes with auth.oidc respond with 503, because cluster.yaml has no oidc section: add the issuer and the client there"}
	}
	if len(reasons) == 0 {
		return
	}
	status.Cluster.Warn(CodeLoginFailed, reasons...)
	for i := range status.Routes {
		if r := &status.Routes[i]; places[routePlace{r.Domain, r.Path}] {
			r.Ready, r.Code, r.Reason = false, CodeLoginFailed, cluster.JoinReasons(cluster.JoinReasons(reasons...), r.Reason)
			if isUnconfigured {
				f.add(r.Deployment, CodeLoginFailed, r.describe(reasons[0]))
			}
		}
	}
}

// oidcReasons returns each OIDC problem that nodes report, with the names of those nodes.
func oidcReasons(nodes []Node) []string {
	affected := map[string][]string{} // node names, by problem
	for i := range nodes {
		if n := &nodes[i]; n.State.Alive() && n.Ingress != nil && n.Ingress.OIDCProblem != "" {
			affected[n.Ingress.OIDCProblem] = append(affected[n.Ingress.OIDCProblem], n.Name)
		}
	}
	var reasons []string
	for _, problem := range slices.Sorted(maps.Keys(affected)) {
		reasons = append(reasons, fmt.Sprintf("users cannot log in on %s: %s", strings.Join(affected[problem], ", "), problem))
	}
	return reasons
}
