package preview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// warnLogins warns of the routes that lose their login, and of the logins that cannot work after the
// change.
func (p *planner) warnLogins() {
	protected, after := map[string]bool{}, map[string]*desired.Deployment{}
	for name, d := range p.old {
		for i := range d.Routes {
			if r := &d.Routes[i]; r.Auth != nil && r.RedirectTo() == "" {
				protected[r.Key()] = true
			}
		}
		if !p.removed(name) {
			after[name] = d
		}
	}
	maps.Copy(after, p.next)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		for i := range after[name].Routes {
			r := &after[name].Routes[i]
			if problem := p.loginProblem(r, protected[r.Key()], after); problem != "" {
				p.plan.Warnf(status.CodeRouteRisk, "route %s of deployment %s %s", r.Key(), p.displayName(name), problem)
			}
		}
	}
}

// loginProblem returns the end of a warning about a route, or "". The map after holds all deployments
// after the change.
func (p *planner) loginProblem(r *desired.Route, wasProtected bool, after map[string]*desired.Deployment) string {
	switch {
	case r.RedirectTo() != "":
	case r.Auth == nil:
		if wasProtected {
			return "will no longer require a login"
		}
	case r.Auth.OIDC != nil && p.lacksIssuer():
		return "will respond with 503, because cluster.yaml has no oidc section: add the issuer and the client there (docs/network/logins.md#openid-connect)"
	case r.Auth.Forward != nil && r.Auth.Forward.Deployment != "":
		f := r.Auth.Forward
		if d := after[f.Deployment]; (d == nil || d.Service(f.Service) == nil) && p.refused[f.Deployment] == "" {
			return fmt.Sprintf("will respond with 503, because the auth service %s of deployment %s does not exist: deploy it, or correct auth.forward.service",
				f.Service, f.Deployment)
		}
	}
	return ""
}

// lacksIssuer reports whether cluster.yaml is known to have no oidc section after the change. An offline
// preview does not have the settings of an unchanged cluster.yaml.
func (p *planner) lacksIssuer() bool {
	known := p.settings != nil || p.State != nil || p.after.Units[signing.ClusterUnit].Tree.IsZero()
	ingress := p.clusterSettings().Ingress
	return known && (ingress == nil || ingress.OIDC == nil)
}
