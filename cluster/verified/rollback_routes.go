package verified

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// withRoutesOf returns v with the routes of its earlier revisions adapted to the newest revisions, which are in accepted.
//
// A rollback or a backup hold must not open a protected route, because replicas of the newest revision may be serving,
// and the leader decides when to roll back. It must not take back a name that another deployment has taken either.
// A requested rollback does restore the earlier allow lists, because a wrong list may be its reason.
func (v *View) withRoutesOf(accepted *View, statusOf func(string) (cluster.DeploymentStatus, bool)) *View {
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
		adapted, d := *a, *a.Desired
		if slices.ContainsFunc(newest.Desired.Routes, func(r desired.Route) bool { return r.Auth != nil }) {
			d = *a.withLogins(newest.Desired)
		}
		if !newest.rollsBackAllowLists() && slices.ContainsFunc(newest.Desired.Routes, hasAllowList) {
			if status, _ := statusOf(name); !newest.HasRequestedRollback(status) {
				d.Routes = withAllowLists(d.Routes, newest.Desired.Routes)
			}
		}
		d.Routes = slices.DeleteFunc(slices.Clone(d.Routes), func(r desired.Route) bool { return accepted.hasLost(newest, &r) })
		adapted.Desired, out.Deployments[name] = &d, &adapted
	}
	return &out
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

// withLogins returns the deployment of a with the logins of a newer revision. A protected route that
// exists only in the newer revision is added if an earlier route would serve its requests, or if its
// service is exempt from the rollback.
func (a *Accepted) withLogins(newer *desired.Deployment) *desired.Deployment {
	d := *a.Desired
	d.Routes, d.PasswordFiles = slices.Clone(d.Routes), mergeSecrets(newer.PasswordFiles, d.PasswordFiles)
	for _, route := range slices.Concat(newer.Routes, replacementRoutes(a.Desired.Routes, newer.Routes)) {
		if route.Auth == nil {
			continue
		}
		i := servingRoute(a.Desired.Routes, &route)
		if _, kept := a.Kept[route.Service]; i < 0 && !kept {
			continue
		}
		// Keep the earlier certificate, but never ask for credentials in plaintext if the newer route has TLS.
		if i >= 0 && a.Desired.Routes[i].TLS.Mode != desired.TLSOff {
			route.TLS = a.Desired.Routes[i].TLS
		} else if secret := newer.RouteSecret(route.TLS.Secret); secret != nil {
			d.RouteSecrets = mergeSecrets(d.RouteSecrets, []desired.RouteSecret{*secret})
		}
		switch {
		case i < 0 || d.Routes[i].Key() != route.Key():
			d.Routes = append(d.Routes, route)
		case replacesLogin(route.Auth, d.Routes[i].Auth):
			d.Routes[i].Auth, d.Routes[i].TLS = route.Auth, route.TLS
		}
	}
	return &d
}

// replacementRoutes handles the earlier routes that a newer revision removed in favor of a shorter path
// or a wildcard. For each of them, it returns the newer route with the earlier domain and path.
func replacementRoutes(earlier, newer []desired.Route) []desired.Route {
	var out []desired.Route
	for i := range earlier {
		removed := &earlier[i]
		if removed.Domain == "" {
			continue
		}
		if j := servingRoute(newer, removed); j >= 0 && newer[j].Key() != removed.Key() {
			route := newer[j]
			route.Domain, route.Path = removed.Domain, removed.Path
			out = append(out, route)
		}
	}
	return out
}

// replacesLogin reports whether a newer login applies instead of a route's earlier login. It does if the
// route was open, or if only the users differ. Otherwise the earlier service may depend on the earlier
// method, and a newer auth service may not be running.
func replacesLogin(newer, earlier *desired.RouteAuth) bool {
	return earlier == nil || newer.Basic != "" && earlier.Basic != "" || newer.OIDC != nil && earlier.OIDC != nil
}

// servingRoute returns the index of the route that serves the domain and path of r, or -1.
func servingRoute(routes []desired.Route, r *desired.Route) int {
	domain := servingDomain(routes, r.Domain)
	best := -1
	for i := range routes {
		o := &routes[i]
		prefix := matchedPrefix(o.Path)
		if o.Domain == domain && strings.HasPrefix(matchedPrefix(r.Path), prefix) && (best < 0 || len(prefix) > len(matchedPrefix(routes[best].Path))) {
			best = i
		}
	}
	return best
}

// servingDomain returns the domain if it has a route, and otherwise the wildcard that matches it.
func servingDomain(routes []desired.Route, domain string) string {
	if slices.ContainsFunc(routes, func(r desired.Route) bool { return r.Domain == domain }) {
		return domain
	}
	_, parent, _ := strings.Cut(domain, ".")
	return "*." + parent
}

// matchedPrefix returns the text with which the paths below a route's path begin.
func matchedPrefix(path string) string {
	if prefix, openEnded := strings.CutSuffix(path, "*"); openEnded {
		return prefix
	}
	return strings.TrimSuffix(path, "/") + "/"
}

// mergeSecrets returns the secrets of both lists, sorted by name. If both have a name, preferred wins.
func mergeSecrets(preferred, others []desired.RouteSecret) []desired.RouteSecret {
	all := slices.Concat(preferred, others)
	slices.SortStableFunc(all, func(a, b desired.RouteSecret) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b desired.RouteSecret) bool { return a.Name == b.Name })
}
