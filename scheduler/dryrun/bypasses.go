package dryrun

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

func hasLogin(r *desired.Route) bool     { return r.Auth != nil }
func hasAllowList(r *desired.Route) bool { return r.Allow != nil }
func isProtected(r *desired.Route) bool  { return hasLogin(r) || hasAllowList(r) }

// bypassRisks finds the open routes and published ports that lead to the same service, port and path as a protected route. It also
// finds the protections of production that its other environments lack.
func bypassRisks(fleet openFleet) (risks []risk) {
	for _, d := range fleet {
		for _, r := range routesWith(d, isProtected) {
			for _, entrance := range slices.Concat(openRoutes(d, r, isProtected), publishedPorts(d, r)) {
				risks = append(risks, risk{
					problem: routeTarget(d, r) + " is protected on one route, but open through",
					subject: entrance,
					fix:     "Unless that is intended, repeat `auth` or `allow` there, or remove it (docs/network/logins.md#what-a-login-protects).",
				})
			}
		}
		if production := fleet.productionOf(d); production != nil {
			risks = append(risks, missingProtections(d, production, "auth", hasLogin)...)
			risks = append(risks, missingProtections(d, production, "allow", hasAllowList)...)
		}
	}
	return risks
}

// missingProtections finds the routes of production that have a field, if an environment serves the same target without it.
func missingProtections(d, production *desired.Deployment, field string, hasField func(*desired.Route) bool) (risks []risk) {
	for _, r := range routesWith(production, hasField) {
		target := routeTarget(production, r)
		isRepeated := slices.ContainsFunc(routesWith(d, hasField), func(own *desired.Route) bool { return routeTarget(d, own) == target })
		if !isRepeated && len(openRoutes(d, r, hasField)) > 0 {
			risks = append(risks, risk{
				problem: fmt.Sprintf("%s has `%s` in %s, but not in", target, field, production.Reference()),
				subject: d.Reference(),
				fix:     "Routes inherit no settings, so repeat it in each environment's jaco.yaml.",
			})
		}
	}
	return risks
}

// routesWith returns the routes that have a protection, apart from redirects.
func routesWith(d *desired.Deployment, protects func(*desired.Route) bool) (routes []*desired.Route) {
	for i := range d.Routes {
		if r := &d.Routes[i]; protects(r) && r.RedirectTo() == "" {
			routes = append(routes, r)
		}
	}
	return routes
}

// routeTarget returns a name such as wiki/web:80/admin, which is the same in all environments.
func routeTarget(d *desired.Deployment, r *desired.Route) string {
	return fmt.Sprintf("%s/%s:%d%s", path.Base(d.Path()), r.Service, r.Port, cmp.Or(servicePath(r), "/"))
}

// servicePath returns the shortest path that a route sends to its service.
func servicePath(r *desired.Route) string {
	if r.StripPath {
		return "/"
	}
	return strings.TrimSuffix(r.Path, "*")
}

// openRoutes returns the keys of the routes that reach the target of a protected route without the protection.
func openRoutes(d *desired.Deployment, protected *desired.Route, protects func(*desired.Route) bool) (keys []string) {
	for i := range d.Routes {
		r := &d.Routes[i]
		hasSameTarget := r.Service == protected.Service && r.Port == protected.Port && r.RedirectTo() == ""
		if !hasSameTarget || protects(r) {
			continue
		}
		request := path.Join("/", servicePath(protected))
		if r.StripPath {
			request = path.Join(strings.TrimSuffix(r.Path, "*"), request)
		}
		isOverruled := slices.ContainsFunc(d.Routes, func(other desired.Route) bool {
			return other.Domain == r.Domain && len(other.Path) > len(r.Path) && matchesPath(&other, request)
		})
		if matchesPath(r, request) && !isOverruled {
			keys = append(keys, r.Key())
		}
	}
	return keys
}

// matchesPath reports whether a route covers the path of a request. A TCP route covers all paths.
func matchesPath(r *desired.Route, request string) bool {
	if prefix, isOpenEnded := strings.CutSuffix(r.Path, "*"); isOpenEnded {
		return strings.HasPrefix(request, prefix)
	}
	return strings.HasPrefix(request+"/", strings.TrimSuffix(r.Path, "/")+"/")
}

// publishedPorts describes the published ports through which other hosts reach the port of a route.
func publishedPorts(d *desired.Deployment, r *desired.Route) (ports []string) {
	for _, p := range cmp.Or(d.Service(r.Service), &desired.Service{}).Container.Ports {
		address, _ := netip.ParseAddr(p.HostIP) // "" means all addresses
		switch {
		case p.Container != r.Port || p.Protocol != "tcp" || address.IsLoopback():
		case p.Host == 0:
			ports = append(ports, "a random host port")
		default:
			ports = append(ports, fmt.Sprintf("host port %d", p.Host))
		}
	}
	return ports
}
