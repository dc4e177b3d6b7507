package verified

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// withAllowLists returns the earlier routes, restricted to the clients that the newer routes allow.
func withAllowLists(earlier, newer []desired.Route) []desired.Route {
	routes := slices.Concat(earlier, splitRoutes(earlier, newer))
	for i := range routes {
		route := &routes[i]
		at := slices.IndexFunc(newer, func(r desired.Route) bool { return r.Key() == route.Key() })
		if route.Domain != "" {
			at = servingRoute(newer, route)
		}
		if at >= 0 && excludesClients(newer[at].Allow, route.Allow) {
			route.Allow = newer[at].Allow
		}
	}
	return routes
}

// splitRoutes returns copies of earlier routes for the domains and paths that may need their own allow list. For example,
// the earlier revision routes only "/", and the newer revision restricts "/admin". The result is a copy of "/" for "/admin".
func splitRoutes(earlier, newer []desired.Route) (copies []desired.Route) {
	domains := map[string]bool{}
	for _, r := range slices.Concat(earlier, newer) {
		domains[r.Domain] = true
	}
	delete(domains, "") // TCP routes
	for _, domain := range slices.Sorted(maps.Keys(domains)) {
		parts := routesFor(newer, domain)
		if !slices.ContainsFunc(parts, hasAllowList) {
			continue
		}
		// A domain with a route of its own no longer uses the wildcard, so it needs all of the wildcard's paths.
		for _, part := range slices.Concat(routesFor(earlier, domain), parts) {
			part.Domain = domain
			hasKey := func(r desired.Route) bool { return r.Key() == part.Key() }
			at := servingRoute(earlier, &part)
			if at < 0 || hasKey(earlier[at]) || slices.ContainsFunc(copies, hasKey) {
				continue
			}
			route := earlier[at]
			route.Domain = domain
			route.Path = part.Path
			route.StripPath = route.StripPath && part.StripPath
			copies = append(copies, route)
		}
	}
	return copies
}

// routesFor returns the routes that serve a domain.
func routesFor(routes []desired.Route, domain string) []desired.Route {
	domain = servingDomain(routes, domain)
	return slices.DeleteFunc(slices.Clone(routes), func(r desired.Route) bool { return r.Domain != domain })
}

func hasAllowList(r desired.Route) bool { return r.Allow != nil }

// excludesClients reports whether the newer allow list lacks a range of the earlier list. A nil list allows all clients.
func excludesClients(newer, earlier []netip.Prefix) bool {
	isExcluded := func(old netip.Prefix) bool {
		return !slices.ContainsFunc(newer, func(p netip.Prefix) bool { return p.Bits() <= old.Bits() && p.Contains(old.Addr()) })
	}
	return newer != nil && (earlier == nil || slices.ContainsFunc(earlier, isExcluded))
}
