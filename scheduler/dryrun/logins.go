package dryrun

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// loginWarnings names the routes that lose their login, and the logins that cannot work after the change. The
// map refused holds the problems of each refused deployment.
func loginWarnings(before, after map[string]*desired.Deployment, refused map[string]string, lacksIssuer bool, displayName func(string) string) (warnings []string) {
	protected := map[string]bool{}
	for _, d := range before {
		for i := range d.Routes {
			if r := &d.Routes[i]; r.Auth != nil && r.RedirectTo() == "" {
				protected[r.Key()] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		for i := range after[name].Routes {
			r := &after[name].Routes[i]
			if problem := loginProblem(r, protected[r.Key()], lacksIssuer, after, refused); problem != "" {
				warnings = append(warnings, fmt.Sprintf("route %s of deployment %s %s", r.Key(), displayName(name), problem))
			}
		}
	}
	return warnings
}

// loginProblem returns the end of a warning about a route, or "". The map after holds all deployments
// after the change.
func loginProblem(r *desired.Route, wasProtected, lacksIssuer bool, after map[string]*desired.Deployment, refused map[string]string) string {
	switch {
	case r.RedirectTo() != "":
	case r.Auth == nil:
		if wasProtected {
			return "will no longer require a login"
		}
	case r.Auth.OIDC != nil && lacksIssuer:
		return "will respond with 503, because cluster.yaml has no oidc section: add the issuer and the client there (docs/network/logins.md#openid-connect)"
	case r.Auth.Forward != nil && r.Auth.Forward.Deployment != "":
		f := r.Auth.Forward
		if d := after[f.Deployment]; (d == nil || d.Service(f.Service) == nil) && refused[f.Deployment] == "" {
			return fmt.Sprintf("will respond with 503, because the auth service %s of deployment %s does not exist: deploy it, or correct auth.forward.service",
				f.Service, f.Deployment)
		}
	}
	return ""
}

// lacksIssuer reports whether cluster.yaml is known to have no oidc section after the change. An offline
// dry run does not have the settings of an unchanged cluster.yaml.
func (p *planner) lacksIssuer() bool {
	known := p.settings != nil || p.State != nil || p.after.Units[signing.ClusterUnit].Tree.IsZero()
	ingress := p.clusterSettings().Ingress
	return known && (ingress == nil || ingress.OIDC == nil)
}
