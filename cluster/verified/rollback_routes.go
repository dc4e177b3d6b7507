package verified

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// withRoutesOf returns the scheduled view v with the routes that the edge serves. The newest revisions are in accepted.
//
// A rollout, a rollback or a hold must not open a restricted route; see routeSources. An earlier revision must not
// take back a name that another deployment has taken either.
func (v *View) withRoutesOf(accepted *View, statusOf func(string) (cluster.DeploymentStatus, bool),
	replicasOf func(string) []cluster.Replica) *View {
	out := v
	for name, a := range v.Deployments {
		newest := accepted.Deployments[name]
		if a.Desired == nil || newest.Desired == nil {
			continue
		}
		d := a.Desired
		if status, _ := statusOf(name); mayInheritRestrictions(status, newest) {
			d = routeSources{running: a, newest: newest, replicas: replicasOf(name)}.restricted()
		}
		if a.Revision != newest.Revision {
			isLost := func(r desired.Route) bool { return accepted.hasLost(newest, &r) }
			d = new(*d)
			d.Routes = slices.DeleteFunc(slices.Clone(d.Routes), isLost)
		}
		if d == a.Desired {
			continue
		}
		if out == v {
			out = new(*v)
			out.Deployments = maps.Clone(v.Deployments)
		}
		out.Deployments[name] = new(*a)
		out.Deployments[name].Desired = d
	}
	return out
}

// withRoutesOfSources returns a view in which a held deployment does not take routes from a deployment that keeps running
// for it. Both deployments then await the same volume. The view must be as the node accepted it.
func (v *View) withRoutesOfSources(s *cluster.Snapshot) *View {
	var held []*cluster.DeploymentStatus
	for d := range s.AllDeploymentStatuses() {
		if a := v.Deployments[d.Name]; len(d.Hold.Awaits) > 0 && a != nil && a.Desired != nil {
			held = append(held, d)
		}
	}
	if len(held) < 2 {
		return v
	}
	out := *v
	out.Deployments = maps.Clone(v.Deployments)
	for _, source := range held {
		a := v.Deployments[source.Name]
		if !a.RunsEarlierRevision(*source) {
			continue
		}
		for _, other := range held {
			if other == source || !slices.ContainsFunc(other.Hold.Awaits, func(name string) bool { return slices.Contains(source.Hold.Awaits, name) }) {
				continue
			}
			running := a.RollbackTarget(*source)
			if own := v.Deployments[other.Name].LastConverged(*other); own != nil {
				running = running.withoutRoutes(own.Desired.Routes)
			}
			out.Deployments[other.Name] = out.Deployments[other.Name].withoutRoutes(running.Desired.Routes)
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
