package cluster

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// withoutLostRoutes returns v without the routes of earlier revisions that now belong to another deployment. Conflicts are
// checked only between the newest revisions, which are in accepted. A rollback must not take back a name that was
// free when its new owner took it.
func (v *View) withoutLostRoutes(accepted *View) *View {
	if v == accepted {
		return v
	}
	out := *v
	out.Deployments = maps.Clone(v.Deployments)
	for name, a := range v.Deployments {
		newest := accepted.Deployments[name]
		if a.Revision == newest.Revision || a.Desired == nil || newest.Desired == nil {
			continue
		}
		routes := slices.DeleteFunc(slices.Clone(a.Desired.Routes), func(r desired.Route) bool { return accepted.hasLost(newest, &r) })
		if len(routes) < len(a.Desired.Routes) {
			reduced, d := *a, *a.Desired
			d.Routes, reduced.Desired = routes, &d
			out.Deployments[name] = &reduced
		}
	}
	return &out
}

// hasLost reports whether an earlier route of a deployment would take traffic from another deployment. The
// parameter a is the deployment's newest revision.
func (v *View) hasLost(a *Accepted, earlier *desired.Route) bool {
	key, privilege := earlier.Key(), "domain:"+earlier.Domain
	if slices.ContainsFunc(a.Desired.Routes, func(r desired.Route) bool { return r.Key() == key }) {
		return false
	}
	mayShare := earlier.Domain == "" || slices.Contains(a.Allowed, privilege) ||
		slices.ContainsFunc(a.Desired.Routes, func(r desired.Route) bool { return r.Domain == earlier.Domain })
	_, parent, _ := strings.Cut(earlier.Domain, ".")
	for _, other := range v.Deployments {
		if other == a || other.Desired == nil {
			continue
		}
		for i := range other.Desired.Routes {
			r := &other.Desired.Routes[i]
			if r.Key() == key || !mayShare && (r.Domain == earlier.Domain || r.Domain == "*."+parent && other.Environment != a.Environment) {
				return true
			}
		}
	}
	return false
}
