package verified

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// mergeRoutes returns a copy of the routes. It calls merge for each of them, with each restricted route of another
// revision that guards the same requests:
//   - the route with the same domain and path, or the same port;
//   - for a new domain, the route to the same service and path on another domain;
//   - a route to the same service, if the other revision has no open route to that service.
//
// In the last two cases, the other route must pass mayHaveMoved. Redirects serve no content, and are left unchanged.
func mergeRoutes(routes, others []desired.Route, mayHaveMoved func(desired.Route) bool,
	merge func(route, other *desired.Route)) []desired.Route {
	if !slices.ContainsFunc(others, isRestricted) {
		return routes
	}
	others = slices.DeleteFunc(slices.Clone(others), isRedirect)
	var moved []desired.Route
	for _, r := range others {
		if mayHaveMoved(r) {
			r.TLS = desired.RouteTLS{} // its certificate is for another domain
			moved = append(moved, r)
		}
	}
	byAddress := slices.Concat(others, routesOnNewDomains(routes, others, moved))
	merged := slices.Concat(routes, splitRoutes(routes, byAddress))
	for i := range merged {
		route := &merged[i]
		if isRedirect(*route) {
			continue
		}
		other := servingRoute(byAddress, route)
		if other != nil && isRestricted(*other) {
			merge(route, other)
		}
		hasService := func(r desired.Route) bool { return r.Service == route.Service }
		isOpenEntrance := func(r desired.Route) bool { return hasService(r) && !isRestricted(r) }
		if other != nil && hasService(*other) || slices.ContainsFunc(others, isOpenEntrance) {
			continue
		}
		if at := slices.IndexFunc(moved, hasService); at >= 0 {
			merge(route, &moved[at])
		}
	}
	return merged
}

// routesOnNewDomains copies the moved routes to each domain of the routes that the other revision does not serve,
// if that domain leads to their service. Of several routes with the same path, the first restricted route is copied.
func routesOnNewDomains(routes, others, moved []desired.Route) (copies []desired.Route) {
	for _, route := range routes {
		if route.Domain == "" || isRedirect(route) || len(routesFor(others, route.Domain)) > 0 {
			continue
		}
		for _, r := range moved {
			if r.Domain == "" || r.Service != route.Service {
				continue
			}
			r.Domain = route.Domain
			if known := routeWithKey(copies, r.Key()); known == nil {
				copies = append(copies, r)
			} else if !isRestricted(*known) {
				*known = r
			}
		}
	}
	return copies
}

// splitRoutes returns copies of routes for the domains and paths that may need their own restrictions. For example, a
// revision routes only "/", and the other revision restricts "/admin". The result is a copy of "/" for "/admin".
func splitRoutes(routes, others []desired.Route) (copies []desired.Route) {
	domains := map[string]bool{}
	for _, r := range slices.Concat(routes, others) {
		domains[r.Domain] = true
	}
	delete(domains, "") // TCP routes
	for _, domain := range slices.Sorted(maps.Keys(domains)) {
		parts := routesFor(others, domain)
		if !slices.ContainsFunc(parts, isRestricted) {
			continue
		}
		// A domain with a route of its own no longer uses the wildcard, so it needs all of the wildcard's paths.
		for _, part := range slices.Concat(routesFor(routes, domain), parts) {
			part.Domain = domain
			serving := servingRoute(routes, &part)
			if serving == nil || isRedirect(*serving) {
				continue
			}
			if serving.Key() == part.Key() || routeWithKey(copies, part.Key()) != nil {
				continue
			}
			route := *serving
			route.Domain = domain
			route.Path = part.Path
			route.StripPath = route.StripPath && part.StripPath
			copies = append(copies, route)
		}
	}
	return copies
}

// servingRoute returns the route that serves the domain and path of r, or its TCP port, or else nil.
func servingRoute(routes []desired.Route, r *desired.Route) *desired.Route {
	if r.Domain == "" {
		return routeWithKey(routes, r.Key())
	}
	if at := servingIndex(routes, r); at >= 0 {
		return &routes[at]
	}
	return nil
}

// servingIndex returns the index of the HTTP route that serves the domain and path of r, or -1.
func servingIndex(routes []desired.Route, r *desired.Route) int {
	domain := servingDomain(routes, r.Domain)
	best := -1
	for i := range routes {
		prefix := matchedPrefix(routes[i].Path)
		matches := routes[i].Domain == domain && strings.HasPrefix(matchedPrefix(r.Path), prefix)
		if matches && (best < 0 || len(prefix) > len(matchedPrefix(routes[best].Path))) {
			best = i
		}
	}
	return best
}

// routesFor returns the routes that serve a domain.
func routesFor(routes []desired.Route, domain string) []desired.Route {
	domain = servingDomain(routes, domain)
	return slices.DeleteFunc(slices.Clone(routes), func(r desired.Route) bool { return r.Domain != domain })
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

// routeWithKey returns the route with the given Route.Key, or nil.
func routeWithKey(routes []desired.Route, key string) *desired.Route {
	if at := slices.IndexFunc(routes, func(r desired.Route) bool { return r.Key() == key }); at >= 0 {
		return &routes[at]
	}
	return nil
}

func isRedirect(r desired.Route) bool { return r.RedirectTo() != "" }
